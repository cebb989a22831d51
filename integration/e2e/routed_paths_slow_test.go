//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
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
