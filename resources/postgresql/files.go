package postgresql

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/atomicfile"
)

const maxFileSize = 16 << 20

// readFileIn returns the contents of a file under dir, or "" if the file does not exist. It follows no symbolic
// link that leads out of dir.
func readFileIn(dir, name string) (string, error) {
	f, err := os.OpenInRoot(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("in %s: %w", dir, err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	return string(b), err
}

// openServerFile opens a configuration or log file. The user postgres can name any path, so it refuses a file that this
// user could not read.
func openServerFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || !isReadableByPostgres(st) {
		return nil, errors.Join(fs.ErrPermission, f.Close())
	}
	return f, nil
}

func isReadableByPostgres(st unix.Stat_t) bool {
	if st.Mode&0o004 != 0 {
		return true
	}
	u, err := user.Lookup("postgres")
	if err != nil || parseInt(u.Uid) == int64(st.Uid) {
		return err == nil
	}
	groups, _ := u.GroupIds()
	return st.Mode&0o040 != 0 && slices.Contains(groups, fmt.Sprint(st.Gid))
}

// readServerFile returns the contents of a file that openServerFile accepts.
func readServerFile(path string) (string, error) {
	f, err := openServerFile(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	return string(b), err
}

// makePostgresDir creates a directory that the user postgres owns. It leaves a directory alone that already has content.
func makePostgresDir(dir string, mode os.FileMode) error {
	if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" }) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	return chownToPostgres(dir)
}

// appendFileIn is like writeFileIn, but appends text to a private file.
func appendFileIn(dir, name, text string) error {
	old, err := readFileIn(dir, name)
	if err == nil {
		_, err = writeFileIn(dir, name, old+text, 0o600)
	}
	return err
}

// chownToPostgres makes the user postgres the owner of a file.
func chownToPostgres(path string) error {
	u, err := user.Lookup("postgres")
	if err != nil {
		return err
	}
	return os.Lchown(path, int(parseInt(u.Uid)), int(parseInt(u.Gid)))
}

// writeFileIn atomically and durably replaces a file under dir with one that the user postgres owns, unless the
// file already has the given text. It reports whether the file needed to change.
func writeFileIn(dir, name, text string, mode os.FileMode) (bool, error) {
	path := filepath.Join(dir, name)
	if old, err := readFileIn(dir, name); err != nil || old == text && exists(path) {
		return false, err
	}
	if info, err := os.Stat(path); err == nil {
		mode &= info.Mode().Perm() | 0o600 // The user may have restricted the file.
	}
	realDir, _ := filepath.EvalSymlinks(dir)
	if real, err := filepath.EvalSymlinks(path); err == nil && realDir != "" && isInside(real, realDir) {
		path = real // A symbolic link stays one.
	}
	next := path + ".picket"
	err := atomicfile.Write(next, []byte(text), mode)
	if err == nil {
		err = chownToPostgres(next)
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(path))
	}
	return true, err
}

func removeFileIn(dir, name string) error {
	path := filepath.Join(dir, name)
	removeErr := os.Remove(path)
	syncErr := atomicfile.SyncDir(filepath.Dir(path)) // An earlier removal of the file may not be durable yet.
	return cmp.Or(removeErr, syncErr)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// diskSpace returns the total and free bytes of the file system that contains dir, or zeros if they are
// unknown.
func diskSpace(dir string) (size, free int64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0, 0
	}
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize)
}

func dirSize(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			if info, err := e.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}
