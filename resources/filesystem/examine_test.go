package filesystem

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestExamine checks the obstacles that Examine reports. A missing device may exist on another node, and a
// missing mount point is not an obstacle because Start creates it.
func TestExamine(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	file, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(file, nil, 0o644), os.Symlink(dir, link)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mount, device, kind, want string
		shared                    bool
	}{
		{"/nope", "/dev/loop0", "ext4", "", false},
		{"/nope", "/dev/nope", "ext4", "device /dev/nope does not exist on this node", true},
		{file, "/dev/loop0", "ext4", "is not a directory", false},
		{link, "/dev/loop0", "ext4", "through a symbolic link: use " + dir, false},
		{"/nope", "server:/export", "nfs", "", false},
	} {
		f, err := New(Options{ID: "x", Mount: c.mount, Device: c.device, Type: c.kind})
		if err != nil {
			t.Fatal(err)
		}
		o := f.Examine(timeoutContext(t, testTimeout))
		if c.kind == "nfs" && !kernelSupportsType("nfs") || c.device == "/dev/loop0" && !exists(c.device) {
			continue
		}
		if (o == nil) != (c.want == "") ||
			o != nil && (!strings.Contains(o.Text, c.want) || o.Shared != c.shared || !o.Sure) {
			t.Errorf("%v: %+v", c, o)
		}
	}
}

func exists(path string) bool { _, err := os.Stat(path); return err == nil }
