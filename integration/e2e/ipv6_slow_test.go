//go:build integration && slow

package e2e

import (
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestMixedAddressFamilies checks a cluster that uses IPv4 on eth0 and IPv6 on eth1, with a virtual IP of each
// family in one group.
func TestMixedAddressFamilies(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.Address = func(i int, link string) netip.Addr {
			if link == netlab.LinkHeartbeat {
				return netlab.Addr6(i, link)
			}
			return netlab.Addr(i, link)
		}
		o.VIPs = []netip.Addr{netip.MustParseAddr(vip6), netip.MustParseAddr(cluster.VIP)}
		o.File = clusterFileWithResources(ipResource(cluster.VIP+"/24"), ipResource(vip6+"/64"))
	})
	for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		tc.runScenario("only-the-other-cable-"+link, func(s *scenario) {
			// Either link alone must sustain the cluster, without fencing.
			idle := s.otherMembers()[0]
			s.cutLinks(idle, netlab.Both, link)
			s.awaitStatus("the dead link is shown", func(st cluster.Status) bool { _, ok := st.FindLinkFault(); return ok })
			s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
			s.assertNoFencing()
			s.assertNoOutage()
		})
	}
	runFailoverScenarios(tc)
}
