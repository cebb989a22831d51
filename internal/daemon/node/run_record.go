package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/config"
)

// runRecord is the content of the file that lists which resources may be running during this boot. The file is
// stored next to the control socket, in a directory that a reboot clears. It includes the boot ID in case the
// directory is not cleared.
type runRecord struct {
	Boot    ids.Boot        `json:"boot"`
	Entries []core.RunEntry `json:"entries"`
}

// runRecordPath returns the path of the run record.
func runRecordPath(p config.Paths) string { return filepath.Join(filepath.Dir(p.Socket), "run.json") }

// readRunRecord returns the entries of the given boot's run record and reports whether that record exists. An
// unreadable record counts as missing, in which case the node stops all configured resources before it
// announces itself.
func readRunRecord(path string, boot ids.Boot) ([]core.RunEntry, bool) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, false
	}
	var r runRecord
	if json.Unmarshal(b, &r) != nil || r.Boot != boot {
		return nil, false
	}
	return r.Entries, true
}

// runRecordWriter writes the run record. It keeps the encoding of each entry, because a large move rewrites the record many
// times and changes only some entries each time. The zero value is ready to use.
type runRecordWriter struct {
	mu      sync.Mutex
	encoded map[ids.Group]*encodedRunEntry
	buffer  []byte
	// isCurrent is set if buffer holds the record that the file should contain.
	isCurrent bool
}

type encodedRunEntry struct {
	entry core.RunEntry
	json  []byte
}

// encode returns the JSON of a runRecord, which is valid until the next call.
func (w *runRecordWriter) encode(boot ids.Boot, entries []core.RunEntry) ([]byte, error) {
	empty, err := json.Marshal(runRecord{Boot: boot, Entries: []core.RunEntry{}})
	if err != nil {
		return nil, err
	}
	const end = "]}"
	b, encoded := append(w.buffer[:0], bytes.TrimSuffix(empty, []byte(end))...), make(map[ids.Group]*encodedRunEntry, len(entries))
	for i := range entries {
		e := w.encoded[entries[i].Group]
		if e == nil || !reflect.DeepEqual(&e.entry, &entries[i]) { // This is fast for resource lists that share their memory.
			e = &encodedRunEntry{entry: entries[i]}
			if e.json, err = json.Marshal(&e.entry); err != nil {
				return nil, err
			}
		}
		if i > 0 {
			b = append(b, ',')
		}
		b, encoded[e.entry.Group] = append(b, e.json...), e
	}
	w.buffer, w.encoded = append(b, end...), encoded
	return w.buffer, nil
}

// write atomically stores which resources may be running during the given boot.
func (w *runRecordWriter) write(path string, boot ids.Boot, entries []core.RunEntry) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	b, err := w.encode(boot, entries)
	w.isCurrent = err == nil
	if err != nil {
		return fmt.Errorf("encode the record of running resources: %w", err)
	}
	if err := replaceUsingSpare(path, b); err != nil {
		err = fmt.Errorf("write the record of running resources, which is required before starting any: %w", err)
		if advice := raftnode.DiskErrorAdvice(err, filepath.Dir(path)); advice != "" {
			err = fmt.Errorf("%w: %s", err, advice)
		}
		return err
	}
	return nil
}

// inherit makes the record of the previous process the current one.
func (w *runRecordWriter) inherit(boot ids.Boot, entries []core.RunEntry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := w.encode(boot, entries)
	w.isCurrent = err == nil
}

// restoreIfMissing writes the current record again if its file has been deleted, and reports whether it has tried to.
func (w *runRecordWriter) restoreIfMissing(path string) (wasMissing bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, err := os.Lstat(path); !w.isCurrent || !errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return true, replaceUsingSpare(path, w.buffer)
}

// restoreRunRecord recreates a deleted run record, without which the next process would stop every group. Unlike the files of
// fileRestorer, it must never be restored from an older copy.
func (n *Node) restoreRunRecord() error {
	path := runRecordPath(n.opt.Paths)
	wasMissing, err := n.runRecord.restoreIfMissing(path)
	if wasMissing && err == nil {
		n.report(reason.New(reason.FilesRewritten, "node", string(n.self), "files", path, "dir", filepath.Dir(path)))
	}
	return err
}

// minRunRecordSize is the space that the run record and its spare each occupy, so that the record can grow on a
// full file system.
const minRunRecordSize = 32 << 10

// replaceUsingSpare atomically replaces the JSON file at path without needing free space. It overwrites a spare
// file and exchanges the two. The daemon must exit if it cannot write the record, so a full /run would otherwise
// interrupt every group on the node.
func replaceUsingSpare(path string, content []byte) error {
	spare := path + ".spare"
	if err := overwritePadded(spare, content); err != nil {
		return err
	}
	if unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE) == nil {
		return nil
	}
	// There is no record yet, or the file system cannot exchange files.
	if err := os.Rename(spare, path); err != nil {
		return err
	}
	_ = overwritePadded(spare, content) // This only reserves space for the next write.
	return nil
}

// overwritePadded writes content over the file at path, followed by white space that leaves it room to double.
// The file never shrinks, and the padding is cut short if the file system is full.
func overwritePadded(path string, content []byte) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	required := max(len(content), int(info.Size()))
	written, writeErr := f.Write(content)
	padding := bytes.Repeat([]byte{' '}, minRunRecordSize)
	for size := max(required, 2*len(content), minRunRecordSize); writeErr == nil && written < size; {
		var n int
		n, writeErr = f.Write(padding[:min(len(padding), size-written)])
		written += n
	}
	if written < required {
		return writeErr
	}
	return f.Sync()
}
