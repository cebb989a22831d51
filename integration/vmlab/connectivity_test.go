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

// setConnectivityCheck puts a cluster file into force in which the nodes ask the client whether they reach it, or one without.
// The times are long ones: a machine under TCG stands still for some hundred milliseconds now and then.
func (s *scenario) setConnectivityCheck(enabled bool) {
	s.Helper()
	if !enabled {
		s.setWatchdogEvidence(true)
		return
	}
	one := s.node("node1")
	text := clusterConfig(true) + fmt.Sprintf("connectivity: {ping: [%s], interface: eth0, interval: 500ms, timeout: 3s, damping: 2s}\n", clientAddr)
	writeGuestFile(s.T, s.ctx, one, "/tmp/cluster.yaml", text, 0o600)
	s.awaitStatus("the cluster file is applied", formTimeout, func(cluster.Status) bool {
		a, err := s.tryPicket(one, "apply", "/tmp/cluster.yaml")
		return err == nil && a.Exit == 0
	})
	s.awaitStatus("all nodes reach the client", formTimeout, func(st cluster.Status) bool {
		for _, m := range s.l.Machines {
			if p := st.NodeNamed(m.Name).Ping; p == nil || p.Reachable != 1 {
				return false
			}
		}
		return true
	})
	s.begin, s.startIndex = check.Now(), s.waitHealthy().Index
}

// testPublicCableUnplugged: the owner's public cable is pulled, the second test of the seed: the file system is unmounted, then the
// address is taken down; the standby takes the address, then mounts; nobody is fenced, since node1 is heard over eth1.
// Plugged in again, it goes back.
func testPublicCableUnplugged(s *scenario) {
	s.setConnectivityCheck(true)
	defer s.setConnectivityCheck(false)
	one := s.node("node1")
	s.checkClientLinkFailover("the public cable is pulled", "NO_CARRIER", func() error { return one.SetCarrier(Public, false) }, func() error { return one.SetCarrier(Public, true) })
}

// testPublicNetworkLost: the same by ping alone: the switch loses what node1 sends and gets, and the carrier stays.
func testPublicNetworkLost(s *scenario) {
	s.setConnectivityCheck(true)
	defer s.setConnectivityCheck(false)
	s.checkClientLinkFailover("the public network is lost", "REACHES_LESS", func() error { return s.l.Cut("node1", Public, Both) }, func() error { return s.l.Heal("node1", Public) })
}

// checkClientLinkFailover cuts node1 from the clients, and mends that once the group runs on node2.
func (s *scenario) checkClientLinkFailover(what, code string, cut, repair func() error) {
	s.Helper()
	boot, at := s.node("node1").BootID(), check.Now()
	s.must(cut())
	s.waitRunningOn("node2", failoverTimeout)
	s.measureOutage(what, at)
	s.checkEventOrder(s.events("node2"), code+" group web will be stopped and released", code+" group web released by node1", "REACHES_MORE group web granted to node2", "group web runs on node2")
	s.checkResourceEvents("node1", at, "released file system /webdata", "released address "+vip)
	s.checkResourceEvents("node2", at, "acquired address "+vip, "acquired file system /webdata")
	back := check.Now()
	s.must(repair())
	s.waitRunningOn("node1", recoveryTimeout)
	s.measureOutage("failback", back)
	s.checkEventOrder(s.events("node2"), "group web runs on node2", "FAILBACK group web will be stopped and released", "group web released by node2", "group web granted to node1", "group web runs on node1")
	s.checkNoFence()
	if now := s.node("node1").BootID(); now != boot {
		s.Errorf("node1 is boot %s, and was %s", now, boot)
	}
}

// checkResourceEvents demands that a node told that it did these things one after the other since a harness time.
func (s *scenario) checkResourceEvents(node string, since int64, want ...string) {
	s.Helper()
	b, err := s.get(s.node(node), "/v1/events?since=0")
	s.must(err)
	var events strings.Builder
	sc := bufio.NewScanner(bytes.NewReader(b))
	sc.Buffer(nil, 1<<20)
	for sc.Scan() {
		var e cluster.Event
		s.must(json.Unmarshal(sc.Bytes(), &e))
		if _, to, err := s.node(node).ToHarnessTime(e.Time); err == nil && to > since && strings.HasPrefix(e.Code, "RESOURCE_") {
			fmt.Fprintf(&events, "%s %s\n", e.Time.Format(time.TimeOnly), e.Text)
		}
	}
	at := 0
	for _, w := range want {
		i := strings.Index(events.String()[at:], w)
		if i < 0 {
			s.Errorf("%s does not tell %q, or not in its place:\n%s", node, w, events.String())
			return
		}
		at += i
	}
}
