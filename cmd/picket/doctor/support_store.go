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

// sourceKey precedes the text of a cluster file in an entry and in a snapshot: state.Config and state.Revision.
const sourceKey = `"source":`

// scanStoredConfigs calls found with the text of each cluster file that the log and the snapshots below dir still hold. It
// searches their bytes and opens no store: a bundle is made when that is damaged, or locked by a daemon that hangs.
func scanStoredConfigs(dir string, found func(text string)) error {
	var errs []error
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(path); err == nil {
				err = errors.Join(scanConfigSources(f, found), f.Close())
			}
		}
		if path == dir || !errors.Is(err, fs.ErrNotExist) { // a running daemon removes old snapshots
			errs = append(errs, err)
		}
		return nil
	})
	return errors.Join(append(errs, err)...)
}

// scanConfigSources finds the JSON strings behind sourceKey.
func scanConfigSources(f io.ReaderAt, found func(text string)) error {
	const maxEscapeLength = 6 // bytes of JSON for one of text, at most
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
		n, _ := in.Discard(len(chunk) - len(sourceKey)) // the key may lie across the end; these bytes are buffered
		at += int64(n)
	}
}
