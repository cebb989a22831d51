//go:build integration

package ip

import (
	"net/netip"
	"sync/atomic"
	"testing"
)

// TestHealthChecksListOnlyAfterChanges checks that health checks read no address list while nothing changes, and that
// they still find a removed address, even if its notification was lost in an overflow.
func TestHealthChecksListOnlyAfterChanges(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		l, p := newLab(t), netip.MustParsePrefix(prefix)
		l.n1.addAddr("eth0", ownAddr, "")
		a := l.n1.newAddress(Options{Prefix: p, DAD: DADOff})
		var lists atomic.Int64
		a.ns.cache.read = func() (map[netip.Addr][]ifAddr, error) { lists.Add(1); return a.ns.listAddrs() }
		l.n1.must(a.Start(t.Context(), 1, false))
		for _, earlierChanges := range []byte{0, 50} {
			lists.Store(0)
			for range 200 {
				l.n1.must(a.Monitor(t.Context()))
			}
			if n := lists.Load(); n > 20 { // The kernel may still be configuring a link-local address.
				t.Errorf("200 health checks of %s read the address list %d times", p, n)
			}
			for i := range earlierChanges {
				l.n1.addAddr("lo", netip.AddrFrom4([4]byte{10, 9, 0, i}).String()+"/32", "")
			}
			l.n1.must(a.remove(a.ownedLinkIndex(), p.Bits()))
			l.n1.must(a.Monitor(t.Context()))
			if found, err := a.ns.findAddrs(0, p.Addr()); len(found) != 1 {
				t.Errorf("the health check did not restore %s after %d other changes: %v", p, earlierChanges, err)
			}
		}
	}
}
