//go:build integration

package e2e

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// vip6 is the service address of the IPv6 stories.
const vip6 = "fd00:60::200"

// clusterFileWithResources replaces the one resource of the lab's cluster file.
func clusterFileWithResources(list ...string) string {
	file := clusterFile([]string{"node1", "node2", "node3"}, "", "")
	i := strings.Index(file, "      - ip:")
	return file[:i] + strings.Join(list, "")
}

func ipResource(ip string) string { return "      - {ip: \"" + ip + "\", interface: eth0}\n" }

// TestIPv6 forms a cluster that speaks nothing but IPv6 between its nodes and to its clients: join,
// raft, heartbeats and the service address.
func TestIPv6(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.Address = netlab.Addr6
		o.VIPs = []netip.Addr{netip.MustParseAddr(vip6)}
		o.File = clusterFileWithResources(ipResource(vip6 + "/64"))
	})
	tc.runScenario("seen", func(s *scenario) {
		// No packet of picket is IPv4: its sockets on port 6940 (1B1C) say so.
		sockets := func(family string) int {
			return strings.Count(s.run(s.owner, "cat", "/proc/net/tcp"+family, "/proc/net/udp"+family), ":1B1C ")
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
	tc.runScenario("duplicate-link-address", func(s *scenario) {
		// Another machine has the address of a link: the kernel refuses it, the daemon says so, the other
		// link carries on.
		idle := s.otherMembers()[0]
		linkAddr := netlab.Addr6(s.NodeIndex(idle), netlab.LinkPublic).String()
		s.run(idle, "ip", "addr", "del", linkAddr+"/64", "dev", "eth0")
		s.run(netlab.Client, "ip", "addr", "add", linkAddr+"/64", "dev", "eth0", "nodad")
		s.run(idle, "ip", "addr", "add", linkAddr+"/64", "dev", "eth0")
		s.awaitStatus("it is told", func(cluster.Status) bool {
			return strings.Contains(s.eventLog(), "eth0 of "+idle+" cannot use "+linkAddr+": another machine has it too")
		})
		s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
		s.assertNoFencing()
		s.run(netlab.Client, "ip", "addr", "del", linkAddr+"/64", "dev", "eth0")
		s.run(idle, "ip", "addr", "del", linkAddr+"/64", "dev", "eth0")
		s.run(idle, "ip", "addr", "add", linkAddr+"/64", "dev", "eth0", "nodad")
		for _, n := range s.Nodes { // they would send to the other machine for half a minute more
			s.run(n, "ip", "-6", "neigh", "flush", "dev", "eth0")
		}
	})
	tc.runScenario("address-in-use", func(s *scenario) {
		// Somebody gives another machine the service address while nobody runs it: the start is refused
		// by name, on every node, until that ends. A node that hears nobody would not be tried.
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
		s.run(netlab.Client, "ip", "addr", "add", vip6+"/64", "dev", "eth0", "nodad")
		// Even so it is tentative, and answers no probe, until a worker of the kernel has come to it.
		s.run(netlab.Client, "sh", "-c", "while ip -6 addr show dev eth0 tentative | grep -q "+vip6+"; do sleep 0.05; done")
		s.runPicket(s.owner, "group", "start", cluster.WebGroup)
		// On every node: a failure that comes after the cleanup would stand until the next one.
		s.awaitStatus("the start is refused everywhere", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "failed" })
		if events := s.eventLog(); strings.Count(events, vip6+" is already in use by 02:00:00:00:60:fa on eth0 [START_FAILED_HERE]") != 3 {
			s.Errorf("not every node says who has the address:\n%s", events)
		}
		s.run(netlab.Client, "ip", "addr", "del", vip6+"/64", "dev", "eth0")
		s.runPicket(s.owner, "group", "cleanup", cluster.WebGroup)
		s.awaitStatus("it runs again", isWebRunning)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}

// run runs a program on a node or on the client; it has to succeed.
func (s *scenario) run(node string, argv ...string) string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, node, argv...)
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("%v on %s: exit code %d: %s", argv, node, out.Code, out.Stderr)
	}
	return out.Stdout
}

// runFailoverScenarios moves the group on purpose and by a crash.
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
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.awaitStatus("another has it", moved(s))
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}
