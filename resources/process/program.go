package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrMissing means that a program is not installed.
var ErrMissing = errors.New("the program is not installed on this node")

// CheckPath returns an error unless path is an acceptable name for a program directly in one of dirs. It does
// not access the file system.
func CheckPath(path string, dirs []string) error {
	name := filepath.Base(path)
	switch {
	case !filepath.IsAbs(path) || filepath.Clean(path) != path:
		return fmt.Errorf("'%s' is not a clean absolute path", SanitizeLine(path))
	case len(path) > 200:
		return fmt.Errorf("the path is too long (%d bytes): use at most 200 bytes", len(path))
	case !slices.Contains(dirs, filepath.Dir(path)):
		return fmt.Errorf("%s is not directly in %s: picket runs programs as root only from those directories",
			SanitizeLine(path), strings.Join(dirs, ", "))
	case name[0] == '.' || name[0] == '-' || strings.IndexFunc(name, func(r rune) bool { return !isSafeNameRune(r) }) >= 0:
		return fmt.Errorf("'%s' contains characters other than a-z, A-Z, 0-9, '.', '_', '+', '@' and '-'", SanitizeLine(name))
	}
	return nil
}

func isSafeNameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-+@", r)
}

// CheckProgram returns an error if the file at path is not safe to run as root. After symbolic links are
// resolved, it must be an executable regular file in one of dirs. The file and its directory must be owned by
// root or the current user and must not be writable by anyone else. If the file does not exist, the error wraps
// ErrMissing.
func CheckProgram(path string, dirs []string) error {
	if err := CheckPath(path, dirs); err != nil {
		return err
	}
	real, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", path, ErrMissing)
	}
	if err != nil {
		return fmt.Errorf("cannot access %s: %w", path, err)
	}
	var within bool
	for _, d := range dirs {
		if rd, err := filepath.EvalSymlinks(d); err == nil && filepath.Dir(real) == rd {
			within = true
		}
	}
	if !within {
		return fmt.Errorf("%s resolves to %s, which is outside %s: picket runs programs only from those directories",
			path, real, strings.Join(dirs, ", "))
	}
	for _, p := range []string{filepath.Dir(real), real} {
		var st unix.Stat_t
		if err := unix.Stat(p, &st); err != nil {
			return fmt.Errorf("cannot access %s: %w", p, err)
		}
		switch {
		case st.Uid != 0 && st.Uid != uint32(os.Geteuid()):
			return fmt.Errorf("%s is owned by user %d, who could make picket run anything as root: run 'chown root %s'", p, st.Uid, p)
		case st.Mode&0o022 != 0:
			return fmt.Errorf("%s is writable by users other than its owner: run 'chmod go-w %s'", p, p)
		case p == real && st.Mode&unix.S_IFMT != unix.S_IFREG:
			return fmt.Errorf("%s is not a regular file", p)
		case p == real && st.Mode&0o111 == 0:
			return fmt.Errorf("%s is not executable: run 'chmod +x %s'", p, p)
		}
	}
	return nil
}
