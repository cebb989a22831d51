package doctor

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/consensus/state"
)

// sourceKey is the JSON key that precedes the text of a cluster configuration in Raft log entries and snapshots
// (in state.Config and state.Revision).
const sourceKey = `"source":`

// scanStoredConfigs calls found with the text of each cluster configuration in the Raft log and snapshots under
// dir. It searches the raw bytes instead of opening the store, because a bundle is often needed when the store
// is damaged or is locked by a hung daemon.
func scanStoredConfigs(dir string, found func(text string)) error {
	var errs []error
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(path); err == nil {
				err = errors.Join(scanConfigSources(f, found), f.Close())
			}
		}
		if path == dir || !errors.Is(err, fs.ErrNotExist) { // A file may vanish, because a running daemon deletes old snapshots.
			errs = append(errs, err)
		}
		return nil
	})
	return errors.Join(append(errs, err)...)
}

// scanConfigSources calls found with the value of each JSON string in f that follows sourceKey.
func scanConfigSources(f io.ReaderAt, found func(text string)) error {
	const maxEscapeLength = 6 // maximum bytes of JSON per byte of text
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, 1<<62), 1<<20)
	for at := int64(0); ; {
		chunk, err := in.Peek(in.Size())
		if err != nil && err != io.EOF {
			return err
		}
		for from := 0; ; {
			i := bytes.Index(chunk[from:], []byte(sourceKey+`"`))
			if i < 0 {
				break
			}
			from += i + len(sourceKey)
			var text string
			if json.NewDecoder(io.NewSectionReader(f, at+int64(from), maxEscapeLength*state.MaxConfigSource+2)).Decode(&text) == nil {
				found(text)
			}
		}
		if err == io.EOF {
			return nil
		}
		// Keep an overlap, because the key may span two chunks. Discard cannot fail, since the bytes are
		// buffered.
		n, _ := in.Discard(len(chunk) - len(sourceKey))
		at += int64(n)
	}
}
