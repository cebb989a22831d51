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

// setConnectivityCheck applies a cluster configuration in which the nodes ping the client, or one in which they
// do not. The timeouts are long, because a machine under TCG occasionally stalls for a few hundred
// milliseconds.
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

// testPublicCableUnplugged removes the carrier of the active node's public link. The node must unmount the file
// system and then release the virtual IP, and node2 must acquire them in the opposite order. No node may be
// fenced, because node1 still sends heartbeats over eth1. The group must fail back when the carrier returns.
func testPublicCableUnplugged(s *scenario) {
	s.setConnectivityCheck(true)
	defer s.setConnectivityCheck(false)
	one := s.node("node1")
	s.checkClientLinkFailover("the public cable is pulled", "NO_CARRIER", func() error { return one.SetCarrier(Public, false) }, func() error { return one.SetCarrier(Public, true) })
}

// testPublicNetworkLost is like testPublicCableUnplugged, but the switch drops node1's packets while the
// carrier stays up, so only the ping check can detect the failure.
func testPublicNetworkLost(s *scenario) {
	s.setConnectivityCheck(true)
	defer s.setConnectivityCheck(false)
	s.checkClientLinkFailover("the public network is lost", "REACHES_LESS", func() error { return s.l.Cut("node1", Public, Both) }, func() error { return s.l.Heal("node1", Public) })
}

// checkClientLinkFailover calls cut to disconnect node1 from the clients, and checks the failover to node2. It
// then calls repair and checks the failback.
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

// checkResourceEvents checks that a node has reported resource events with the given texts, in that order,
// since a harness time.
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
