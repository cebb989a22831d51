// Package atomicfile replaces files atomically, so that a reader finds either the old content or the new
// content, even after a crash.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// Write atomically replaces the file at path with data, and returns once the change is durable. The file gets
// exactly the given mode, regardless of the umask. If path is a symbolic link, Write replaces the link rather
// than its target.
func Write(path string, data []byte, mode os.FileMode) error {
	return WriteFunc(path, mode, constantData(data))
}

// WriteFunc is like Write, but for content that depends on the file itself, such as on its inode number. It
// calls data with the path of the empty temporary file that will be renamed to path.
func WriteFunc(path string, mode os.FileMode, data func(temp string) ([]byte, error)) error {
	if err := replace(path, data, mode, (*os.File).Sync); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteUnsynced is like Write, but does not wait for the disk. Use it only for files that need not survive a
// reboot, or whose reader detects the incomplete content that a power failure can leave.
func WriteUnsynced(path string, data []byte, mode os.FileMode) error {
	return replace(path, constantData(data), mode, func(*os.File) error { return nil })
}

func constantData(data []byte) func(string) ([]byte, error) {
	return func(string) ([]byte, error) { return data, nil }
}

// replace writes a temporary file in the directory of path, calls sync on it, and renames it to path. It
// removes the temporary file if a step fails.
func replace(path string, data func(string) ([]byte, error), mode os.FileMode, sync func(*os.File) error) (err error) {
	defer func() {
		var pathErr *os.PathError
		if errors.As(err, &pathErr) { // name the caller's path, not the removed temporary file
			err = &os.PathError{Op: pathErr.Op, Path: path, Err: pathErr.Err}
		}
	}()
	// The temporary file is hidden and has a random suffix, so that programs that scan the directory ignore it.
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600, with O_EXCL
	if err != nil {
		return err
	}
	content, err := data(f.Name())
	if err == nil {
		_, err = f.Write(content)
	}
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = sync(f)
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}

// SyncDir flushes the entries of a directory to disk.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
