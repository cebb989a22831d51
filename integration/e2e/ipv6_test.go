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

// resources replaces the one resource of the lab's cluster file.
func resources(list ...string) string {
	file := clusterFile([]string{"node1", "node2", "node3"}, "", "")
	i := strings.Index(file, "      - ip:")
	return file[:i] + strings.Join(list, "")
}

func resource(ip string) string { return "      - {ip: \"" + ip + "\", interface: eth0}\n" }

// TestIPv6 forms a cluster that speaks nothing but IPv6 between its nodes and to its clients: join,
// raft, heartbeats and the service address.
func TestIPv6(t *testing.T) {
	w := form(t, func(o *cluster.Options) {
		o.Address = netlab.Addr6
		o.VIPs = []netip.Addr{netip.MustParseAddr(vip6)}
		o.File = resources(resource(vip6 + "/64"))
	})
	w.story("seen", func(s *story) {
		// No packet of picket is IPv4: its sockets on port 6940 (1B1C) say so.
		sockets := func(family string) int {
			return strings.Count(s.run(s.owner, "cat", "/proc/net/tcp"+family, "/proc/net/udp"+family), ":1B1C ")
		}
		if four, six := sockets(""), sockets("6"); four != 0 || six < 4 {
			s.Errorf("%d IPv4 and %d IPv6 sockets on picket's port", four, six)
		}
		if out := s.picket(s.owner, "status", "--json"); !strings.Contains(out, "ip:"+vip6) {
			s.Errorf("status does not name the address:\n%s", out)
		}
		if why := s.picket(s.owner, "why", cluster.Web); !strings.Contains(why, s.owner) {
			s.Errorf("why: %s", why)
		}
	})
	takeovers(w)
	w.story("duplicate-link-address", func(s *story) {
		// Another machine has the address of a link: the kernel refuses it, the daemon says so, the other
		// link carries on.
		two := s.others()[0]
		own := netlab.Addr6(s.Index(two), netlab.LinkPublic).String()
		s.run(two, "ip", "addr", "del", own+"/64", "dev", "eth0")
		s.run(netlab.Client, "ip", "addr", "add", own+"/64", "dev", "eth0", "nodad")
		s.run(two, "ip", "addr", "add", own+"/64", "dev", "eth0")
		s.await("it is told", func(cluster.Status) bool {
			return strings.Contains(s.told(), "eth0 of "+two+" cannot use "+own+": another machine has it too")
		})
		s.unmoved(s.stays("the service runs on", quietly, running))
		s.noFence()
		s.run(netlab.Client, "ip", "addr", "del", own+"/64", "dev", "eth0")
		s.run(two, "ip", "addr", "del", own+"/64", "dev", "eth0")
		s.run(two, "ip", "addr", "add", own+"/64", "dev", "eth0", "nodad")
		for _, n := range s.Nodes { // they would send to the other machine for half a minute more
			s.run(n, "ip", "-6", "neigh", "flush", "dev", "eth0")
		}
	})
	w.story("address-in-use", func(s *story) {
		// Somebody gives another machine the service address while nobody runs it: the start is refused
		// by name, on every node, until that ends. A node that hears nobody would not be tried.
		for _, n := range s.Nodes {
			s.until(func() string {
				if out, _ := s.Ask(s.ctx, n, "status", "--json"); !strings.Contains(out.Stdout, `"up"`) || strings.Contains(out.Stdout, `"dead"`) {
					return n + " hears the others on every link"
				}
				return ""
			})
		}
		s.picket(s.owner, "group", "stop", cluster.Web)
		s.await("it is stopped", func(st cluster.Status) bool { return st.Group(cluster.Web).State == "stopped" })
		s.run(netlab.Client, "ip", "addr", "add", vip6+"/64", "dev", "eth0", "nodad")
		// Even so it is tentative, and answers no probe, until a worker of the kernel has come to it.
		s.run(netlab.Client, "sh", "-c", "while ip -6 addr show dev eth0 tentative | grep -q "+vip6+"; do sleep 0.05; done")
		s.picket(s.owner, "group", "start", cluster.Web)
		// On every node: a failure that comes after the cleanup would stand until the next one.
		s.await("the start is refused everywhere", func(st cluster.Status) bool { return st.Group(cluster.Web).State == "failed" })
		if told := s.told(); strings.Count(told, vip6+" is already in use by 02:00:00:00:60:fa on eth0 [START_FAILED_HERE]") != 3 {
			s.Errorf("not every node says who has the address:\n%s", told)
		}
		s.run(netlab.Client, "ip", "addr", "del", vip6+"/64", "dev", "eth0")
		s.picket(s.owner, "group", "cleanup", cluster.Web)
		s.await("it runs again", running)
		s.must(s.Answers(s.ctx, act))
	})
}

// run runs a program on a node or on the client; it has to succeed.
func (s *story) run(node string, argv ...string) string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, node, argv...)
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("%v on %s: exit code %d: %s", argv, node, out.Code, out.Stderr)
	}
	return out.Stdout
}

// takeovers moves the group on purpose and by a crash.
func takeovers(w *world) {
	moved := func(s *story) func(cluster.Status) bool {
		return func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != s.owner }
	}
	w.story("move", func(s *story) {
		s.picket(s.owner, "group", "move", cluster.Web, "--to", s.others()[0])
		s.await("it moved", moved(s))
		s.noFence()
		s.must(s.Answers(s.ctx, act))
	})
	w.story("owner-dies", func(s *story) {
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.await("another has it", moved(s))
		s.fencedOnce(s.owner)
		s.must(s.Answers(s.ctx, act))
	})
}
