//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"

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

// TestUpgradeToRoutedPaths upgrades two nodes whose first links share a subnet and whose second links are routed. Until the
// upgrade is finalized, neither version may report a link fault, and a machine behind the router must be refused.
func TestUpgradeToRoutedPaths(t *testing.T) {
	// Earlier releases do not check the subnets of a joining machine, and later ones route.
	forReleasesWithFormats(t, 8, 8, func(t *testing.T, old release) {
		tc := newUnformedCluster(t, netlab.Options{Picket: old.program, Routed: true, SharedSubnet: []string{"node1", "node2"}})
		const first = "192.168.60.11"
		tc.runStep("upgrade", func(s *scenario) {
			s.runOn(netlab.Router, "ip", "address", "add", "10.10.12.1/24", "dev", "eth1")
			s.runOn("node2", "sh", "-c", "ip -4 address flush eth1 && ip address add 10.10.12.12/24 dev eth1 && ip route replace 10.10.0.0/16 via 10.10.12.1")
			s.initFirstNode("eth0="+first, "eth1=10.10.10.11")
			s.runPicket("node2", "join", first, "--token", s.createToken(), "--name", "node2", "--link", "eth0=192.168.60.12", "--link", "eth1=10.10.12.12", "--no-start")
			s.must(s.Lab.StartDaemon(s.ctx, "node2"))
			online := func(st cluster.Status) bool {
				_, faulty := st.FindLinkFault()
				return !faulty && st.NodeNamed("node2").State == "online" && len(st.NodeNamed(st.Node).Links) == 1
			}
			s.awaitStatus("node2 is online", online)
			s.installProgram(suite.binary, "picket")
			token := s.createToken()
			for _, n := range []string{"node2", "node1"} {
				s.assertJoinRefused("node3", first, token, "picket upgrade finalize")
				s.runPicket(n, "reload")
				s.awaitStatus("the nodes are back", online)
				s.assertStatusHolds("only the shared subnet is used", watchPeriod/3, online)
			}
			s.assertJoinRefused("node3", first, token, "picket upgrade finalize")
			if strings.Contains(s.Logs(10000), "HEARTBEAT_DROPPED") {
				s.Error("a node has dropped heartbeats")
			}
			s.retryPicket("node1", "upgrade", "finalize")
			s.joinAndStart("node3", first+",10.10.10.11", token)
			s.awaitAllPathsUp("eth0", "eth1")
		})
	})
}
