package clustertest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// SnapshotDir returns one line for each file and directory under dir, with its relative path, its mode and, for
// a regular file, a digest of its content. Compare two snapshots to check that nothing has changed.
func SnapshotDir(t testing.TB, dir string) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		fi, err := d.Info()
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(dir, p)
		line := fmt.Sprintf("%s %v", rel, fi.Mode())
		if fi.Mode().IsRegular() {
			b, err := os.ReadFile(p)
			if err != nil {
				return err
			}
			line += fmt.Sprintf(" %x", sha256.Sum256(b))
		}
		out = append(out, line)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// RequireError fails the test unless err is not nil, contains want, and is a single line of at most 400 bytes.
func RequireError(t testing.TB, err error, want string) {
	t.Helper()
	switch {
	case err == nil:
		t.Fatalf("got no error; want one containing %q", want)
	case !strings.Contains(err.Error(), want):
		t.Fatalf("the error is %q; want one containing %q", err, want)
	case strings.ContainsAny(err.Error(), "\n\r\t") || len(err.Error()) > 400:
		t.Fatalf("the error is not a single short line: %q", err)
	}
}
