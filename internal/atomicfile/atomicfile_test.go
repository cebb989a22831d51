package atomicfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestWrite checks that the file gets the new content and mode, that no temporary file remains, and that a
// symbolic link is replaced rather than followed.
func TestWrite(t *testing.T) {
	for name, write := range map[string]func(string, []byte, os.FileMode) error{"synced": Write, "unsynced": WriteUnsynced} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			victim, path := filepath.Join(t.TempDir(), "victim"), filepath.Join(dir, "secret")
			if err := os.WriteFile(victim, []byte("v"), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(victim, path); err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{"first", "second"} {
				if err := write(path, []byte(want), 0o666); err != nil { // a typical umask would clear some of these bits
					t.Fatal(err)
				}
				b, err := os.ReadFile(path)
				fi, lerr := os.Lstat(path)
				if err != nil || lerr != nil || string(b) != want || fi.Mode() != 0o666 {
					t.Errorf("%q, %v, %v, %v", b, fi.Mode(), err, lerr)
				}
			}
			if b, err := os.ReadFile(victim); err != nil || string(b) != "v" {
				t.Errorf("Write followed the symbolic link: its target contains %q, %v", b, err)
			}
			if list, err := os.ReadDir(dir); err != nil || len(list) != 1 {
				t.Errorf("the directory contains %v (%v), want no leftover temporary file", list, err)
			}
		})
	}
}

// TestWriteFailure checks that a failed write leaves the directory unchanged, and that the error names the
// target file.
func TestWriteFailure(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "taken")
	if err := os.MkdirAll(filepath.Join(path, "by a directory"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("x"), 0o600); err == nil {
		t.Error("Write replaced a directory, want an error")
	}
	if list, err := os.ReadDir(dir); err != nil || len(list) != 1 || !list[0].IsDir() {
		t.Errorf("the directory contains %v (%v), want no leftover temporary file", list, err)
	}
	missing := filepath.Join(dir, "no", "file")
	if err := Write(missing, nil, 0o600); err == nil || !strings.Contains(err.Error(), " "+missing+": ") {
		t.Errorf("got error %v, want one that names the unwritable file", err)
	}
}
