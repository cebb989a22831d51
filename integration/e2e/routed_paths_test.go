//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
)

// newUnformedCluster starts a lab with the given options, whose machines have not run picket yet.
func newUnformedCluster(t *testing.T, o netlab.Options) *testCluster {
	t.Helper()
	t.Parallel()
	stall.LogStallsOnFailure(t)
	o.Dir, o.EchoEvery = filepath.Join(t.TempDir(), "lab"), echoInterval
	if o.Picket == "" {
		o.Picket = suite.binary
	}
	c, err := cluster.StartUnformed(t.Context(), cluster.Options{Lab: o})
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		t.Fatalf("start the lab: %v", err)
	}
	t.Cleanup(func() {
		if err := c.Lab.Close(); err != nil {
			t.Errorf("close the lab: %v", err)
		}
	})
	return &testCluster{Cluster: c, t: t}
}

// initFirstNode creates a cluster on node1 with links such as "eth0=192.168.61.11".
func (s *scenario) initFirstNode(links ...string) {
	s.Helper()
	args := []string{"init", "--name", "node1", "--cluster", "demo", "--no-start"}
	for _, l := range links {
		args = append(args, "--link", l)
	}
	s.runPicket("node1", args...)
	s.must(s.Lab.StartDaemon(s.ctx, "node1"))
}

func (s *scenario) createToken() string {
	s.Helper()
	// Older releases print instructions around the token.
	return regexp.MustCompile(`picket1\.\S+`).FindString(s.retryPicket("node1", "token", "create"))
}

// tryJoin runs picket join on a node, which must select its links itself.
func (s *scenario) tryJoin(node, addrs, token string) netlab.Output {
	s.Helper()
	argv := []string{"picket", "join", addrs, "--token-file", "-", "--name", node, "--no-start"}
	if node == s.Witness {
		argv = append(argv, "--role", "witness")
	}
	out, err := s.Lab.RunInput(s.ctx, []byte(token), node, argv...)
	s.must(err)
	return out
}

func (s *scenario) joinAndStart(node, addrs, token string) {
	s.Helper()
	if out := s.tryJoin(node, addrs, token); out.Code != 0 {
		s.Fatalf("the join of %s ended with %d: %s%s", node, out.Code, out.Stdout, out.Stderr)
	}
	s.must(s.Lab.StartDaemon(s.ctx, node))
}

// assertJoinRefused checks that a join is refused with a message that contains want.
func (s *scenario) assertJoinRefused(node, addrs, token, want string) {
	s.Helper()
	out := s.tryJoin(node, addrs, token)
	if text := strings.Join(strings.Fields(out.Stderr), " "); out.Code == 0 || !strings.Contains(text, want) {
		s.Fatalf("the join of %s ended with %d, want a refusal with %q: %s%s", node, out.Code, want, out.Stdout, out.Stderr)
	}
	s.Log(out.Stderr)
}

// formWithDetectedLinks forms a cluster in which only node1 is given its links.
func (s *scenario) formWithDetectedLinks(links ...string) {
	s.Helper()
	s.initFirstNode(links...)
	var addrs []string
	for _, l := range links {
		_, addr, _ := strings.Cut(l, "=")
		addrs = append(addrs, addr)
	}
	for _, n := range s.Nodes[1:] {
		s.joinAndStart(n, strings.Join(addrs, ","), s.createToken())
	}
}

// awaitPaths waits until all nodes vote and node reports exactly the given paths, as in "node2:eth0 up, node2:eth1 dead".
func (s *scenario) awaitPaths(node, want string) (st cluster.Status) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (missing string, err error) {
		if st, err = s.StatusFromNode(s.ctx, node); err != nil {
			return err.Error(), nil
		}
		var paths []string
		for _, l := range st.NodeNamed(node).Links {
			paths = append(paths, fmt.Sprintf("%s:%s %s", l.Peer, l.Interface, l.State))
		}
		if got := strings.Join(paths, ", "); got != want || st.Quorum.Voters != len(s.Nodes) || st.Quorum.Reachable != len(s.Nodes) {
			missing = fmt.Sprintf("%s has the paths %q and not %q: %s", node, got, want, st.Summary())
		}
		return missing, nil
	}))
	return st
}

// awaitAllPathsUp waits until every node has a working path to every other node on each of the interfaces, and no others.
func (s *scenario) awaitAllPathsUp(interfaces ...string) {
	s.Helper()
	for _, n := range s.Nodes {
		var want []string
		for _, peer := range slices.DeleteFunc(slices.Clone(s.Nodes), func(p string) bool { return p == n }) {
			for _, nic := range interfaces {
				want = append(want, peer+":"+nic+" up")
			}
		}
		s.awaitPaths(n, strings.Join(want, ", "))
	}
	s.awaitNoLinkFault()
}

func (s *scenario) awaitNoLinkFault() {
	s.Helper()
	s.awaitStatus("no link is faulty", func(st cluster.Status) bool { _, faulty := st.FindLinkFault(); return !faulty })
}

// TestRoutedPaths checks that three nodes in three subnets, with two links each, find their links and paths, and that each
// fault is attributed to the right path.
func TestRoutedPaths(t *testing.T) {
	tc := newUnformedCluster(t, netlab.Options{Routed: true})
	tc.runStep("form", func(s *scenario) {
		s.formWithDetectedLinks("eth0=192.168.61.11", "eth1=10.10.11.11")
		s.awaitAllPathsUp("eth0", "eth1")
		s.applyConfig(clusterFile(s.Nodes, "", "        announce: none\n"))
		s.awaitHealthy()
	})
	tc.runStep("one link is cut", func(s *scenario) {
		s.before = s.awaitHealthy()
		s.cutLinks("node3", netlab.Both, netlab.LinkHeartbeat)
		const paths = "node2:eth0 up, node2:eth1 up, node3:eth0 up, node3:eth1 dead"
		s.awaitPaths("node1", paths)
		s.awaitLinkCondition("LINK_DEAD", "NIC_DEAF")
		s.assertNoElection(s.awaitPaths("node3", "node1:eth0 up, node1:eth1 dead, node2:eth0 up, node2:eth1 dead"))
		s.replaceByReload("node1")
		s.awaitPaths("node1", paths)
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.awaitAllPathsUp("eth0", "eth1")
	})
	tc.runStep("a route is removed", func(s *scenario) {
		s.runOn("node2", "ip", "route", "del", "10.10.0.0/16") // The default route on eth0 would still reach these addresses.
		s.awaitPaths("node1", "node2:eth0 up, node2:eth1 dead, node3:eth0 up, node3:eth1 up")
		s.awaitStatus("the route is named", func(st cluster.Status) bool { return hasCondition(st, "LINK_NO_PEER_ROUTE") })
	})
	tc.runStep("a second default route and rp_filter", func(s *scenario) {
		s.runOn("node2", "sh", "-c", "echo 2 >/proc/sys/net/ipv4/conf/eth1/rp_filter && ip route add default via 10.10.12.1 dev eth1 metric 200")
		s.awaitAllPathsUp("eth0", "eth1")
		s.runOn("node2", "sh", "-c", "echo 1 | tee /proc/sys/net/ipv4/conf/all/rp_filter >/proc/sys/net/ipv4/conf/eth1/rp_filter")
		s.awaitPaths("node2", "node1:eth0 up, node1:eth1 dead, node3:eth0 up, node3:eth1 dead")
		s.runOn("node2", "sh", "-c", "ip route add default via 10.10.12.1 dev eth1 table 100 && ip rule add from 10.10.12.12 lookup 100")
		s.awaitAllPathsUp("eth0", "eth1")
		s.assertNoFencing()
	})
	tc.runStep("a dead daemon is recognized", func(s *scenario) {
		s.must(s.Lab.Kill(s.ctx, s.awaitHealthy().Group(cluster.WebGroup).Owner))
		s.awaitFenceFor("LOST_DAEMON")
	})
	tc.runStep("a firewall's resets are not a sign of life", func(s *scenario) {
		s.healFaults()
		owner := s.awaitHealthy().Group(cluster.WebGroup).Owner
		s.fencesBefore = len(s.fenceHistory())
		i := s.NodeIndex(owner) + 1
		addrs := fmt.Sprintf("{ 192.168.6%d.1%[1]d, 10.10.1%[1]d.1%[1]d }", i)
		// Unlike a real power failure, the lab's ends the processes first, so the kernel closes their connections. The peers
		// must see neither those closes nor one from the 5 s before.
		dropCloses := "ip saddr " + addrs + " tcp flags & fin == fin drop"
		s.setRouterRule(dropCloses)
		s.assertStatusHolds("the group keeps running", 6*time.Second, isWebRunning)
		s.setRouterRule(dropCloses + "; ip daddr " + addrs + " tcp flags syn reject with tcp reset")
		s.must(s.Lab.SetPower(s.ctx, owner, false))
		s.awaitFenceFor("LOST_SILENT")
	})
}

// awaitFenceFor waits for a new fence, and checks the code of its cause.
func (s *scenario) awaitFenceFor(code string) {
	s.Helper()
	s.pollUntil("a node is fenced", func() bool {
		list, err := s.Fences(s.ctx)
		return err == nil && len(list) > s.fencesBefore
	})
	if f := s.newFences()[0]; f.Code != code {
		s.Errorf("got the fence %+v, want one for %s", f, code)
	}
}

// setRouterRule replaces the nftables rule for the packets that the router forwards. An empty rule only removes the previous one.
func (s *scenario) setRouterRule(rule string) {
	s.Helper()
	s.runOn(netlab.Router, "nft", fmt.Sprintf("add table ip test; delete table ip test; table ip test { chain c { type filter hook forward priority 0; %s\n}\n}", rule))
}

// TestRoutedJoinNamesTheObstacle checks that a machine whose heartbeats would not arrive is refused with the cause, and can
// use the same token afterward. The nodes have /32 addresses.
func TestRoutedJoinNamesTheObstacle(t *testing.T) {
	tc := newUnformedCluster(t, netlab.Options{Routed: true, HostPrefix: true})
	tc.runStep("join", func(s *scenario) {
		const first = "192.168.61.11"
		s.initFirstNode("eth0=" + first)
		token := s.createToken()
		s.setRouterRule("ip daddr " + first + " udp dport 6940 reject")
		s.assertJoinRefused("node2", first, token, "from 192.168.62.12 do not arrive at "+first)
		s.setRouterRule("")
		s.joinAndStart("node2", first, token)
		s.awaitStatus("node2 is online", func(st cluster.Status) bool { return st.NodeNamed("node2").State == "online" })

		token = s.createToken()
		s.runOn("node2", "sh", "-c", "ip route add "+first+" via 192.168.62.1 dev eth0 onlink && ip route del default")
		s.assertJoinRefused("node3", first, token, "node2 has no route to 192.168.63.13")
		s.runOn("node2", "ip", "route", "replace", "192.168.63.13", "via", "192.168.62.1", "dev", "eth0", "onlink")
		s.runOn(netlab.Router, "nft", `table ip nat {
			chain out { type nat hook postrouting priority 100; ip saddr 192.168.63.13 masquerade; }
			chain in { type filter hook forward priority 0; ip daddr 192.168.63.13 ct state new drop; }
		}`)
		s.assertJoinRefused("node3", first, token, "NAT")
		s.runOn(netlab.Router, "nft", "delete table ip nat")
		s.joinAndStart("node3", first, token)
		s.awaitAllPathsUp("eth0")
	})
}

// TestRoutedIPv6HostPrefix forms a cluster of nodes that have /128 addresses.
func TestRoutedIPv6HostPrefix(t *testing.T) {
	newUnformedCluster(t, netlab.Options{Routed: true, HostPrefix: true}).runStep("form", func(s *scenario) {
		s.formWithDetectedLinks("eth0=fd00:61::11", "eth1=fd00:11::11")
		s.awaitAllPathsUp("eth0", "eth1")
	})
}

// TestRoutedWitness forms a cluster of two nodes that share their subnets and a witness with one link behind a router.
func TestRoutedWitness(t *testing.T) {
	o := netlab.Options{Routed: true, SharedSubnet: []string{"node1", "node2"}, Witness: "node3", SingleNIC: []string{"node3"}}
	newUnformedCluster(t, o).runStep("form", func(s *scenario) {
		s.formWithDetectedLinks("eth0=192.168.60.11", "eth1=10.10.10.11")
		s.awaitPaths("node1", "node2:eth0 up, node2:eth1 up, node3:eth0 up")
		s.awaitPaths("node3", "node1:eth0 up, node2:eth0 up")
		s.awaitNoLinkFault()
	})
}

// TestRoutedVXLAN forms a cluster with one link in a shared subnet, and a second one through VXLAN tunnels to a router. The
// tunnels have a small MTU, point-to-point addresses and a different name on each node.
func TestRoutedVXLAN(t *testing.T) {
	newUnformedCluster(t, netlab.Options{}).runStep("form", func(s *scenario) {
		const setUp = "ip link add %s mtu 1280 up type vxlan id %d remote %s dstport 4789 && ip address add %s peer %s dev %[1]s"
		s.runOnClient("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
		hub := strings.Fields(s.runOn(netlab.Client, "sh", "-c", "ip -4 -o address show eth0 | tr / ' '"))[3]
		for i, n := range s.Nodes {
			nic, addr := fmt.Sprint("vx", i+1), fmt.Sprintf("172.30.%d.2", i+1)
			s.runOn(netlab.Client, "sh", "-c", fmt.Sprintf(setUp, nic, i+1, s.publicAddr(n), "172.30.0.1", addr))
			s.runOn(n, "sh", "-c", fmt.Sprintf(setUp, nic, i+1, hub, addr, "172.30.0.1")+" && ip route add 172.30.0.0/16 via 172.30.0.1")
		}
		s.formWithDetectedLinks("eth0=192.168.60.11", "vx1=172.30.1.2")
		s.awaitPaths("node2", "node1:eth0 up, node1:vx2 up, node3:eth0 up, node3:vx2 up")
		s.runOnClient("ip", "link", "set", "vx3", "down")
		s.awaitPaths("node2", "node1:eth0 up, node1:vx2 up, node3:eth0 up, node3:vx2 dead")
	})
}

// TestRoutedBootstrap checks that picket bootstrap forms a cluster from three seeds and two other machines, each in its own subnet.
func TestRoutedBootstrap(t *testing.T) {
	tc := newUnformedCluster(t, netlab.Options{Routed: true, HostPrefix: true, Daemon: []string{"sh", "-c", bootScript},
		Nodes: []string{"node1", "node2", "node3", "node4", "node5"}})
	tc.runStep("boot", func(s *scenario) {
		for _, n := range s.Nodes {
			s.writeEtc(n, "bootstrap.secret", labSecret+"\n")
			s.writeEtc(n, "bootstrap.yaml", "cluster: demo\nseeds: [192.168.61.11, 192.168.62.12, 192.168.63.13]\nsecret_file: /etc/picket/bootstrap.secret\n")
			s.must(s.Lab.StartDaemon(s.ctx, n))
		}
		for _, n := range s.Nodes {
			s.awaitBootstrapped(n)
		}
		s.awaitAllPathsUp("eth0")
	})
}
