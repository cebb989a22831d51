package addrfilter

import (
	"fmt"
	"net/netip"
	"os"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Retire reduces the blocks of addresses that the machine has given up to what they are after their Until. It ignores an address without a
// block. Watch then deletes the connections that the machine forwards for a retired address, and lifts the block if an administrator
// adds the address again.
func (f *Filter) Retire(addrs []netip.Addr) error { return f.table.retire(addrs) }

// ClearRetired removes the blocks of all retired addresses.
func (f *Filter) ClearRetired() error { return f.table.clearRetired(func(key) bool { return true }) }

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
		t.until[a.As16()], t.hasConnections = 0, true
	}
	return nil
}

func (t *table) clearRetired(selected func(key) bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var addrs []netip.Addr
	for k, until := range t.until {
		if until == 0 && selected(k) {
			addrs = append(addrs, netip.AddrFrom16(k))
		}
	}
	return t.clearLocked(addrs)
}

// tendRetired does the slow part of a retirement.
func (t *table) tendRetired() {
	t.mu.Lock()
	retired, hasConnections := map[key]bool{}, t.hasConnections
	for k, until := range t.until {
		if until == 0 {
			retired[k] = true
		}
	}
	t.hasConnections = false
	t.mu.Unlock()
	if len(retired) == 0 {
		return
	}
	if present, err := localAddresses(); err == nil {
		_ = t.clearRetired(func(k key) bool { return retired[k] && present[k] }) // The next call repeats it.
	}
	// Without this file, the kernel tracks no connections, and the request would load the module.
	if _, err := os.Stat("/proc/sys/net/netfilter/nf_conntrack_count"); err == nil && hasConnections {
		for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
			_, _ = netlink.ConntrackDeleteFilters(netlink.ConntrackTable, family, forwardedConnections{t})
		}
	}
}

// forwardedConnections selects the connections to a retired address whose destination this machine has translated. Their replies would
// come from that address again when its block ends.
type forwardedConnections struct{ table *table }

func (c forwardedConnections) MatchConntrackFlow(f *netlink.ConntrackFlow) bool {
	addr, ok := netip.AddrFromSlice(f.Forward.DstIP)
	if !ok || f.Forward.DstIP.Equal(f.Reverse.SrcIP) {
		return false
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	until, blocked := c.table.until[addr.As16()]
	return blocked && until == 0
}
