package share

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// clusterDir is a cluster's directory on the share. It holds named values, each of which is written once and
// atomically. On NFS, a value is the target of a symbolic link. On SMB, it is the name of the only entry in a
// subdirectory. DESIGN.md explains why values are not stored in files.
type clusterDir struct {
	path string
	smb  bool
}

func (d clusterDir) join(name string) string { return d.path + "/" + name }

// listUncached lists a directory as the server currently has it. The store finds names by listing, because the
// kernel would answer a lookup of a single name from its cache.
func listUncached(path string) ([]string, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// NFS caches a listing for as long as the directory's timestamps are unchanged, and two changes can have
	// the same timestamp.
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return nil, err
	}
	return f.Readdirnames(0)
}

// listOrCreate lists the directory, creating it first if it does not exist.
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

// ignoreError returns nil if err matches expected, and err otherwise.
func ignoreError(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// putIfAbsent stores a value under a name, unless that name already exists on the server.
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
		// The kernel does not pass RENAME_NOREPLACE to the server. The rename is exclusive because no server
		// replaces a directory that is not empty.
		if err = unix.Renameat2(unix.AT_FDCWD, d.join(draft), unix.AT_FDCWD, d.join(name), unix.RENAME_NOREPLACE); err == nil {
			return nil
		}
	}
	_ = d.remove(draft, value) // A leftover draft is harmless.
	if names, _ := listUncached(d.path); slices.Contains(names, name) {
		return nil // Servers report an existing name with many different errors.
	}
	return err
}

// get returns the value stored under a name. It returns "" if the name exists but putIfAbsent did not create
// it.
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

// lookUp is like get for a name that may not exist on the server.
func (d clusterDir) lookUp(name string) (value string, found bool, err error) {
	if names, err := d.listOrCreate(); err != nil || !slices.Contains(names, name) {
		return "", false, err
	}
	value, err = d.get(name)
	return value, true, err
}

// makeDurable flushes a value that the caller has read. It then reads the value again, because the flush also
// succeeds on a server that has restarted and lost the value in the meantime.
func (d clusterDir) makeDurable(name, value string) error {
	if err := d.flush(name, value); err != nil {
		return err
	}
	if current, _, err := d.lookUp(name); err != nil || current == value {
		return err
	}
	return errors.New("the file server lost a claim before it was durable: check its logs")
}

// remove deletes a value that putIfAbsent stored.
func (d clusterDir) remove(name, value string) error {
	if d.smb {
		_ = unix.Rmdir(d.join(name) + "/" + value) // If this fails, so does the Remove below.
	}
	return os.Remove(d.join(name))
}

// flush makes the server write a value to stable storage. A server may expose a value before it has done so.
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

// checkWriteOnce performs all steps of a claim under a random name, and checks that a second value does not
// replace the first.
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
