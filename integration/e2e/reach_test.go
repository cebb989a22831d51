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

// gateway is what the nodes ask: an address of the client that no node has.
const gateway = "192.168.60.1"

// second is another resource of the group, after the address that is measured: it starts last and stops first, as a file
// system does that lies behind the address.
const second = "192.168.60.201"

// The public cable of the owner is cut, by pulling it and by losing what is sent on it: the group moves in order, nobody is
// fenced, and it goes back when the cable is whole. A gateway that nobody reaches, and a group that does not mind, move nothing.
func TestClientsNetwork(t *testing.T) {
	w := form(t)
	file := func(s *story, group string) {
		f := clusterFile(s.Nodes, s.Witness, fmt.Sprintf("      - ip: %s/24\n        interface: eth0\n%s", second, group))
		s.must(s.Apply(s.ctx, f+fmt.Sprintf("connectivity: {ping: [%s], interface: eth0}\n", gateway)))
		s.await("all nodes reach the gateway", func(st cluster.Status) bool { return reaches(st, s.Nodes, 1) })
		s.before = s.well()
		s.owner, s.from = s.before.Group(cluster.Web).Owner, check.Now()
	}
	router := func(s *story, do string) {
		_, err := s.Lab.Run(s.ctx, netlab.Client, "ip", "addr", do, gateway+"/24", "dev", "eth0")
		s.must(err)
	}
	w.story("pulled", func(s *story) {
		router(s, "add")
		file(s, "    failback: true\n")
		s.clientsCut("NO_CARRIER", func() error { return s.Lab.CutCarrier(s.ctx, s.owner, netlab.LinkPublic) })
	})
	w.story("ping-alone", func(s *story) {
		s.clientsCut("REACHES_LESS", func() error { return s.Lab.Cut(s.ctx, s.owner, netlab.LinkPublic, netlab.Both) })
	})
	w.story("gateway-gone", func(s *story) {
		router(s, "del")
		s.await("nobody reaches the gateway", func(st cluster.Status) bool { return reaches(st, s.Nodes, 0) })
		st := s.stays("the service runs on", quietly, running)
		s.unmoved(st)
		if _, ok := st.Has("PING_LOST", s.owner); !ok {
			s.Errorf("status does not tell that the ping node is gone: %+v", st.Conditions)
		}
		// The owner has forgotten the gateway's MAC address and has just asked for it the last of three times, which the
		// kernel counts from 4 (__neigh_event_send in net/core/neighbour.c): it finds the gateway a second after the others.
		neighbours := func(do ...string) string {
			out, err := s.Lab.Run(s.ctx, s.owner, append(append([]string{"ip", "-s", "neigh"}, do...), "to", gateway)...)
			s.must(err)
			return out.Stdout
		}
		neighbours("flush")
		for !strings.Contains(neighbours("show"), "probes 6 INCOMPLETE") {
			time.Sleep(10 * time.Millisecond)
		}
		router(s, "add")
		s.await("all nodes reach the gateway", func(st cluster.Status) bool { return reaches(st, s.Nodes, 1) })
		s.unmoved(s.well())
		s.noFence()
		s.noOutage()
	})
	w.story("ignored", func(s *story) {
		file(s, "    connectivity: ignore\n")
		s.cut(s.owner, netlab.Both, netlab.LinkPublic)
		s.await("status names it", func(st cluster.Status) bool { _, ok := st.Has("PING_LOST", s.owner); return ok })
		s.unmoved(s.stays("the service stays", quietly, running))
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.noFence()
	})
}

// reaches reports whether every node is known to reach that many ping nodes.
func reaches(st cluster.Status, nodes []string, n int) bool {
	for _, name := range nodes {
		if p := st.NodeNamed(name).Ping; p == nil || p.Reachable != n {
			return false
		}
	}
	return true
}

// clientsCut cuts the owner from its clients, follows the group to another node and, once the cable is whole, back.
func (s *story) clientsCut(code string, cut func() error) {
	s.Helper()
	s.must(cut())
	st := s.await("it runs on another node", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != s.owner })
	s.must(s.Answers(s.ctx, act))
	g, err := s.Outage(s.ctx, s.from, check.Now())
	s.must(err)
	s.Logf("%s: the client had no answer for %d ms", code, g.Length().Milliseconds())
	if g.Length() > 10*time.Second { // the figures stand in docs/evidence/bench.md; this only tells that nobody waited for a monitor or a human
		s.Errorf("the client had no answer for %s", g.Length())
	}
	if c, ok := st.Has("FAILED_HERE", cluster.Web); ok {
		s.Errorf("a cut cable counts as a failure of the group: %s", c.Text)
	}
	other := st.Group(cluster.Web).Owner
	s.inOrder(other, code)
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.await("it is back", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == s.owner })
	s.well()
	s.noFence()
	if told := s.told(); !strings.Contains(told, "[FAILBACK]") {
		s.Errorf("nobody told of the failback:\n%s", told)
	}
	s.Logf("why: %s", s.picket(other, "why", cluster.Web))
}

// inOrder demands that the group was told to leave for that reason, stopped backwards on its owner, and started forwards on
// the other node after that.
func (s *story) inOrder(other, code string) {
	s.Helper()
	want := []string{"[" + code + "]", s.owner + ": released address " + second, s.owner + ": released address " + cluster.VIP,
		other + ": acquired address " + cluster.VIP, other + ": acquired address " + second}
	told, at := s.told(), 0
	for _, w := range want {
		i := strings.Index(told[at:], w)
		if i < 0 {
			s.Errorf("%q is not told, or not in its place:\n%s", w, told)
			return
		}
		at += i
	}
}
