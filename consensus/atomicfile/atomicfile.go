// Package atomicfile replaces files so that whoever reads one, also after a crash, finds the old content or the new one.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// Write replaces path by data, whole or not at all, and returns when that is on disk. The mode is exact whatever the
// umask. A symbolic link at path is replaced, not followed.
func Write(path string, data []byte, mode os.FileMode) error {
	return WriteFunc(path, mode, constantData(data))
}

// WriteFunc is Write for data that says something of its own file. That is empty and at temp when data is called.
func WriteFunc(path string, mode os.FileMode, data func(temp string) ([]byte, error)) error {
	if err := replace(path, data, mode, (*os.File).Sync); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteUnsynced does not wait for the disk. It is for what a boot need not outlive, or what may be torn by a power
// failure: its reader has to notice that.
func WriteUnsynced(path string, data []byte, mode os.FileMode) error {
	return replace(path, constantData(data), mode, func(*os.File) error { return nil })
}

func constantData(data []byte) func(string) ([]byte, error) {
	return func(string) ([]byte, error) { return data, nil }
}

func replace(path string, data func(string) ([]byte, error), mode os.FileMode, sync func(*os.File) error) (err error) {
	defer func() {
		var pathErr *os.PathError
		if errors.As(err, &pathErr) { // the file that people know, not one that is gone
			err = &os.PathError{Op: pathErr.Op, Path: path, Err: pathErr.Err}
		}
	}()
	// The name is hidden, and has no suffix that a reader of the directory looks for.
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // 0600, O_EXCL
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

// SyncDir puts the names in a directory on disk.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
