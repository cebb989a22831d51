package ip

import (
	"context"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// loopbackIndex is the interface index of lo in every network namespace (LOOPBACK_IFINDEX in
// include/net/flow.h).
const loopbackIndex = 1

const loopbackName = "lo"

// presenceMaxAge is how long one list of the machine's addresses is reused for presence checks.
const presenceMaxAge = 20 * time.Millisecond

var presentAddrs = sharedQuery[map[netip.Addr]bool]{read: listPresentAddrs}

// isPresent reports whether this machine has the address, regardless of who added it, on which interface and
// with which prefix length (keepalived uses /32 by default). An address on lo does not count, because the
// servers behind a load balancer have it there permanently, unless picket itself is to put it there.
func isPresent(_ context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
	all, err := presentAddrs.get(presenceMaxAge)
	onOtherThanLoopback, found := all[c.IP.Prefix.Addr()]
	return onOtherThanLoopback || found && c.IP.Interface == loopbackName && !c.AnnouncedWithARP(), err
}

// listPresentAddrs returns the machine's addresses. The value is false for an address that is only on lo.
func listPresentAddrs() (map[netip.Addr]bool, error) {
	list, err := completeDump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, err
	}
	out := map[netip.Addr]bool{}
	for _, a := range list {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && a.Flags&unix.IFA_F_DADFAILED == 0 {
			out[ip.Unmap()] = out[ip.Unmap()] || a.LinkIndex != loopbackIndex
		}
	}
	return out, nil
}
