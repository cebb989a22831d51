package node

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
)

// stateFiles writes the small files in the state directory, which hold what a node needs at its next start
// before it can read its Raft log.
//
// The node keeps running if a file cannot be written, so a failure is logged once rather than at every change.
// The Raft log is on the same disk and ends the process if its own writes fail.
type stateFiles struct {
	dir         string
	log         *slog.Logger
	mu          sync.Mutex
	writeFailed map[string]bool // files whose last write failed
	trial       diskTrial
}

// newStateFiles returns a stateFiles for dir. It does not write anything.
func newStateFiles(dir string, log *slog.Logger) *stateFiles {
	return &stateFiles{dir: dir, log: log, writeFailed: map[string]bool{}}
}

// Write atomically stores v as JSON in the named file and reports whether it succeeded. description names the
// content in log messages.
func (sf *stateFiles) Write(file, description string, v any) bool {
	sf.mu.Lock()
	defer sf.mu.Unlock()
	path := filepath.Join(sf.dir, file)
	b, err := json.Marshal(v)
	if err == nil {
		if old, e := os.ReadFile(path); e == nil && !sf.writeFailed[file] && bytes.Equal(b, old) {
			return true // The file is already up to date.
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

// readStateFile decodes a state file into v. If the file does not exist, it leaves v unchanged and returns nil.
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

// trialWriteSize is how much checkWritable writes to a directory. It leaves room for the files that the old daemon saves
// on its way out, as well as for those that the new one replaces.
const trialWriteSize = 64 << 10

// checkWritable returns an error if a starting daemon could not write to the file or directory at path, provided that it
// exists. It changes nothing.
func checkWritable(path string) error {
	var stat unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_TYPE, &stat)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && stat.Attributes&(unix.STATX_ATTR_IMMUTABLE|unix.STATX_ATTR_APPEND) != 0:
		return fmt.Errorf("%s is immutable or append-only: to allow changes, run: chattr -ia %s", path, path)
	}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return nil
	}
	err = writeTrialFile(path, trialWriteSize)
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", err, cmp.Or(raftnode.DiskErrorAdvice(err, path), "check the owner and the permissions of "+path))
}

// writeTrialFile writes to a file without a name in dir, so it leaves the directory unchanged.
func writeTrialFile(dir string, size int) error {
	f, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) {
		if f, err = os.CreateTemp(dir, "trial"); err == nil {
			defer os.Remove(f.Name())
		}
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(make([]byte, size)); err != nil {
		return err
	}
	return f.Sync()
}
