package raftnode

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

// What somebody deletes below a running node goes on living without a name, and dies with the process: the next start
// would find a voter without its votes. The open file has all of them, so it is copied, and the copy checked, while
// nobody reads or writes; then the copy takes its place. A start in between finds files that do not belong together,
// and refuses.

// ErrFilesReplaced means that another file, or another file system, is where this node's files were.
var ErrFilesReplaced = errors.New("it was replaced after this daemon opened it")

// Gone lists the files of the log, below its directory, that have no name any more.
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

// WriteAgain writes the files again that Gone lists. Where it fails, what is on the disk is refused by a start, and it
// may be called again.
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

// recreateLock locks the directory where its lock is gone: another process could take it.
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

func (s *store) identity() storeIdentity {
	s.swapMu.RLock()
	defer s.swapMu.RUnlock()
	return s.id
}

// recreateFile puts a copy of the open file in its place, if that is empty, and goes on with it.
func (s *store) recreateFile(dir string) error {
	s.calls.begin() // who leads falls silent if this takes long, as with any write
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
	if err := s.id.write(dir); err != nil { // from here on a start finds it without its store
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

// checkSameFileSystem refuses a directory on another file system than the store, whether it exists or is to be made: one that was
// mounted there is gone, and comes back one day with a store of today.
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

// copyFile copies all of an open file to a new one, and returns when that is on disk.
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
