//go:build integration && slow

package e2e

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/bgptest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// bootWithBIRD starts BIRD before picket once the node has a saved configuration, so that a fenced node gets its sessions back.
const bootWithBIRD = `if [ -e /etc/picket/bird.conf ] && mkdir /run/bird 2>/dev/null; then bird -c /etc/picket/bird.conf; fi
exec picket daemon`

// TestRoutedScenes runs the scenes of the demo, and the loss of the client network, on three subnets with a delay of 20 ms
// in each direction. The client reaches the virtual IP by BGP.
func TestRoutedScenes(t *testing.T) {
	requirePrograms(t, bgptest.BIRD.Programs...)
	file := cluster.ConfigText([]string{"node1", "node2", "node3"}, "", "        announce: bgp\n")
	file = strings.NewReplacer(cluster.VIP+"/24", bgptest.VIPs[0].String()+"/32", "eth0", "lo").Replace(cluster.WithTiming(file, "default"))
	tc := newCluster(t, func(o *cluster.Options) {
		o.Lab.Routed, o.Lab.Delay, o.Lab.Daemon = true, 20*time.Millisecond, []string{"sh", "-c", bootWithBIRD}
		o.VIPs, o.File = bgptest.VIPs[:1], file
		o.BeforeApply = func(ctx context.Context, c *cluster.Cluster) error { return bgptest.BIRD.Start(ctx, c, patientBGP...) }
	})
	tc.runStep("enable BIRD", func(s *scenario) {
		for _, n := range s.Nodes {
			s.runOn(n, "cp", bgptest.BIRD.Config, "/etc/picket/bird.conf")
		}
	})
	awaitSessions := func(s *scenario) {
		s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) { return "", bgptest.CheckSessions(s.ctx, s.Cluster) }))
	}
	for _, sc := range cluster.Scenarios() {
		tc.runScene(sc.Key, sc)
		tc.runStep("sessions after "+sc.Key, awaitSessions)
	}
	tc.runScenario("a path between two followers", func(s *scenario) {
		followers := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == s.before.Leader })
		s.must(s.Lab.Impair(s.ctx, followers[0], netlab.Cut{Link: netlab.LinkHeartbeat, Peer: followers[1]}))
		s.assertNotMoved(s.awaitStatus("the leader names both ends of the path", func(st cluster.Status) bool {
			c, _ := st.FindCondition("LINK_DEAD", "")
			return strings.Contains(c.Action, "eth1 of "+followers[0]) && strings.Contains(c.Action, "eth1 of "+followers[1])
		}))
	})
	awaitServedBy := func(s *scenario, accept func(string) bool) {
		_, err := s.AwaitWebGroupRunning(s.ctx, 2*settleTimeout, accept)
		s.must(err)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	}
	preferred := func(n string) bool { return n == "node1" }
	tc.runScenario("enable failback", func(s *scenario) {
		s.applyConfig(file + "    failback: true\nconnectivity: {ping: [192.168.60.250], interface: eth0}\n")
		awaitServedBy(s, preferred)
	})
	failOverAndBack := func(name string, fault func(*scenario) error) {
		tc.runScenario(name, func(s *scenario) {
			s.must(fault(s))
			awaitServedBy(s, func(n string) bool { return !preferred(n) })
			s.healFaults()
			awaitServedBy(s, preferred)
			s.assertNoFencing()
		})
	}
	failOverAndBack("graceful stop", func(s *scenario) error { return s.Lab.StopDaemon(s.ctx, "node1") })
	failOverAndBack("client network", func(s *scenario) error { return s.Lab.CutCarrier(s.ctx, "node1", netlab.LinkPublic) })
}
