package share

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// dir is the directory of a cluster. It holds words that are written once, each whole or not at all: on NFS as a
// symbolic link, on SMB as the only name in a directory. DESIGN.md says why none of them is a file.
type dir struct {
	path string
	smb  bool
}

func (d dir) at(name string) string { return d.path + "/" + name }

// list asks the filer what a directory holds. The kernel would answer a look for one name from memory.
func list(path string) ([]string, error) {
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

// names lists the directory, which it makes where there is none.
func (d dir) names() ([]string, error) {
	if names, err := list(d.path); !errors.Is(err, fs.ErrNotExist) {
		return names, err
	}
	if err := mkdir(d.path); err != nil {
		return nil, err
	}
	return list(d.path)
}

func mkdir(path string) error { return unless(os.Mkdir(path, 0o755), fs.ErrExist) }

// unless is err, but nil for the one that is expected.
func unless(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// put writes a word under a name, unless the filer has that name.
func (d dir) put(name, word string) error {
	if !d.smb {
		return unless(os.Symlink(word, d.at(name)), fs.ErrExist)
	}
	draft := "draft-" + rand.Text()
	if err := mkdir(d.at(draft)); err != nil {
		return err
	}
	err := mkdir(d.at(draft) + "/" + word)
	if err == nil {
		// The kernel does not pass NOREPLACE on. What decides is that no filer replaces a directory that holds something.
		if err = unix.Renameat2(unix.AT_FDCWD, d.at(draft), unix.AT_FDCWD, d.at(name), unix.RENAME_NOREPLACE); err == nil {
			return nil
		}
	}
	_ = d.remove(draft, word) // one that stays is in nobody's way
	if names, _ := list(d.path); slices.Contains(names, name) {
		return nil // filers have many errors for a name that is taken
	}
	return err
}

// get reads the word under a name. It is "" where something else has the name.
func (d dir) get(name string) (string, error) {
	if !d.smb {
		word, err := os.Readlink(d.at(name))
		return word, unless(err, unix.EINVAL)
	}
	words, err := list(d.at(name))
	if len(words) != 1 {
		return "", unless(err, unix.ENOTDIR)
	}
	return words[0], err
}

// remove undoes put.
func (d dir) remove(name, word string) error {
	if d.smb {
		_ = unix.Rmdir(d.at(name) + "/" + word) // the next call tells
	}
	return os.Remove(d.at(name))
}

// keep has the filer put a word on its disks: it may show one before that.
func (d dir) keep(name, word string) error {
	if !d.smb {
		return unix.Utimes(d.path, nil)
	}
	f, err := os.CreateTemp(d.at(name)+"/"+word, "flush-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.WriteString(word); err != nil {
		return err
	}
	return f.Sync()
}

// prove does all that a claim needs under a name of no meaning, and sees that a second word does not replace the first.
func (d dir) prove() error {
	name := "probe-" + rand.Text()
	if _, err := d.names(); err != nil {
		return err
	}
	if err := d.put(name, "first"); err != nil {
		return err
	}
	defer d.remove(name, "first")
	if err := d.put(name, "second"); err != nil {
		return err
	}
	switch word, err := d.get(name); {
	case err != nil:
		return err
	case word != "first":
		return errors.New("the file server lets a second claim replace the first: use another witness store")
	}
	return d.keep(name, "first")
}
