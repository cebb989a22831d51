//go:build integration && slow

package e2e

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestForeignMountIsLeftAlone gives a node outside a group an unrelated file system at the group's mount point,
// with a process that uses it. When the daemon starts without a record of running resources, as it does after
// each boot, it must touch neither and must report the mount. Once the node is added to the group, the mount
// must block a start there.
func TestForeignMountIsLeftAlone(t *testing.T) {
	tc := newCluster(t)
	file := clusterFile(tc.Nodes, "", "")
	const dir = "/var/data"
	tc.runScenario("none of its nodes", func(s *scenario) {
		n := s.otherMembers()[0]
		run := func(script string) string {
			out, err := s.Lab.Run(s.ctx, n, "sh", "-c", script)
			s.must(err)
			return strings.TrimSpace(out.Stdout)
		}
		applyGroupOn := func(nodes ...string) { // Lab machines have no disks, so the group starts nowhere.
			s.setFileOnAllNodes("app.yaml", file+"  app:\n    nodes: ["+strings.Join(nodes, ", ")+"]\n"+
				"    resources: [{filesystem: "+dir+", device: /dev/vdb, type: ext4}]\n")
			s.runPicket(s.owner, "apply", "--force", "/etc/picket/app.yaml")
		}
		pid := run("mkdir -p " + dir + " && mount -t tmpfs own " + dir + " && cd " + dir + " && { sleep 600 >/dev/null 2>&1 </dev/null & echo $!; }")
		restartWithoutRecord := func(code string) {
			s.must(s.Lab.Kill(s.ctx, n))
			run("rm /run/picket/run.json")
			s.must(s.Lab.StartDaemon(s.ctx, n))
			st := s.awaitStatus("it is said that the mount is left alone", func(st cluster.Status) bool { _, ok := st.FindCondition(code, n); return ok })
			c, _ := st.FindCondition(code, n)
			s.Logf("status: %s; %s", c.Text, c.Action)
			if got := run("grep -c ' " + dir + " tmpfs ' /proc/self/mounts; kill -0 " + pid + " && echo lives"); got != "1\nlives" {
				s.Errorf("the mount, or who used it, is gone: %q", got)
			}
		}
		applyGroupOn(s.owner, s.otherMembers()[1])
		restartWithoutRecord("NOT_OF_GROUP")
		applyGroupOn(s.Nodes...)
		restartWithoutRecord("PLACE_TAKEN")
		run("kill " + pid + "; umount " + dir)
		s.awaitStatus("it is forgotten once it is gone", func(st cluster.Status) bool { _, ok := st.FindCondition("PLACE_TAKEN", n); return !ok })
		s.applyConfig(file)
		s.setFileOnAllNodes("app.yaml", "")
		s.assertNoFencing()
		s.assertNoOutage()
	})
}
