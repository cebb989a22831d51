package blockdev

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCoverage checks stacks in an imitation of sysfs.
func TestCoverage(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	write := func(name, file, text string) Device {
		path := filepath.Join(root, name, file)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
		return Device(filepath.Join(root, name))
	}
	mapped := func(uuid, targets string, below ...Device) Device {
		d := write(uuid, "dev", "1:1")
		write(uuid, "dm/name", uuid)
		write(uuid, "dm/uuid", uuid)
		write(uuid, "targets", targets)
		err = errors.Join(err, os.Mkdir(string(d)+"/slaves", 0o755))
		for _, b := range below {
			err = errors.Join(err, os.Symlink(string(b), string(d)+"/slaves/"+filepath.Base(string(b))))
		}
		return d
	}
	a, path, other := write("sda", "dev", "8:0"), write("sdb", "dev", "8:16"), write("sdc", "dev", "8:32")
	b, part := mapped("mpath-b", "multipath", path), write("sda/sda1", "partition", "1")
	both, snapshot := []Device{a, b}, mapped("LVM-snap", "snapshot-origin", a)
	for _, c := range []struct {
		disks []Device
		top   Device
		want  string
	}{
		{both, mapped("CRYPT-x", "crypt", mapped("LVM-a", "linear striped", part, b)), ""},
		{both, mapped("LVM-grown", "linear linear", a, other), "/dev/sdc, which the group does not reserve"},
		{both, mapped("LVM-moving", "linear", mapped("LVM-pvmove", "linear mirror", a, b)), "layout mirror"},
		{both, mapped("LVM-future", "unheard-of", a), "layout unheard-of"},
		{both, path, "does not reserve"},
		{[]Device{path}, b, "does not reserve"},
		{both, snapshot, "single disk"},
		{both[:1], snapshot, ""},
		{both, Device(root + "/gone"), "cannot inspect"},
	} {
		if err != nil {
			t.Fatal(err)
		}
		got := Cover{disks: c.disks, readMapping: func(d Device) (mapping, error) { return mapping{targets: strings.Fields(d.read("targets"))}, nil }}.Check(c.top)
		if (got == nil) != (c.want == "") || got != nil && !strings.Contains(got.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.top, got, c.want)
		}
	}
}

func TestVolumeNames(t *testing.T) {
	for name, want := range map[string]string{"a-b": "a", "a--b-c": "a-b", "a---b": "a-", "a-b-real": "a", "ab-c": "ab"} {
		for _, group := range []string{"a", "a-", "a-b", "ab"} {
			if isVolumeOf(name, group) != (group == want) {
				t.Errorf("isVolumeOf(%q, %q) is wrong", name, group)
			}
		}
	}
}
