//go:build integration && slow

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// heartbeatScript is a Heartbeat resource.d script. Such a script takes the action as its last argument and
// reports its status as a word instead of an exit code.
const heartbeatScript = `#!/bin/sh
flag=/run/web.$1
case "$2" in
start) touch "$flag" ;;
stop) rm -f "$flag" ;;
status) if [ -e "$flag" ]; then echo running; else echo stopped; fi ;;
esac
exit 0
`

// heartbeatFiles returns the configuration files of a two-node Heartbeat cluster with BMCs, modeled on
// Heartbeat's guide.
func heartbeatFiles() map[string]string {
	cf := "logfacility local0\nkeepalive 2\ndeadtime 30\nwarntime 10\ninitdead 120\nudpport 694\nbcast eth0 eth1\nauto_failback on\n"
	for i := range 2 {
		cf += fmt.Sprintf("stonith_host * external/ipmi node%d %s %s not-the-password lanplus\n", i+1, netlab.Addr(i, netlab.LinkBMC), netlab.BMCUser)
	}
	return map[string]string{"ha.cf": cf + "node node1\nnode node2\n", "authkeys": "auth 1\n1 sha1 0123456789abcdef\n",
		"haresources": "node1 " + cluster.VIP + "/24/eth0 web::site\n", "resource.d/web": heartbeatScript}
}

// predictEvents runs "picket apply --dry-run" on the configuration text file. It returns the texts of the
// events that a real apply must then produce, in order.
func (s *scenario) predictEvents(node, file string) []string {
	s.Helper()
	out, err := s.Lab.RunInput(s.ctx, []byte(file), node, "picket", "apply", "--dry-run", "--json", "-")
	s.must(err)
	var a struct {
		Steps []struct{ Kind, Node, Group string }
	}
	if err := json.Unmarshal([]byte(out.Stdout), &a); err != nil || out.Code != 0 {
		s.Fatalf("apply --dry-run: exit %d: %v\n%s%s", out.Code, err, out.Stdout, out.Stderr)
	}
	var events []string
	for _, x := range a.Steps {
		events = append(events, map[string]string{"revoke": "group " + x.Group + " will be stopped and released", "stop": "group " + x.Group + " released by " + x.Node,
			"grant": "group " + x.Group + " granted to " + x.Node, "start": "group " + x.Group + " runs on " + x.Node, "change": x.Node + ": acquired "}[x.Kind])
	}
	return events
}

// TestHeartbeatImport checks that a Heartbeat configuration, imported on one of its nodes, can be applied
// without changes. The virtual IP must start before the script, both must move and fail back together, and no
// node may be fenced.
func TestHeartbeatImport(t *testing.T) {
	if fi, err := os.Stat("/etc/ha.d"); err != nil || !fi.IsDir() {
		t.Skip("needs /etc/ha.d from the resource-agents package: a node shares the host's /etc, which is read-only")
	}
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	tc.runScenario("imported", func(s *scenario) {
		for _, n := range []string{"node1", "node2"} {
			s.runOn(n, "mount", "-t", "tmpfs", "tmpfs", "/etc/ha.d")
			for name, text := range heartbeatFiles() {
				out, err := s.Lab.RunInput(s.ctx, []byte(text), n, "sh", "-c", "mkdir -p /etc/ha.d/resource.d && cat >/etc/ha.d/"+name+" && chmod 700 /etc/ha.d/"+name)
				s.must(err)
				if out.Code != 0 {
					s.Fatalf("%s on %s: %s", name, n, out.Stderr)
				}
			}
		}
		out, err := s.PicketQuiet(s.ctx, "node1", "import", "heartbeat", "--cluster", "demo", "/etc/ha.d")
		s.must(err)
		if out.Code != 0 || !strings.Contains(out.Stderr, "two nodes and no quorum") {
			s.Fatalf("exit %d: %s", out.Code, out.Stderr)
		}
		predicted := s.predictEvents("node1", out.Stdout)
		if len(predicted) != 1 { // The virtual IP already runs, so only the script starts.
			s.Errorf("the dry run foresees %q", predicted)
		}
		s.must(s.Apply(s.ctx, out.Stdout))
		runsOn := func(node string) func(cluster.Status) bool {
			return func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == node }
		}
		s.awaitStatus("what was foreseen has happened, in that order", func(st cluster.Status) bool {
			events := s.eventLog()
			for _, x := range predicted {
				_, after, ok := strings.Cut(events, x)
				if !ok {
					return false
				}
				events = after
			}
			return runsOn("node1")(st)
		})
		s.runOn("node1", "test", "-e", "/run/web.site")
		s.runPicket("node1", "node", "standby", "node1")
		s.awaitStatus("node2 has it", runsOn("node2"))
		s.runOn("node2", "test", "-e", "/run/web.site")
		s.runOn("node1", "test", "!", "-e", "/run/web.site")
		s.runPicket("node1", "node", "online", "node1")
		s.awaitStatus("node1 has it again", runsOn("node1"))
		s.runOn("node1", "test", "-e", "/run/web.site")
		events := s.eventLog()
		for _, pair := range [][2]string{{"released script", "released address"}, {"acquired address", "acquired script"}} {
			if a, b := strings.Index(events, pair[0]), strings.LastIndex(events, pair[1]); a < 0 || b < a {
				s.Errorf("%q does not come before %q:\n%s", pair[0], pair[1], events)
			}
		}
		s.assertNoFencing()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}
