package testns

import (
	"os"
	"testing"
)

// Cgroup returns the directory of a new cgroup v2, which must be empty when the test ends. It skips the test if it cannot create one.
func Cgroup(t testing.TB) string {
	t.Helper()
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(mount + "/cgroup.controllers"); err != nil {
			continue
		}
		if dir, err := os.MkdirTemp(mount, "picket-test-"); err == nil {
			t.Cleanup(func() { _ = os.Remove(dir) })
			return dir
		}
	}
	t.Skip("needs root and a writable cgroup v2 hierarchy")
	return ""
}
