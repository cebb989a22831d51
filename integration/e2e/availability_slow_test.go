//go:build integration && slow

package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestKeepWithoutQuorum checks that a group with 'on_quorum_loss: keep' serves its clients and its load balancers while the other
// two nodes have no power, and when they return.
func TestKeepWithoutQuorum(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.BeforeApply, o.File = lbtest.Prepare, clusterFile([]string{"node1", "node2", "node3"}, "", "    on_quorum_loss: keep\n")
	})
	withoutQuorum := func(s *scenario, during func()) {
		for _, n := range s.otherMembers() {
			s.must(s.Lab.UnplugPower(s.ctx, n))
		}
		s.awaitOutput(s.owner, "events", "keeps running on "+s.owner+" without a lease")
		s.awaitOutput(s.owner, "status", "running on "+s.owner+", but cannot fail over")
		during()
		s.sleep(10 * time.Second) // This is longer than the lease.
		for _, n := range s.otherMembers() {
			s.must(s.Lab.PlugPower(s.ctx, n))
		}
		s.healFaults()
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoOutage()
		s.assertNoFencing()
	}
	tc.runScenario("two-of-three-lose-power", func(s *scenario) {
		w := s.watchHealth(cluster.WebGroup, lbtest.HealthPort)
		withoutQuorum(s, func() {})
		failed := func(x lbtest.Sample) bool { return x.Node == s.owner && x.Status != http.StatusOK }
		if samples := s.readUntilSuccess(w); slices.ContainsFunc(samples, failed) {
			s.Errorf("a health check has failed: %+v", samples[slices.IndexFunc(samples, failed)])
		}
	})
	tc.runScenario("daemon-crashes-without-quorum", func(s *scenario) {
		w := s.watchHealth(cluster.WebGroup, lbtest.HealthPort)
		withoutQuorum(s, func() {
			s.must(s.Lab.Kill(s.ctx, s.owner))
			s.must(s.Lab.StartDaemon(s.ctx, s.owner))
			s.readUntilSuccess(w)
			s.retryPicket(s.owner, "reload")
		})
	})
}

// TestMoveNeedsWorkingNIC checks that neither a failback nor an operator takes a working service to a node whose NIC has become
// the port of a bridge that forwards nothing, and that the group returns when the NIC works again.
func TestMoveNeedsWorkingNIC(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.File = clusterFile([]string{"node1", "node2", "node3"}, "", "    failback: true\n")
	})
	tc.runScenario("bridge-port", func(s *scenario) {
		const preferred = "node1"
		address := s.publicAddr(preferred) + "/24"
		s.must(s.Lab.StopDaemon(s.ctx, preferred))
		other := s.awaitWebOwner(func(n string) bool { return n != preferred })
		s.runOn(preferred, "sh", "-ec", "ip link add br0 type bridge; ip address del "+address+" dev eth0; ip link set eth0 master br0")
		s.must(s.Lab.StartDaemon(s.ctx, preferred))
		s.awaitOutput(other, "status", "heartbeats arrive on eth0 there")
		if out := s.runPicketRefused(other, "group", "move", cluster.WebGroup, "--to", preferred); !strings.Contains(out, "eth0") {
			s.Errorf("the refusal does not name the NIC:\n%s", out)
		}
		s.assertRunsOnFor(other, 5*time.Second)
		s.runOn(preferred, "sh", "-ec", "ip link del br0; ip address add "+address+" dev eth0")
		s.awaitWebOwner(isNode(preferred))
	})
}

// TestStatusShowsTimeout checks that the status says when a start that hangs will end, and that a move does not wait for that.
func TestStatusShowsTimeout(t *testing.T) {
	const script = "#!/bin/sh\ncase $1 in\nstart) while [ -e /run/hang ]; do sleep 0.1; done; touch /run/up ;;\n" +
		"stop) rm -f /run/up ;;\nstatus) [ -e /run/up ] || exit 3 ;;\n*) exit 2 ;;\nesac\n"
	address := ipResource(cluster.VIP + "/24")
	tc := newCluster(t, func(o *cluster.Options) { o.File = expiryClusterFile(address) })
	tc.runScenario("start-hangs", func(s *scenario) {
		s.setFileOnAllNodes("scripts/slow", script)
		s.runPicket(s.owner, "group", "stop", cluster.WebGroup)
		s.applyConfig(expiryClusterFile(address + "      - {script: /etc/picket/scripts/slow, start_timeout: 10m, may_run_twice: true}\n"))
		s.runOn("node1", "touch", "/run/hang")
		s.runPicket(s.owner, "group", "start", cluster.WebGroup)
		s.awaitOutput("node2", "status", "this times out in 9m")
		s.runPicket("node2", "group", "move", cluster.WebGroup, "--to", "node2")
		s.awaitWebOwner(isNode("node2"))
	})
}

// TestTCPBlockedInOneDirection checks that a firewall that keeps an owner from connecting to the leader causes no outage and no
// fencing, and that such a node can take a group over.
func TestTCPBlockedInOneDirection(t *testing.T) {
	tc := newCluster(t)
	// block also cuts the connections that exist, as a firewall does when it is started.
	block := func(s *scenario, node, hook string) (unblock func()) {
		s.runOn(node, "nft", "add table inet oneway; add chain inet oneway c { type filter hook "+hook+" priority 0; }; "+
			"add rule inet oneway c tcp dport 6940 drop")
		return func() { s.runOn(node, "nft", "delete table inet oneway") }
	}
	tc.runScenario("into-the-leader", func(s *scenario) {
		leader := s.placeOwner(false)
		before := s.awaitHealthy().Group(cluster.WebGroup)
		unblock := block(s, leader, "input")
		s.sleep(25 * time.Second) // This is several leases, and includes attempts to connect again.
		unblock()
		s.awaitHealthy()
		s.assertSameAssignment(before)
		s.assertNoOutage()
		s.assertNoFencing()
	})
	tc.runScenario("out-of-the-target", func(s *scenario) {
		leader := s.awaitHealthy().Leader
		others := slices.DeleteFunc(s.otherMembers(), func(n string) bool { return n == leader })
		unblock := block(s, others[0], "output")
		s.runPicket(leader, "group", "move", cluster.WebGroup, "--to", others[0])
		s.awaitOutput(leader, "events", "group web runs on "+others[0])
		s.sleep(10 * time.Second)
		s.Log(s.awaitOutput(others[0], "status", "quorum 2/3, leader node")) // The node cannot connect to anyone, but the leader replicates to it.
		unblock()
		if owner := s.awaitHealthy().Group(cluster.WebGroup).Owner; owner != others[0] {
			s.Errorf("the group has left %s for %s", others[0], owner)
		}
		s.assertNoFencing()
	})
}

// TestLeaderWithoutHeartbeats checks that a leader whose firewall drops heartbeats causes no outage, and that a group can still
// move between the other nodes.
func TestLeaderWithoutHeartbeats(t *testing.T) {
	tc := newCluster(t)
	for _, hook := range []string{"input", "output"} {
		tc.runScenario(hook, func(s *scenario) {
			leader := s.placeOwner(false)
			spare := slices.DeleteFunc(s.otherMembers(), isNode(leader))[0]
			s.runOn(leader, "nft", "add table inet beats; add chain inet beats c { type filter hook "+hook+" priority 0; }; "+
				"add rule inet beats c udp dport 6940 drop")
			s.awaitStatus("the firewall is reported", func(st cluster.Status) bool { return hasCondition(st, "LINK_UDP_BLOCKED") })
			s.assertNoOutage()
			s.retryPicket(spare, "group", "move", cluster.WebGroup, "--to", spare)
			s.awaitWebOwner(isNode(spare))
			s.runOn(leader, "nft", "delete table inet beats")
			s.awaitHealthy()
			s.assertNoFencing()
		})
	}
}
