//go:build integration && slow

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// keepalivedConf is the configuration of a typical keepalived pair. It has a virtual IP, a check of the node,
// notify scripts that start and stop a service, and a check of that service.
const keepalivedConf = `vrrp_script healthy {
    script "test -e /run/healthy"
    interval 0.5
}
vrrp_script serves {
    script "sh /run/serve status"
    interval 0.5
    weight 10
}
vrrp_instance web {
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    authentication {
        auth_type PASS
        auth_pass canary
    }
    virtual_ipaddress {
        ` + cluster.VIP + `/24
    }
    track_script {
        healthy
        serves
    }
    notify_master "sh /run/serve start"
    notify_backup "sh /run/serve stop"
}
`

// masterServiceScript simulates a service that runs only on the master and becomes ready a second after its
// start.
const masterServiceScript = `#!/bin/sh
case $1 in
start) (sleep 1; touch /run/master) >/dev/null 2>&1 & ;;
stop) rm -f /run/master ;;
status) stat /run/master >/dev/null 2>&1 ;;
esac
`

// TestKeepalivedImport checks that the imported configuration of a keepalived pair can be applied once its
// notify programs are declared harmless on two nodes. The virtual IP must leave a node when its check fails, its daemon is killed or its service exits,
// and no node may be fenced.
func TestKeepalivedImport(t *testing.T) {
	script, err := os.ReadFile("../../packaging/keepalived.sh")
	if err != nil {
		t.Fatal(err)
	}
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	tc.runScenario("imported", func(s *scenario) {
		s.setFileOnAllNodes("scripts/keepalived", string(script))
		for n, priority := range map[string]string{"node1": "101", "node2": "100"} {
			out, err := s.Lab.RunInput(s.ctx, []byte(strings.Replace(keepalivedConf, "PRIORITY", priority, 1)), "node1", "sh", "-c",
				"mkdir -p /run/"+n+" && cat >/run/"+n+"/keepalived.conf")
			if s.must(err); out.Code != 0 {
				s.Fatalf("%s: %s", n, out.Stderr)
			}
			s.runOn(n, "touch", "/run/healthy")
			s.runOn(n, "sh", "-c", `printf %s "$0" >/run/serve`, masterServiceScript)
			s.runOn("node1", "sh", "-c", `printf %s "$0" >/run/`+n+"/serve", masterServiceScript) // for the import to read
		}
		out, err := s.PicketQuiet(s.ctx, "node1", "import", "keepalived", "--cluster", "demo", "/run/node1/keepalived.conf",
			"/run/node2/keepalived.conf")
		s.must(err)
		if out.Code != 1 || !strings.Contains(out.Stderr, "add 'may_run_twice: true'") ||
			!strings.Contains(out.Stderr, "VRRP has no quorum") || strings.Contains(out.Stdout+out.Stderr, "canary") {
			s.Fatalf("exit %d: %s%s", out.Code, out.Stdout, out.Stderr)
		}
		s.must(s.Apply(s.ctx, strings.Replace(out.Stdout, "scripts/keepalived\n", "scripts/keepalived\n        may_run_twice: true\n", 1)))
		awaitMaster := func(node string) {
			s.Helper()
			s.awaitStatus(node+" has it", func(st cluster.Status) bool {
				out, err := s.Lab.Run(s.ctx, node, "test", "-e", "/run/master")
				return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == node && err == nil && out.Code == 0
			})
			s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		}
		awaitMaster("node1")
		s.runOn("node1", "rm", "/run/healthy")
		awaitMaster("node2")
		s.runOn("node1", "test", "!", "-e", "/run/master")
		s.runOn("node1", "touch", "/run/healthy")
		s.runPicket("node1", "group", "cleanup", cluster.WebGroup)
		s.must(s.Lab.Kill(s.ctx, "node2"))
		awaitMaster("node1")
		s.must(s.Lab.StartDaemon(s.ctx, "node2"))
		// Until node2 has stopped its leftover service, it is not eligible, and a failed group would restart on node1.
		s.pollUntil("node2 has rejoined", func() bool { return strings.Contains(s.eventLog(), "node2 has stopped a group") })
		s.runOn("node1", "rm", "/run/master")
		awaitMaster("node2")
		s.assertNoFencing()
	})
}
