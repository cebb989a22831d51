//go:build integration

package netlab

import (
	"os"
	"path/filepath"
	"testing"
)

// TestCgroups checks that each boot of each node has a cgroup hierarchy of its own, and that none outlives its boot.
func TestCgroups(t *testing.T) {
	l := startLab(t, func(o *Options) { o.Privileged, o.Cgroups = true, true })
	st, err := l.Status(t.Context())
	must(t, err)
	if st.Cgroup == "" {
		t.Skipf("needs cgroup v2: %s", st.CgroupError)
	}
	enterNewCgroup := func(node string) {
		t.Helper()
		out := mustRun(t, l, node, "sh", "-ec", "cd /sys/fs/cgroup; mkdir a a/b; echo $$ >a/b/cgroup.procs; sleep 600 & grep ^0: /proc/self/cgroup")
		if out.Stdout != "0::/a/b\n" {
			t.Errorf("%s: %+v", node, out)
		}
	}
	enterNewCgroup("node1")
	enterNewCgroup("node2")
	must(t, l.SetPower(t.Context(), "node1", false))
	if left, _ := filepath.Glob(st.Cgroup + "/node1-*"); len(left) > 0 {
		t.Errorf("a cgroup outlives its boot: %v", left)
	}
	must(t, l.SetPower(t.Context(), "node1", true))
	enterNewCgroup("node1")
	must(t, l.Close())
	if _, err := os.Stat(st.Cgroup); err == nil {
		t.Errorf("%s outlives the lab", st.Cgroup)
	}
}

func TestCgroupsUnavailable(t *testing.T) {
	st, err := startLab(t, func(o *Options) { o.Rootless, o.Cgroups = true, true }).Status(t.Context())
	must(t, err)
	if st.Cgroup != "" || st.CgroupError == "" {
		t.Errorf("a rootless lab reports the cgroup %q and the error %q", st.Cgroup, st.CgroupError)
	}
}
