package share

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// clusterDir is the directory of a cluster. It holds words that are written once, each whole or not at all: on NFS as a
// symbolic link, on SMB as the only name in a directory. DESIGN.md says why none of them is a file.
type clusterDir struct {
	path string
	smb  bool
}

func (d clusterDir) join(name string) string { return d.path + "/" + name }

// listUncached asks the filer what a directory holds. The kernel would answer a look for one name from memory.
func listUncached(path string) ([]string, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// NFS keeps a listing while the times of the directory stay, and two changes may have the same time.
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return nil, err
	}
	return f.Readdirnames(0)
}

// listOrCreate lists the directory, which it makes where there is none.
func (d clusterDir) listOrCreate() ([]string, error) {
	if names, err := listUncached(d.path); !errors.Is(err, fs.ErrNotExist) {
		return names, err
	}
	if err := ensureDir(d.path); err != nil {
		return nil, err
	}
	return listUncached(d.path)
}

func ensureDir(path string) error { return ignoreError(os.Mkdir(path, 0o755), fs.ErrExist) }

// ignoreError is err, but nil for the one that is expected.
func ignoreError(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// putIfAbsent writes a word under a name, unless the filer has that name.
func (d clusterDir) putIfAbsent(name, value string) error {
	if !d.smb {
		return ignoreError(os.Symlink(value, d.join(name)), fs.ErrExist)
	}
	draft := "draft-" + rand.Text()
	if err := ensureDir(d.join(draft)); err != nil {
		return err
	}
	err := ensureDir(d.join(draft) + "/" + value)
	if err == nil {
		// The kernel does not pass NOREPLACE on. What decides is that no filer replaces a directory that holds something.
		if err = unix.Renameat2(unix.AT_FDCWD, d.join(draft), unix.AT_FDCWD, d.join(name), unix.RENAME_NOREPLACE); err == nil {
			return nil
		}
	}
	_ = d.remove(draft, value) // one that stays is in nobody's way
	if names, _ := listUncached(d.path); slices.Contains(names, name) {
		return nil // filers have many errors for a name that is taken
	}
	return err
}

// get reads the word under a name. It is "" where something else has the name.
func (d clusterDir) get(name string) (string, error) {
	if !d.smb {
		value, err := os.Readlink(d.join(name))
		return value, ignoreError(err, unix.EINVAL)
	}
	names, err := listUncached(d.join(name))
	if len(names) != 1 {
		return "", ignoreError(err, unix.ENOTDIR)
	}
	return names[0], err
}

// remove undoes put.
func (d clusterDir) remove(name, value string) error {
	if d.smb {
		_ = unix.Rmdir(d.join(name) + "/" + value) // the next call tells
	}
	return os.Remove(d.join(name))
}

// flush has the filer put a word on its disks: it may show one before that.
func (d clusterDir) flush(name, value string) error {
	if !d.smb {
		return unix.Utimes(d.path, nil)
	}
	f, err := os.CreateTemp(d.join(name)+"/"+value, "flush-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.WriteString(value); err != nil {
		return err
	}
	return f.Sync()
}

// checkWriteOnce does all that a claim needs under a name of no meaning, and sees that a second word does not replace the first.
func (d clusterDir) checkWriteOnce() error {
	name := "probe-" + rand.Text()
	if _, err := d.listOrCreate(); err != nil {
		return err
	}
	if err := d.putIfAbsent(name, "first"); err != nil {
		return err
	}
	defer d.remove(name, "first")
	if err := d.putIfAbsent(name, "second"); err != nil {
		return err
	}
	switch value, err := d.get(name); {
	case err != nil:
		return err
	case value != "first":
		return errors.New("the file server lets a second claim replace the first: use another witness store")
	}
	return d.flush(name, "first")
}
