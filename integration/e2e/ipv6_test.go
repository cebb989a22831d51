//go:build integration

package e2e

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// vip6 is the virtual IP of the IPv6 scenarios.
const vip6 = "fd00:60::200"

// clusterFileWithResources returns the lab's cluster configuration with its only resource replaced by list.
func clusterFileWithResources(list ...string) string {
	file := clusterFile([]string{"node1", "node2", "node3"}, "", "")
	i := strings.Index(file, "      - ip:")
	return file[:i] + strings.Join(list, "")
}

func ipResource(ip string) string { return "      - {ip: \"" + ip + "\", interface: eth0}\n" }

// TestIPv6 checks a cluster that uses only IPv6, for joining, Raft, heartbeats and the virtual IP.
func TestIPv6(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.Address = netlab.Addr6
		o.VIPs = []netip.Addr{netip.MustParseAddr(vip6)}
		o.File = clusterFileWithResources(ipResource(vip6 + "/64"))
	})
	tc.runScenario("seen", func(s *scenario) {
		// Check the sockets on picket's port, 6940 (0x1B1C), to confirm that it does not use IPv4.
		sockets := func(family string) int {
			return strings.Count(s.runOn(s.owner, "cat", "/proc/net/tcp"+family, "/proc/net/udp"+family), ":1B1C ")
		}
		if four, six := sockets(""), sockets("6"); four != 0 || six < 4 {
			s.Errorf("%d IPv4 and %d IPv6 sockets on picket's port", four, six)
		}
		if out := s.runPicket(s.owner, "status", "--json"); !strings.Contains(out, "ip:"+vip6) {
			s.Errorf("status does not name the address:\n%s", out)
		}
		if why := s.runPicket(s.owner, "why", cluster.WebGroup); !strings.Contains(why, s.owner) {
			s.Errorf("why: %s", why)
		}
	})
	runFailoverScenarios(tc)
	tc.runSlowScenario("duplicate-link-address", func(s *scenario) {
		// Another machine has the address of a link. The kernel rejects the address, the daemon reports that,
		// and the other link keeps working.
		idle := s.otherMembers()[0]
		linkAddr := netlab.Addr6(s.NodeIndex(idle), netlab.LinkPublic).String()
		s.runOn(idle, "ip", "addr", "del", linkAddr+"/64", "dev", "eth0")
		s.runOn(netlab.Client, "ip", "addr", "add", linkAddr+"/64", "dev", "eth0", "nodad")
		s.runOn(idle, "ip", "addr", "add", linkAddr+"/64", "dev", "eth0")
		s.awaitStatus("it is told", func(cluster.Status) bool {
			return strings.Contains(s.eventLog(), "eth0 of "+idle+" cannot use "+linkAddr+": another machine has it too")
		})
		s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
		s.assertNoFencing()
		s.runOn(netlab.Client, "ip", "addr", "del", linkAddr+"/64", "dev", "eth0")
		s.runOn(idle, "ip", "addr", "del", linkAddr+"/64", "dev", "eth0")
		s.runOn(idle, "ip", "addr", "add", linkAddr+"/64", "dev", "eth0", "nodad")
		for _, n := range s.Nodes { // Otherwise the nodes would send to the other machine for another half minute.
			s.runOn(n, "ip", "-6", "neigh", "flush", "dev", "eth0")
		}
	})
	tc.runSlowScenario("address-in-use", func(s *scenario) {
		// Another machine gets the virtual IP while the group is stopped. Every node must then refuse to start
		// it and identify that machine. First wait until all links are up, because a node that receives no
		// heartbeats would not be tried.
		for _, n := range s.Nodes {
			s.poll(func() string {
				if out, _ := s.PicketQuiet(s.ctx, n, "status", "--json"); !strings.Contains(out.Stdout, `"up"`) || strings.Contains(out.Stdout, `"dead"`) {
					return n + " hears the others on every link"
				}
				return ""
			})
		}
		s.runPicket(s.owner, "group", "stop", cluster.WebGroup)
		s.awaitStatus("it is stopped", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "stopped" })
		s.runOn(netlab.Client, "ip", "addr", "add", vip6+"/64", "dev", "eth0", "nodad")
		// Even with nodad, the address is tentative and answers no probe until a kernel worker has processed
		// it.
		s.runOn(netlab.Client, "sh", "-c", "while ip -6 addr show dev eth0 tentative | grep -q "+vip6+"; do sleep 0.05; done")
		s.runPicket(s.owner, "group", "start", cluster.WebGroup)
		// Wait for every node to fail. A failure that arrived after the cleanup would remain until the next
		// cleanup.
		s.awaitStatus("the start is refused everywhere", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "failed" })
		if events := s.eventLog(); strings.Count(events, vip6+" is already in use by 02:00:00:00:60:fa on eth0 [START_FAILED_HERE]") != 3 {
			s.Errorf("not every node says who has the address:\n%s", events)
		}
		s.runOn(netlab.Client, "ip", "addr", "del", vip6+"/64", "dev", "eth0")
		s.runPicket(s.owner, "group", "cleanup", cluster.WebGroup)
		s.awaitStatus("it runs again", isWebRunning)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}

// runFailoverScenarios runs a switchover and a failover after a crash.
func runFailoverScenarios(tc *testCluster) {
	moved := func(s *scenario) func(cluster.Status) bool {
		return func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner }
	}
	tc.runScenario("move", func(s *scenario) {
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", s.otherMembers()[0])
		s.awaitStatus("it moved", moved(s))
		s.assertNoFencing()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.runScenario("owner-dies", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitStatus("another has it", moved(s))
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}
