//go:build integration && slow

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// routerDelay makes the round-trip time too long for the default profile, but not for the cautious one.
const routerDelay = 30 * time.Millisecond

// assertRoundTrips checks that four paths were measured, none faster than the router allows, and that the verdict has the
// given level and text. If a busy machine has made a path too slow for every profile, the verdict must say that instead.
func (s *scenario) assertRoundTrips(all []doctorFinding, level, want string) {
	s.Helper()
	var times []time.Duration
	for _, f := range all {
		for _, m := range regexp.MustCompile(`([0-9.]+) ms to node`).FindAllStringSubmatch(f.Text, -1) {
			d, err := time.ParseDuration(m[1] + "ms")
			s.must(err)
			times = append(times, d)
		}
	}
	s.Logf("round-trip times: %v", times)
	if len(times) != 4 || slices.Min(times) < 2*routerDelay {
		s.Fatalf("want four round-trip times of at least %v: %+v", 2*routerDelay, all)
	}
	const cautiousLimit = 125 * time.Millisecond
	switch slowest := slices.Max(times); { // A time that was rounded to the limit can have either verdict.
	case slowest < cautiousLimit:
		s.assertFinding(all, "round-trip", level, want)
	case slowest > cautiousLimit:
		s.assertFinding(all, "round-trip", "warn", "even the slowest timing profile")
	}
}

// TestRoutedDoctor runs picket doctor across a router that delays all packets, reports a smaller MTU on one path, and silently
// drops long packets on another.
func TestRoutedDoctor(t *testing.T) {
	tc := newUnformedCluster(t, netlab.Options{Routed: true, Delay: routerDelay})
	assertMeasurements := func(s *scenario) []doctorFinding {
		s.Helper()
		found := s.runDoctor("node1")
		s.assertFinding(found, "path-mtu", "ok", "1400 bytes to node2 on eth0, 1500 bytes to node2 on eth1, 1500 bytes to node3 on eth0")
		s.assertFinding(found, "path-mtu", "warn", "node3 on eth1 silently drops packets that are longer than 1380 bytes")
		s.assertRoundTrips(found, "ok", "profile for this network is cautious")
		return found
	}
	tc.runStep("measurements", func(s *scenario) {
		s.runOn(netlab.Router, "ip", "route", "add", "192.168.62.12", "dev", "eth0", "mtu", "lock", "1400")
		s.formWithDetectedLinks("eth0=192.168.61.11", "eth1=10.10.11.11")
		s.awaitAllPathsUp("eth0", "eth1")
		s.setRouterRule("ip daddr 10.10.13.13 ip length > 1380 drop")
		found := assertMeasurements(s)
		s.assertFinding(found, "link-beats", "ok", "all 4 links")
		s.assertFinding(found, "segment", "skipped", "node2, node3 cross a router")
	})
	tc.runStep("rp_filter and a source rule", func(s *scenario) {
		s.runOn("node1", "sh", "-ec", `ip route add default via 10.10.11.1 dev eth1 metric 200; ip route del 10.10.0.0/16
			echo 1 | tee /proc/sys/net/ipv4/conf/all/rp_filter >/proc/sys/net/ipv4/conf/eth1/rp_filter`)
		s.awaitPaths("node1", "node2:eth0 up, node2:eth1 dead, node3:eth0 up, node3:eth1 dead")
		s.assertFinding(s.runDoctor("node1"), "rp-filter", "bad", "ip route add 10.10.12.12 via GATEWAY dev eth1")

		s.runOn("node1", "sh", "-ec", `ip route del default dev eth1
			ip route add default via 10.10.11.1 dev eth1 table 100; ip rule add from 10.10.11.11 lookup 100`)
		s.awaitPaths("node1", "node2:eth0 up, node2:eth1 up, node3:eth0 up, node3:eth1 up")
		s.assertFinding(assertMeasurements(s), "rp-filter", "ok", "")

		// Without its daemon, the node must examine the same paths, although the main table leads everywhere through eth0.
		s.must(s.Lab.Kill(s.ctx, "node1"))
		assertMeasurements(s)
		s.must(s.Lab.StartDaemon(s.ctx, "node1"))
	})
	tc.runStep("the recommended profile ends the warning", func(s *scenario) {
		s.setRouterRule("")
		s.awaitPaths("node1", "node2:eth0 up, node2:eth1 up, node3:eth0 up, node3:eth1 up")
		apply := func(timing string) {
			file := cluster.WithTiming(cluster.ConfigText(s.Nodes, "", "        announce: none\n"), timing)
			s.retryPicket("node1", "apply", s.writeSharedFile("cluster.yaml", file))
		}
		apply(tolerantTiming)
		s.assertRoundTrips(s.runDoctor("node1"), "warn", `set "timing: cautious"`)
		apply("cautious")
		s.assertRoundTrips(s.runDoctor("node1"), "ok", "allows up to 125 ms")
	})
}

// TestRoutedPingNodes checks that nodes with /32 addresses ping a host behind the router, that the router's ICMP errors do not
// count as replies, and that the loss of the host moves a group but never causes fencing.
func TestRoutedPingNodes(t *testing.T) {
	const target = "192.168.60.250" // the lab's client
	tc := newUnformedCluster(t, netlab.Options{Routed: true, HostPrefix: true})
	awaitReachable := func(s *scenario, n int, nodes ...string) {
		s.Helper()
		s.awaitStatus("the nodes report the ping node", func(st cluster.Status) bool { return allReachPingTargets(st, nodes, n) })
	}
	tc.runStep("all nodes reach the host", func(s *scenario) {
		s.formWithDetectedLinks("eth0=192.168.61.11", "eth1=10.10.11.11")
		s.awaitAllPathsUp("eth0", "eth1")
		// With a shorter prefix, the active node would look for the host on its own segment.
		file := strings.Replace(clusterFile(s.Nodes, "", "        announce: none\n"), cluster.VIP+"/24", cluster.VIP+"/32", 1)
		s.applyConfig(file + "connectivity: {ping: [" + target + "], interface: eth0}\n")
		awaitReachable(s, 1, s.Nodes...)
	})
	tc.runStep("the active node loses the host", func(s *scenario) {
		owner := s.awaitHealthy().Group(cluster.WebGroup).Owner
		addr := netlab.Options{Routed: true}.Addr(s.NodeIndex(owner), netlab.LinkPublic)
		s.setRouterRule("ip saddr " + addr.String() + " ip daddr " + target + " reject with icmp type host-unreachable")
		awaitReachable(s, 0, owner)
		s.awaitAllRunning(owner)
		if events := s.eventLog(); !strings.Contains(events, "[REACHES_LESS]") {
			s.Errorf("the group did not move because of the ping node:\n%s", events)
		}
		s.assertFinding(s.runDoctor(owner), "ping", "warn", target)
		s.awaitAllPathsUp("eth0", "eth1")
		s.setRouterRule("")
		awaitReachable(s, 1, s.Nodes...)
	})
	tc.runStep("all nodes lose the host", func(s *scenario) {
		s.before = s.awaitHealthy()
		s.setRouterRule("ip daddr " + target + " drop")
		awaitReachable(s, 0, s.Nodes...)
		s.assertNotMoved(s.assertStatusHolds("the group keeps running", watchPeriod, isWebRunning))
		s.assertNoFencing()
	})
}
