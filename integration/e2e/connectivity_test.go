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
)

// gatewayAddr is what the nodes ask: an address of the client that no node has.
const gatewayAddr = "192.168.60.1"

// secondVIP is another resource of the group, after the address that is measured: it starts last and stops first, as a file
// system does that lies behind the address.
const secondVIP = "192.168.60.201"

// The public cable of the owner is cut, by pulling it and by losing what is sent on it: the group moves in order, nobody is
// fenced, and it goes back when the cable is whole. A gateway that nobody reaches, and a group that does not mind, move nothing.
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
		// The owner has forgotten the gateway's MAC address and has just asked for it the last of three times, which the
		// kernel counts from 4 (__neigh_event_send in net/core/neighbour.c): it finds the gateway a second after the others.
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

// allReachPingTargets reports whether every node is known to reach that many ping nodes.
func allReachPingTargets(st cluster.Status, nodes []string, n int) bool {
	for _, name := range nodes {
		if p := st.NodeNamed(name).Ping; p == nil || p.Reachable != n {
			return false
		}
	}
	return true
}

// testClientNetworkLoss cuts the owner from its clients, follows the group to another node and, once the cable is whole, back.
func (s *scenario) testClientNetworkLoss(code string, cut func() error) {
	s.Helper()
	s.must(cut())
	st := s.awaitStatus("it runs on another node", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	g, err := s.Outage(s.ctx, s.startedAt, check.Now())
	s.must(err)
	s.Logf("%s: the client had no answer for %d ms", code, g.Length().Milliseconds())
	if g.Length() > 10*time.Second { // the figures stand in docs/evidence/bench.md; this only tells that nobody waited for a monitor or a human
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

// assertOrderlyMove demands that the group was told to leave for that reason, stopped backwards on its owner, and started forwards on
// the other node after that.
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
