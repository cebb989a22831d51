// What a node would like to know at its next start, before it can read its log.

package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
)

// stateFiles are the small files beside the log. The node goes on without them, so a disk that refuses them is told of once
// and not at every change; the log itself ends the process on the same disk.
type stateFiles struct {
	dir         string
	log         *slog.Logger
	mu          sync.Mutex
	writeFailed map[string]bool // files that could not be written the last time
	diskFull    bool            // the disk was, when it was looked at last
}

// newStateFiles makes the files of a state directory. Nothing is written yet.
func newStateFiles(dir string, log *slog.Logger) *stateFiles {
	return &stateFiles{dir: dir, log: log, writeFailed: map[string]bool{}}
}

// Write stores v, whole or not at all, and reports whether it did. what is in the words for people.
func (sf *stateFiles) Write(file, description string, v any) bool {
	sf.mu.Lock()
	defer sf.mu.Unlock()
	path := filepath.Join(sf.dir, file)
	b, err := json.Marshal(v)
	if err == nil {
		if old, e := os.ReadFile(path); e == nil && !sf.writeFailed[file] && bytes.Equal(b, old) {
			return true // nothing is written twice
		}
		err = atomicfile.Write(path, b, 0o600)
	}
	switch {
	case err != nil && !sf.writeFailed[file]:
		sf.writeFailed[file] = true
		sf.log.Error("failed to save "+description, "code", reason.StateFileNotSaved, "file", path, "err", err,
			"action", raftnode.DiskErrorAdvice(err, sf.dir))
	case err == nil && sf.writeFailed[file]:
		delete(sf.writeFailed, file)
		sf.log.Info("saved "+description+" after an earlier failure", "file", path)
	}
	return err == nil
}

// readStateFile reads such a file; one that is not there leaves v as it is.
func readStateFile(dir, file string, v any) error {
	path := filepath.Join(dir, file)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s (%w): remove the file and start picket again; the node recreates it from the Raft log",
			path, err)
	}
	return nil
}

// checkWritable says why a start could not write to the state directory, which it has to; nil if it could. Nothing is left.
func checkWritable(dir string) error {
	path := filepath.Join(dir, "trial")
	err := atomicfile.Write(path, make([]byte, 4096), 0o600)
	if err != nil {
		return fmt.Errorf("%w: %s", err, raftnode.DiskErrorAdvice(err, dir))
	}
	return os.Remove(path)
}
