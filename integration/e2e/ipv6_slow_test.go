//go:build integration && slow

package e2e

import (
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestMixed forms a cluster whose eth0 is IPv4 and whose eth1 is IPv6, with a service address of each
// kind in one group.
func TestMixed(t *testing.T) {
	w := form(t, func(o *cluster.Options) {
		o.Address = func(i int, link string) netip.Addr {
			if link == netlab.LinkHeartbeat {
				return netlab.Addr6(i, link)
			}
			return netlab.Addr(i, link)
		}
		o.VIPs = []netip.Addr{netip.MustParseAddr(vip6), netip.MustParseAddr(cluster.VIP)}
		o.File = resources(resource(cluster.VIP+"/24"), resource(vip6+"/64"))
	})
	for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		play := w.story
		if link == netlab.LinkPublic {
			play = w.story
		}
		play("only-the-other-cable-"+link, func(s *story) {
			// The two families carry one cluster: with either cable gone the other does, and nobody is fenced.
			two := s.others()[0]
			s.cut(two, netlab.Both, link)
			s.await("the dead link is shown", func(st cluster.Status) bool { _, ok := st.Cable(); return ok })
			s.unmoved(s.stays("the service runs on", quietly, running))
			s.noFence()
			s.noOutage()
		})
	}
	takeovers(w)
}
