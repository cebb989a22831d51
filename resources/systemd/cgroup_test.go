package systemd

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/resources/internal/mounttable"
)

const (
	unifiedMount = "29 22 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	legacyMount  = "30 29 0:27 / /sys/fs/cgroup/systemd rw,nosuid shared:5 - cgroup cgroup rw,xattr,name=systemd\n"
	hybridMount  = "31 29 0:28 / /sys/fs/cgroup/unified rw,nosuid shared:6 - cgroup2 cgroup2 rw\n"
)

func TestParseCgroupMountPoint(t *testing.T) {
	for _, c := range []struct{ table, want string }{
		{unifiedMount, "/sys/fs/cgroup"},
		{"22 1 8:1 / / rw - ext4 /dev/sda1 rw\n" + unifiedMount, "/sys/fs/cgroup"},
		{legacyMount, "/sys/fs/cgroup/systemd"},
		{hybridMount + legacyMount, "/sys/fs/cgroup/systemd"},
		{strings.Replace(unifiedMount, " / ", " /docker/x ", 1), ""},
		{"30 29 0:27 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n", ""},
		{"", ""},
	} {
		got, err := parseCgroupMountPoint(c.table)
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%q: %q, %v; want %q", c.table, got, err, c.want)
		}
	}
}

// FuzzHierarchy checks that parseCgroupMountPoint returns either an error or a directory that the mount table
// names. Anyone who may mount a file system controls parts of that table.
func FuzzHierarchy(f *testing.F) {
	for _, s := range []string{unifiedMount, legacyMount, hybridMount + legacyMount, "1 2 3 4 5 - cgroup2 a b\n", " - \n"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		dir, err := parseCgroupMountPoint(s)
		if err == nil && dir == "" {
			t.Errorf("parseCgroupMountPoint(%q) returned neither a mount point nor an error", s)
		}
		if err == nil && !strings.Contains(s, dir) {
			t.Errorf("mount point %q does not appear in the input", dir)
		}
	})
}

func parseCgroupMountPoint(text string) (string, error) {
	table, err := mounttable.Parse(text)
	if err != nil {
		return "", err
	}
	return findCgroupMountPoint(table)
}
