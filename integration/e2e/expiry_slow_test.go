//go:build integration && slow

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestClientIsWonBackFromFormerOwner checks that the owner corrects a client's neighbor cache when a former owner returns. Nothing else
// would correct it, because the client does not use that address, its refresh is rare, and only the heartbeat link is repaired.
func TestClientIsWonBackFromFormerOwner(t *testing.T) {
	const quiet = "192.168.60.222"
	newCluster(t, func(o *cluster.Options) {
		o.File = expiryClusterFile(ipResource(cluster.VIP+"/24") + "      - {ip: " + quiet + "/24, interface: eth0, refresh: 1h}\n")
	}).runScenario("returns", func(s *scenario) {
		macOf := func(node string) string { return netlab.MAC(s.NodeIndex(node), netlab.LinkPublic) }
		s.isolate(s.owner, netlab.Both)
		next := s.awaitStatus("another node has the group", func(st cluster.Status) bool {
			return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner
		}).Group(cluster.WebGroup).Owner
		s.assertRunsOnFor(next, 2*time.Second) // The announcements of the start end meanwhile.
		s.runOnClient("ip", "neighbor", "replace", quiet, "dev", "eth0", "lladdr", macOf(s.owner), "nud", "stale")

		// Without TCP, the former owner cannot report its stop before its first heartbeat arrives.
		s.runOn(s.owner, "nft", "table inet late { chain in { type filter hook input priority 0; meta l4proto tcp drop; }; }")
		s.must(s.Lab.Heal(s.ctx, s.owner, netlab.LinkHeartbeat))
		s.awaitStatus("the client has the owner's MAC address", func(cluster.Status) bool {
			return strings.Contains(s.runOnClient("ip", "neighbor", "show", quiet), macOf(next))
		})
		s.runOn(s.owner, "nft", "delete table inet late")
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.awaitHealthy()
		s.assertNoFencing()
	})
}
