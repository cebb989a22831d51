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

// ErrOther means that another file, or another file system, is where this node's files were.
var ErrOther = errors.New("it was replaced after this daemon opened it")

// Gone lists the files of the log, below its directory, that have no name any more.
func (n *Node) Gone() []string {
	var out []string
	inode, _, err := whereabouts(n.store.path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && inode != n.store.identity().Inode {
		out = append(out, dbName)
	}
	for _, name := range []string{identityName, lockName} {
		if _, err := os.Lstat(filepath.Join(n.o.Dir, name)); errors.Is(err, fs.ErrNotExist) {
			out = append(out, name)
		}
	}
	if !n.snaps.there() {
		out = append(out, snapDir)
	}
	return out
}

// WriteAgain writes the files again that Gone lists. Where it fails, what is on the disk is refused by a start, and it
// may be called again.
func (n *Node) WriteAgain() error {
	if err := n.store.sameDisk(n.o.Dir); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(n.o.Dir, snapDir), 0o700); err != nil {
		return fmt.Errorf("create the state directory: %w", err)
	}
	if err := n.lockAgain(); err != nil {
		return err
	}
	if err := n.store.writeAgain(n.o.Dir); err != nil {
		return fmt.Errorf("rewrite the Raft log: %w", err)
	}
	if n.snaps.there() {
		return nil
	}
	if err := n.raft.Snapshot().Error(); err != nil {
		return fmt.Errorf("recreate a missing snapshot: %w", err)
	}
	return nil
}

// lockAgain locks the directory where its lock is gone: another process could take it.
func (n *Node) lockAgain() error {
	if _, err := os.Lstat(filepath.Join(n.o.Dir, lockName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := lockDir(n.o.Dir)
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

func (s *store) identity() identity {
	s.swap.RLock()
	defer s.swap.RUnlock()
	return s.id
}

// writeAgain puts a copy of the open file in its place, if that is empty, and goes on with it.
func (s *store) writeAgain(dir string) error {
	s.busy.begin() // who leads falls silent if this takes long, as with any write
	defer s.busy.end()
	s.swap.Lock()
	defer s.swap.Unlock()
	if s.done.Load() {
		return os.ErrClosed
	}
	inode, _, err := whereabouts(s.path)
	switch {
	case err == nil && inode == s.id.Inode:
		return s.id.write(dir)
	case err == nil:
		return fmt.Errorf("%s: %w", s.path, ErrOther)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := s.id.write(dir); err != nil { // from here on a start finds it without its store
		return err
	}
	writeInPlace(dir)
	fresh := s.path + ".new"
	if err := copyFile(s.file, fresh); err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	if _, err := inspect(fresh, s.anew); err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	in, file, err := s.open(fresh)
	if err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	err = os.Rename(fresh, s.path)
	if err == nil {
		err = atomicfile.SyncDir(dir)
	}
	id := s.id
	if err == nil {
		id.Inode, id.Birth, err = whereabouts(s.path)
	}
	if err != nil {
		return errors.Join(err, in.Close(), file.Close(), os.RemoveAll(fresh), os.RemoveAll(s.path))
	}
	old, was := s.in, s.file
	s.in, s.file, s.id = in, file, id
	return errors.Join(s.id.write(dir), old.Close(), was.Close())
}

// sameDisk refuses a directory on another file system than the store, whether it exists or is to be made: one that was
// mounted there is gone, and comes back one day with a store of today.
func (s *store) sameDisk(dir string) error {
	s.swap.RLock()
	defer s.swap.RUnlock()
	var here, there unix.Stat_t
	err := unix.Stat(dir, &here)
	for at := dir; errors.Is(err, unix.ENOENT) && at != filepath.Dir(at); {
		at = filepath.Dir(at)
		err = unix.Stat(at, &here)
	}
	if err := errors.Join(err, unix.Fstat(int(s.file.Fd()), &there)); err != nil {
		return err
	}
	if here.Dev != there.Dev {
		return fmt.Errorf("the file system of %s: %w", dir, ErrOther)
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
