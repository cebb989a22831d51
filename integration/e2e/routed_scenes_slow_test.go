//go:build integration && slow

package e2e

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/bgptest"
	"github.com/picket-ha/picket/integration/harness/lbtest"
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
	awaitServedBy := func(s *scenario, accept func(string) bool) {
		_, err := s.AwaitWebGroupRunning(s.ctx, 2*settleTimeout, accept)
		s.must(err)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	}
	preferred := func(n string) bool { return n == "node1" }
	tc.runScenario("enable failback", func(s *scenario) {
		// A lost carrier also ends the BGP sessions. If the address's health check noticed that first, its restart would
		// fail, and a group returns to a node on which it failed to start only after a cleanup.
		s.applyConfig(file + "        on_fail: ignore\n    failback: true\nconnectivity: {ping: [192.168.60.250], interface: eth0}\n")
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

// TestRoutedDiagnosis checks that picket status and picket doctor name the right cause for faults that resemble each other.
func TestRoutedDiagnosis(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.Lab.Routed, o.Lab.Delay, o.BeforeApply = true, 20*time.Millisecond, lbtest.Prepare
		o.File = clusterFile([]string{"node1", "node2", "node3"}, "", "        announce: none\n")
	})
	step := func(name string, body func(*scenario)) {
		tc.runStep(name, func(s *scenario) {
			s.awaitAllPathsUp("eth0", "eth1")
			s.before = s.awaitHealthy()
			body(s)
			s.healFaults()
		})
	}
	step("a path between two followers", func(s *scenario) {
		followers := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == s.before.Leader })
		s.must(s.Lab.Impair(s.ctx, followers[0], netlab.Cut{Link: netlab.LinkHeartbeat, Peer: followers[1]}))
		s.assertNotMoved(s.awaitStatus("the leader names both ends of the path", func(st cluster.Status) bool {
			c, _ := st.FindCondition("LINK_DEAD", "")
			return strings.Contains(c.Action, "eth1 of "+followers[0]) && strings.Contains(c.Action, "eth1 of "+followers[1])
		}))
	})
	step("one direction", func(s *scenario) {
		s.sleep(watchPeriod) // Let TCP pass its checks first.
		s.cutLinks("node3", netlab.In, netlab.LinkHeartbeat)
		s.awaitLinkCondition("LINK_DEAF", "LINK_MUTE")
		s.assertStatusHolds("no node claims that TCP works", watchPeriod, func(st cluster.Status) bool { return !hasCondition(st, "LINK_UDP_BLOCKED") })
	})
	step("a missing route and a closed health port", func(s *scenario) {
		s.runOn("node3", "ip", "route", "del", "10.10.0.0/16")
		s.runOn("node3", "nft", "table inet test { chain c { type filter hook input priority 0; tcp dport 6943 drop; }; }")
		s.awaitLinkCondition("LINK_NO_PEER_ROUTE")
		out, err := s.Picket(s.ctx, "node3", "doctor", "--json")
		s.must(err)
		for text, want := range map[string]bool{"no route through eth1": true, "but cannot be reached at": true, "is being dropped": false} {
			if strings.Contains(out.Stdout, text) != want {
				s.Errorf("the presence of %q is not %t in: %s", text, want, out.Stdout)
			}
		}
	})
}
