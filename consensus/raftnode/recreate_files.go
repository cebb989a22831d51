package raftnode

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// A file that is deleted under a running node remains usable through its open descriptor, but it disappears
// when the process exits. The next start would then find a voter that has lost its votes. Because the open file
// still holds all of the data, the node copies it and checks the copy while all reads and writes are blocked,
// and then renames the copy into place. A start in the middle of this procedure finds inconsistent files and is
// refused.

// ErrFilesReplaced means that a different file, or a different file system, has taken the place of this node's
// files.
var ErrFilesReplaced = errors.New("it was replaced after this daemon opened it")

// Gone returns the files of the Raft store that have been deleted since the node was opened, relative to
// Options.Dir. The database file also counts as deleted if another file has replaced it.
func (n *Node) Gone() []string {
	var out []string
	inode, _, err := statInodeAndBirth(n.store.path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && inode != n.store.identity().Inode {
		out = append(out, dbName)
	}
	for _, name := range []string{identityName, lockName} {
		if _, err := os.Lstat(filepath.Join(n.opts.Dir, name)); errors.Is(err, fs.ErrNotExist) {
			out = append(out, name)
		}
	}
	if !n.snaps.isOnDisk() {
		out = append(out, snapDir)
	}
	return out
}

// WriteAgain recreates the files that Gone reports. If it fails, Open refuses what is left on disk, and the
// caller may retry.
func (n *Node) WriteAgain() error {
	if err := n.store.checkSameFileSystem(n.opts.Dir); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(n.opts.Dir, snapDir), 0o700); err != nil {
		return fmt.Errorf("create the state directory: %w", err)
	}
	if err := n.recreateLock(); err != nil {
		return err
	}
	if err := n.store.recreateFile(n.opts.Dir); err != nil {
		return fmt.Errorf("rewrite the Raft log: %w", err)
	}
	if n.snaps.isOnDisk() {
		return nil
	}
	if err := n.raft.Snapshot().Error(); err != nil {
		return fmt.Errorf("recreate a missing snapshot: %w", err)
	}
	return nil
}

// recreateLock locks the state directory again if the lock file has been deleted, because another process could
// otherwise lock the directory.
func (n *Node) recreateLock() error {
	if _, err := os.Lstat(filepath.Join(n.opts.Dir, lockName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := lockDir(n.opts.Dir)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return unlockDir(f)
	}
	err = unlockDir(n.lock)
	n.lock = f
	return err
}

// identity returns the current identity of the store, which changes when its file is recreated.
func (s *store) identity() storeIdentity {
	s.swapMu.RLock()
	defer s.swapMu.RUnlock()
	return s.id
}

// recreateFile rewrites the identity file. If the database file has been deleted, it also copies the open file
// to the original path and switches to the copy. It returns an error that wraps ErrFilesReplaced if a different
// file is at that path.
func (s *store) recreateFile(dir string) error {
	s.calls.begin() // As with any write, a leader suspends its Raft traffic if this takes too long.
	defer s.calls.end()
	s.swapMu.Lock()
	defer s.swapMu.Unlock()
	if s.closed.Load() {
		return os.ErrClosed
	}
	inode, _, err := statInodeAndBirth(s.path)
	switch {
	case err == nil && inode == s.id.Inode:
		return s.id.write(dir)
	case err == nil:
		return fmt.Errorf("%s: %w", s.path, ErrFilesReplaced)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := s.id.write(dir); err != nil { // From here on, Open finds an identity without a store and refuses to start.
		return err
	}
	disableCopyOnWrite(dir)
	tmpPath := s.path + ".new"
	if err := copyFile(s.file, tmpPath); err != nil {
		return errors.Join(err, os.Remove(tmpPath))
	}
	if _, err := checkStoreFile(tmpPath, s.rejoinAdvice); err != nil {
		return errors.Join(err, os.Remove(tmpPath))
	}
	in, file, err := s.openFile(tmpPath)
	if err != nil {
		return errors.Join(err, os.Remove(tmpPath))
	}
	err = os.Rename(tmpPath, s.path)
	if err == nil {
		err = atomicfile.SyncDir(dir)
	}
	id := s.id
	if err == nil {
		id.Inode, id.Birth, err = statInodeAndBirth(s.path)
	}
	if err != nil {
		return errors.Join(err, in.Close(), file.Close(), os.RemoveAll(tmpPath), os.RemoveAll(s.path))
	}
	oldBackend, oldFile := s.backend, s.file
	s.backend, s.file, s.id = in, file, id
	return errors.Join(s.id.write(dir), oldBackend.Close(), oldFile.Close())
}

// checkSameFileSystem returns an error if dir is, or once created would be, on a different file system than the
// open store. In that case the original file system has been unmounted, and it could be mounted again later
// with a store that is out of date by then.
func (s *store) checkSameFileSystem(dir string) error {
	s.swapMu.RLock()
	defer s.swapMu.RUnlock()
	var dirStat, storeStat unix.Stat_t
	err := unix.Stat(dir, &dirStat)
	for at := dir; errors.Is(err, unix.ENOENT) && at != filepath.Dir(at); {
		at = filepath.Dir(at)
		err = unix.Stat(at, &dirStat)
	}
	if err := errors.Join(err, unix.Fstat(int(s.file.Fd()), &storeStat)); err != nil {
		return err
	}
	if dirStat.Dev != storeStat.Dev {
		return fmt.Errorf("the file system of %s: %w", dir, ErrFilesReplaced)
	}
	return nil
}

// copyFile copies the entire contents of an open file to a new file and syncs the copy to disk.
func copyFile(from *os.File, to string) error {
	st, err := from.Stat()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, io.NewSectionReader(from, 0, st.Size()))
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
