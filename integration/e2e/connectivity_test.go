//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// gatewayAddr is the address that the nodes ping. The test assigns it to the lab's client.
const gatewayAddr = "192.168.60.1"

// secondVIP is a second resource of the group, listed after the measured virtual IP. It starts last and stops
// first, as a file system in that position would.
const secondVIP = "192.168.60.201"

// TestClientNetwork cuts the owner's public link, both by removing the carrier and by dropping its traffic. The
// group must move gracefully, without fencing, and fail back once the link is healed. Nothing may move if no
// node reaches the gateway or if the group ignores connectivity.
func TestClientNetwork(t *testing.T) {
	tc := newCluster(t)
	applyFile := func(s *scenario, group string) {
		f := clusterFile(s.Nodes, s.Witness, fmt.Sprintf("      - ip: %s/24\n        interface: eth0\n%s", secondVIP, group))
		s.must(s.Apply(s.ctx, f+fmt.Sprintf("connectivity: {ping: [%s], interface: eth0}\n", gatewayAddr)))
		s.awaitStatus("all nodes reach the gateway", func(st cluster.Status) bool { return allReachPingTargets(st, s.Nodes, 1) })
		s.before = s.awaitHealthy()
		s.owner, s.startedAt = s.before.Group(cluster.WebGroup).Owner, check.Now()
	}
	changeGateway := func(s *scenario, do string) {
		_, err := s.Lab.Run(s.ctx, netlab.Client, "ip", "addr", do, gatewayAddr+"/24", "dev", "eth0")
		s.must(err)
	}
	tc.runScenario("pulled", func(s *scenario) {
		changeGateway(s, "add")
		applyFile(s, "    failback: true\n")
		s.testClientNetworkLoss("NO_CARRIER", func() error { return s.Lab.CutCarrier(s.ctx, s.owner, netlab.LinkPublic) })
	})
	tc.runScenario("ping-alone", func(s *scenario) {
		s.testClientNetworkLoss("REACHES_LESS", func() error { return s.Lab.Cut(s.ctx, s.owner, netlab.LinkPublic, netlab.Both) })
	})
	tc.runScenario("gateway-gone", func(s *scenario) {
		changeGateway(s, "del")
		s.awaitStatus("nobody reaches the gateway", func(st cluster.Status) bool { return allReachPingTargets(st, s.Nodes, 0) })
		st := s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning)
		s.assertNotMoved(st)
		if _, ok := st.FindCondition("PING_LOST", s.owner); !ok {
			s.Errorf("status does not tell that the ping node is gone: %+v", st.Conditions)
		}
		// Create the worst case, in which the owner finds the gateway a second after the others. It has
		// forgotten the gateway's MAC address and has just sent the last of its three ARP requests. The kernel
		// numbers those from 4 (__neigh_event_send in net/core/neighbour.c).
		neighbours := func(do ...string) string {
			out, err := s.Lab.Run(s.ctx, s.owner, append(append([]string{"ip", "-s", "neigh"}, do...), "to", gatewayAddr)...)
			s.must(err)
			return out.Stdout
		}
		neighbours("flush")
		for !strings.Contains(neighbours("show"), "probes 6 INCOMPLETE") {
			time.Sleep(10 * time.Millisecond)
		}
		changeGateway(s, "add")
		s.awaitStatus("all nodes reach the gateway", func(st cluster.Status) bool { return allReachPingTargets(st, s.Nodes, 1) })
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoFencing()
		s.assertNoOutage()
	})
	tc.runScenario("ignored", func(s *scenario) {
		applyFile(s, "    connectivity: ignore\n")
		s.cutLinks(s.owner, netlab.Both, netlab.LinkPublic)
		s.awaitStatus("status names it", func(st cluster.Status) bool { _, ok := st.FindCondition("PING_LOST", s.owner); return ok })
		s.assertNotMoved(s.assertStatusHolds("the service stays", watchPeriod, isWebRunning))
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.assertNoFencing()
	})
}

// allReachPingTargets reports whether each of the nodes is known to reach exactly n ping targets.
func allReachPingTargets(st cluster.Status, nodes []string, n int) bool {
	for _, name := range nodes {
		if p := st.NodeNamed(name).Ping; p == nil || p.Reachable != n {
			return false
		}
	}
	return true
}

// testClientNetworkLoss calls cut to disconnect the owner from the clients. It checks that the group moves for
// the reason code, and fails back once the link is healed.
func (s *scenario) testClientNetworkLoss(code string, cut func() error) {
	s.Helper()
	s.must(cut())
	st := s.awaitStatus("it runs on another node", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	g, err := s.LongestOutage(s.ctx, s.startedAt, check.Now())
	s.must(err)
	s.Logf("%s: the client had no answer for %d ms", code, g.Length().Milliseconds())
	// This limit only shows that the move did not wait for a health check or an operator.
	if tier.Soak && g.Length() > 10*time.Second {
		s.Errorf("the client had no answer for %s", g.Length())
	}
	if c, ok := st.FindCondition("FAILED_HERE", cluster.WebGroup); ok {
		s.Errorf("a cut cable counts as a failure of the group: %s", c.Text)
	}
	other := st.Group(cluster.WebGroup).Owner
	s.assertOrderlyMove(other, code)
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.awaitStatus("it is back", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == s.owner })
	s.awaitHealthy()
	s.assertNoFencing()
	if events := s.eventLog(); !strings.Contains(events, "[FAILBACK]") {
		s.Errorf("nobody told of the failback:\n%s", events)
	}
	s.Logf("why: %s", s.runPicket(other, "why", cluster.WebGroup))
}

// assertOrderlyMove checks that the events show a move for the reason code, in which the owner stopped the
// resources in reverse order before the node other started them in order.
func (s *scenario) assertOrderlyMove(other, code string) {
	s.Helper()
	want := []string{"[" + code + "]", s.owner + ": released address " + secondVIP, s.owner + ": released address " + cluster.VIP,
		other + ": acquired address " + cluster.VIP, other + ": acquired address " + secondVIP}
	events, at := s.eventLog(), 0
	for _, event := range want {
		i := strings.Index(events[at:], event)
		if i < 0 {
			s.Errorf("%q is not told, or not in its place:\n%s", event, events)
			return
		}
		at += i
	}
}
