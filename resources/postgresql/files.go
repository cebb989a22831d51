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

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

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
	b, err := io.ReadAll(io.LimitReader(f, 16<<20))
	return string(b), err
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
	return cmp.Or(os.Remove(path), atomicfile.SyncDir(filepath.Dir(path)))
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
