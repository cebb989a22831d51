//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestRoutedWireGuard forms a cluster whose only links are TUN interfaces of wireguard-go, with /32 addresses and the
// smallest supported MTU. It then recreates one interface, as a restart of the VPN does.
func TestRoutedWireGuard(t *testing.T) {
	requirePrograms(t, "wireguard-go", "wg")
	newUnformedCluster(t, netlab.Options{}).runStep("form", func(s *scenario) {
		var peers []string
		for i, n := range s.Nodes {
			s.runOn(n, "ls", "/dev/net/tun")
			key := strings.TrimSpace(s.runOn(n, "sh", "-c", "umask 077; wg genkey | tee /etc/picket/wg.key | wg pubkey"))
			peers = append(peers, fmt.Sprintf(" peer %s endpoint %s:51820 allowed-ips 172.31.%d.1/32", key, s.publicAddr(n), i+1))
		}
		startTunnel := func(i int) {
			s.retryShell(s.Nodes[i], "wireguard-go wg0 >/run/wg.log 2>&1 || { cat /run/wg.log; exit 1; }")
			s.runOn(s.Nodes[i], "sh", "-ec", fmt.Sprintf(`wg set wg0 listen-port 51820 private-key /etc/picket/wg.key %s
				ip address add 172.31.%d.1/32 dev wg0; ip link set wg0 mtu 1280 up; ip route add 172.31.0.0/16 dev wg0`,
				strings.Join(peers[:i], "")+strings.Join(peers[i+1:], ""), i+1))
		}
		for i := range s.Nodes {
			startTunnel(i)
		}
		s.formWithDetectedLinks("wg0=172.31.1.1")
		s.awaitAllPathsUp("wg0")
		s.runOn("node3", "ip", "link", "del", "wg0")
		startTunnel(2)
		s.awaitAllPathsUp("wg0")
	})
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

// TestRoutedIPv6HostPrefix forms a cluster of nodes that have /128 addresses.
func TestRoutedIPv6HostPrefix(t *testing.T) {
	newUnformedCluster(t, netlab.Options{Routed: true, HostPrefix: true}).runStep("form", func(s *scenario) {
		s.formWithDetectedLinks("eth0=fd00:61::11", "eth1=fd00:11::11")
		s.awaitAllPathsUp("eth0", "eth1")
	})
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
