package addrfilter

import (
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Retire reduces the blocks of addresses that the machine has given up to what they are after their Until. It ignores an address without a
// block. Watch lifts the block if the machine has the address on another interface, or an administrator adds it again.
func (f *Filter) Retire(addrs []netip.Addr) error { return f.table.retire(addrs) }

// ClearRetired has Watch remove the blocks of all retired addresses, after it has deleted the connections that the machine forwards for them.
func (f *Filter) ClearRetired() {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.table.ending = f.table.retiredLocked()
}

// retire stores the zero window, by which the next process recognizes a retired address too.
func (t *table) retire(addrs []netip.Addr) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range addrs {
		if _, blocked := t.until[a.As16()]; !blocked {
			continue
		}
		if err := t.kernel.Update(a.As16(), window{}, ebpf.UpdateLock); err != nil {
			return fmt.Errorf("cannot store a retired address in the eBPF map: %w", err)
		}
		t.until[a.As16()] = 0
		delete(t.ending, a.As16())
		select {
		case t.hasNewRetired <- struct{}{}:
		default:
		}
	}
	return nil
}

func (t *table) retiredLocked() map[key]bool {
	retired := map[key]bool{}
	for k, until := range t.until {
		if until == 0 {
			retired[k] = true
		}
	}
	return retired
}

// tendRetired ends the retirements that are due. It can take long, so it holds no lock while it queries the kernel.
func (t *table) tendRetired() {
	t.mu.Lock()
	retired, hasEnding := t.retiredLocked(), len(t.ending) > 0
	t.mu.Unlock()
	if len(retired) == 0 {
		return
	}
	present, _ := localAddresses() // The next call repeats whatever fails.
	if hasEnding {
		t.deleteForwardedConnections()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var due []netip.Addr
	for k := range t.retiredLocked() {
		if retired[k] && (present[k] || hasEnding && t.ending[k]) {
			due = append(due, netip.AddrFrom16(k))
		}
	}
	if t.clearLocked(due) == nil && hasEnding {
		t.ending = nil
	}
}

func (t *table) deleteForwardedConnections() {
	if _, err := os.Stat("/proc/sys/net/netfilter/nf_conntrack_count"); err != nil {
		return // The kernel tracks no connections, and the request would load the module.
	}
	for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
		_, _ = netlink.ConntrackDeleteFilters(netlink.ConntrackTable, family, forwardedConnections{t})
	}
}

// forwardedConnections selects the connections in which this machine translates to or from a retired address. Their packets would
// come from that address again when its block ends, even if the rule has been removed.
type forwardedConnections struct{ table *table }

func (c forwardedConnections) MatchConntrackFlow(f *netlink.ConntrackFlow) bool {
	return c.standsFor(f.Forward.DstIP, f.Reverse.SrcIP) || c.standsFor(f.Reverse.DstIP, f.Forward.SrcIP)
}

// standsFor reports whether outer is a retired address that replaces the address inner.
func (c forwardedConnections) standsFor(outer, inner net.IP) bool {
	addr, ok := netip.AddrFromSlice(outer)
	if !ok || outer.Equal(inner) {
		return false
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	until, blocked := c.table.until[addr.As16()]
	return blocked && until == 0
}
