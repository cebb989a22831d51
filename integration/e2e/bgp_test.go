//go:build integration && slow

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/harness/bgptest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// patientBGP lists the only changes to the published timers. A BFD timeout of 3 s survives a busy machine. BIRD's hold time
// exceeds every timeout of the tests, so that the hold timer cannot hide a BFD configuration that does not work.
var patientBGP = []string{"multiplier 3", "multiplier 30", "hold time 9", "hold time 240"}

// bgpCluster is a cluster whose nodes are in different subnets and have BGP sessions with the lab's router.
type bgpCluster struct {
	*testCluster
	// startRouting starts the routing daemons that are not running, and waits for their sessions.
	startRouting func(context.Context, *cluster.Cluster) error
}

// bgpClusterFile returns examples/bgp/cluster.yaml with the lab's fence devices and timing.
func bgpClusterFile(t *testing.T) string {
	t.Helper()
	example, err := os.ReadFile(bgptest.Examples + "cluster.yaml")
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(clusterFile([]string{"node1", "node2", "node3"}, "", ""), "groups:\n")
	_, groups, _ := strings.Cut(string(example), "groups:\n")
	return head + "groups:\n" + groups
}

// newBGPCluster applies file to a cluster that runs d. edits holds pairs of old and new text for the daemons' files.
func newBGPCluster(t *testing.T, d bgptest.Daemon, file string, edits ...string) bgpCluster {
	t.Helper()
	requirePrograms(t, d.Programs...)
	if len(d.Lab.Own) > 0 && os.Getuid() != 0 {
		t.Skip("needs root, because the routing daemon runs as a user of its own")
	}
	edits = slices.Concat(patientBGP, edits)
	start := func(ctx context.Context, c *cluster.Cluster) error { return d.Start(ctx, c, edits...) }
	return bgpCluster{startRouting: start, testCluster: newCluster(t, func(o *cluster.Options) {
		o.Lab.Routed, o.Lab.Own, o.VIPs, o.File = true, d.Lab.Own, bgptest.VIPs, file
		o.BeforeApply = start
	})}
}

// run is like runScenario, but also restarts the routing daemons that body has ended, and checks the routes before and after.
func (bc bgpCluster) run(name string, body func(*scenario)) {
	bc.runScenario(name, func(s *scenario) {
		s.awaitRoutesVia(s.owner)
		body(s)
		s.healFaults()
		s.must(bc.startRouting(s.ctx, s.Cluster))
		s.retryPicket(s.owner, "group", "cleanup", cluster.WebGroup)
		s.awaitRoutesVia(s.awaitHealthy().Group(cluster.WebGroup).Owner)
	})
}

// awaitRoutesVia waits until the router has the IPv4 and the IPv6 host route via exactly the given nodes. If that is one
// node, it also waits until the client reaches both addresses.
func (s *scenario) awaitRoutesVia(nodes ...string) {
	s.Helper()
	slices.Sort(nodes)
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", bgptest.CheckRoutes(s.ctx, s.Cluster, nodes...) }))
	if len(nodes) == 1 {
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	}
}

// awaitRoutedFailover waits until the group and its routes have left the scenario's first owner.
func (s *scenario) awaitRoutedFailover() {
	s.Helper()
	st, err := s.AwaitWebGroupRunning(s.ctx, settleTimeout, func(n string) bool { return n != s.owner })
	s.must(err)
	s.awaitRoutesVia(st.Group(cluster.WebGroup).Owner)
}

func TestBGPWithBIRD(t *testing.T) { testBGP(t, bgptest.BIRD) }

// testBGP checks that the router's routes follow the group.
func testBGP(t *testing.T, d bgptest.Daemon) {
	bc := newBGPCluster(t, d, bgpClusterFile(t))
	bc.run("switchover", func(s *scenario) {
		for _, to := range s.otherMembers() {
			s.runPicket(to, "group", "move", cluster.WebGroup, "--to", to)
			s.awaitRoutesVia(to)
		}
		s.assertNoFencing()
	})
	bc.run("an address for ARP is refused", (*scenario).assertARPRefused)
	bc.run("power loss", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.isolate(s.owner, netlab.Both) // Otherwise the node would reset the router's connections when it boots.
		s.awaitRoutedFailover()
		s.assertFencedOnce(s.owner)
	})
	bc.run("quorum loss", func(s *scenario) {
		// No node can fence another, and the sessions survive, so only picket can cause the withdrawal.
		s.setRouterRule("ip protocol { tcp, udp } drop")
		defer s.setRouterRule("")
		s.awaitRoutesVia()
		s.must(bgptest.CheckSessions(s.ctx, s.Cluster))
		s.assertNoPowerCommands("")
	})
}

// assertARPRefused checks that picket apply refuses a virtual IP for ARP on nodes in different subnets with one message,
// and changes nothing.
func (s *scenario) assertARPRefused() {
	running := s.runPicket(s.owner, "config", "show")
	file := bgpClusterFile(s.T)
	s.writeEtc(s.owner, "arp.yaml", file+ipResource("192.168.61.200/24")+ipResource("192.168.61.201/24"))
	message := s.runPicketRefused(s.owner, "apply", "/etc/picket/arp.yaml")
	s.Log(message)
	for _, want := range []string{
		fmt.Sprintf("arp.yaml:%d:", strings.Count(file, "\n")+1),
		"cannot be announced with ARP",
		"192.168.61.0/24 on node1; 192.168.62.0/24 on node2; 192.168.63.0/24 on node3",
		"'interface: lo' and 'announce: bgp'", "'announce: none'", "docs/how-to/load-balancer.md",
	} {
		if n := strings.Count(strings.Join(strings.Fields(message), " "), want); n != 1 {
			s.Errorf("the message contains %q %d times, want once", want, n)
		}
	}
	if now := s.runPicket(s.owner, "config", "show"); now != running {
		s.Errorf("the configuration has changed from\n%s\nto\n%s", running, now)
	}
	s.assertNotMoved(s.awaitHealthy())
	s.assertNoOutage()
}
