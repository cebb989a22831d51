//go:build vm

package vmlab

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// asksTheClient puts a cluster file into force in which the nodes ask the client whether they reach it, or one without.
// The times are long ones: a machine under TCG stands still for some hundred milliseconds now and then.
func (s *story) asksTheClient(yes bool) {
	s.Helper()
	if !yes {
		s.policy(true)
		return
	}
	one := s.node("node1")
	text := file(true) + fmt.Sprintf("connectivity: {ping: [%s], interface: eth0, interval: 500ms, timeout: 3s, damping: 2s}\n", clientAddr)
	write(s.T, s.ctx, one, "/tmp/cluster.yaml", text, 0o600)
	s.await("the cluster file is applied", formLimit, func(cluster.Status) bool {
		a, err := s.ask(one, "apply", "/tmp/cluster.yaml")
		return err == nil && a.Exit == 0
	})
	s.await("all nodes reach the client", formLimit, func(st cluster.Status) bool {
		for _, m := range s.l.Machines {
			if p := st.NodeNamed(m.Name).Ping; p == nil || p.Reachable != 1 {
				return false
			}
		}
		return true
	})
	s.begin, s.index = check.Now(), s.well().Index
}

// unplugPublic: the owner's public cable is pulled, the second test of the seed: the file system is unmounted, then the
// address is taken down; the standby takes the address, then mounts; nobody is fenced, since node1 is heard over eth1.
// Plugged in again, it goes back.
func unplugPublic(s *story) {
	s.asksTheClient(true)
	defer s.asksTheClient(false)
	one := s.node("node1")
	s.clientsLost("the public cable is pulled", "NO_CARRIER", func() error { return one.Plug(Public, false) }, func() error { return one.Plug(Public, true) })
}

// losePublic: the same by ping alone: the switch loses what node1 sends and gets, and the carrier stays.
func losePublic(s *story) {
	s.asksTheClient(true)
	defer s.asksTheClient(false)
	s.clientsLost("the public network is lost", "REACHES_LESS", func() error { return s.l.Cut("node1", Public, Both) }, func() error { return s.l.Heal("node1", Public) })
}

// clientsLost cuts node1 from the clients, and mends that once the group runs on node2.
func (s *story) clientsLost(what, code string, cut, mend func() error) {
	s.Helper()
	boot, at := s.node("node1").Boot(), check.Now()
	s.must(cut())
	s.runsOn("node2", takeoverLimit)
	s.outage(what, at)
	s.order(s.events("node2"), code+" group web will be stopped and released", code+" group web released by node1", "REACHES_MORE group web granted to node2", "group web runs on node2")
	s.did("node1", at, "released file system /webdata", "released address "+vip)
	s.did("node2", at, "acquired address "+vip, "acquired file system /webdata")
	back := check.Now()
	s.must(mend())
	s.runsOn("node1", wellLimit)
	s.outage("failback", back)
	s.order(s.events("node2"), "group web runs on node2", "FAILBACK group web will be stopped and released", "group web released by node2", "group web granted to node1", "group web runs on node1")
	s.noFence()
	if now := s.node("node1").Boot(); now != boot {
		s.Errorf("node1 is boot %s, and was %s", now, boot)
	}
}

// did demands that a node told that it did these things one after the other since a harness time.
func (s *story) did(node string, since int64, want ...string) {
	s.Helper()
	b, err := s.get(s.node(node), "/v1/events?since=0")
	s.must(err)
	var told strings.Builder
	sc := bufio.NewScanner(bytes.NewReader(b))
	sc.Buffer(nil, 1<<20)
	for sc.Scan() {
		var e cluster.Event
		s.must(json.Unmarshal(sc.Bytes(), &e))
		if _, to, err := s.node(node).Harness(e.Time); err == nil && to > since && strings.HasPrefix(e.Code, "RESOURCE_") {
			fmt.Fprintf(&told, "%s %s\n", e.Time.Format(time.TimeOnly), e.Text)
		}
	}
	at := 0
	for _, w := range want {
		i := strings.Index(told.String()[at:], w)
		if i < 0 {
			s.Errorf("%s does not tell %q, or not in its place:\n%s", node, w, told.String())
			return
		}
		at += i
	}
}
