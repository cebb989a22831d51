package ip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// Stop ends the announcements, removes the address and verifies that no interface of this node still has it. It
// succeeds if the address or the interface does not exist.
//
// An address that picket added is removed from whichever interface it is on now. One that is known to have been
// added by something else is left in place. If the address is on another interface and its origin cannot be
// determined, Stop returns an error.
func (a *Address) Stop(_ context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return errClosed
	}
	a.endInheritance()
	a.stopAnnouncing()
	a.recordRemoval(false)
	a.cancelPreparation()
	if at := a.ownedLinkIndex(); at != 0 { // The address is normally still here, in which case one address list is enough.
		if err := a.remove(at, a.opt.Prefix.Bits()); err != nil {
			return err
		}
	}
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return fmt.Errorf("cannot verify that the address was removed: %w", err)
	}
	if len(found) == 0 {
		a.clearOwned(false)
		return nil
	}
	l, err := a.ns.link(a.opt.Interface, 0)
	if err != nil && !errors.Is(err, errNoLink) {
		return err
	}
	for _, f := range found {
		if (f.index != l.index || a.foreignIfaces[f.index]) && !a.isOurs(f) {
			continue
		}
		if err := a.remove(f.index, f.bits); err != nil {
			return err
		}
	}
	remaining, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return fmt.Errorf("cannot verify that the address was removed: %w", err)
	}
	for _, f := range remaining {
		if a.foreignIfaces[f.index] && !a.isOurs(f) || f.index != l.index && a.isForeign(f) {
			a.log.Warn("leaving the address in place because picket did not add it",
				"code", reason.ForeignResourceKept, "on", a.ns.linkName(f.index))
			continue
		}
		return fmt.Errorf("%s is still on %s: remove it with: ip addr del %s/%d dev %s",
			a.opt.Prefix.Addr(), a.ns.linkName(f.index), a.opt.Prefix.Addr(), f.bits, a.ns.linkName(f.index))
	}
	a.clearOwned(len(remaining) > 0)
	return nil
}

// StopOwn implements resources.OwnStopper. It removes the address only if it has picket's label or this process
// added it. The group has not run on this node since boot, so no earlier process can have added an unlabeled
// address.
func (a *Address) StopOwn(context.Context, bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return errClosed
	}
	a.endInheritance()
	a.cancelPreparation()
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	left := 0
	for _, f := range found {
		if a.isOurs(f) {
			err = errors.Join(err, a.remove(f.index, f.bits))
		} else {
			left++
		}
	}
	if err == nil {
		a.clearOwned(left > 0)
	}
	return err
}

// Others implements resources.OwnStopper. It describes an interface that has the address and thereby prevents a
// start, or returns "" if there is none. An address on lo does not count, because the servers behind a load
// balancer have it there permanently. Others queries the kernel only if the last stop left an address in place.
//
// With BGP, every interface counts on a node of the group, because its routing daemon draws the clients away from the
// active node, and no duplicate address probe would reveal that.
func (a *Address) Others(_ context.Context, listed bool) string {
	a.announcerMu.Lock()
	left := a.foreignLeft
	a.announcerMu.Unlock()
	if !left {
		return ""
	}
	found, err := a.ns.findAddrs(presenceMaxAge, a.opt.Prefix.Addr())
	if err != nil {
		return ""
	}
	if listed && a.opt.Announce == state.AnnounceBGP && len(found) > 0 {
		return fmt.Sprintf("%s is on %s, where the routing daemon can advertise it", found[0].prefix(), a.ns.linkName(found[0].index))
	}
	l, _ := a.ns.link(a.opt.Interface, presenceMaxAge) // On error the index is 0, so every interface counts as another one.
	i := slices.IndexFunc(found, func(f ifAddr) bool {
		return f.index != loopbackIndex && (f.index != l.index || a.isOnlyAddressOnLink(f))
	})
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("%s is on %s", found[i].prefix(), a.ns.linkName(found[i].index))
}

// ownedLinkIndex returns the index of the interface on which this process added or adopted the address, or 0 if there
// is none.
func (a *Address) ownedLinkIndex() int {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.ownIfaces[a.ifindex] {
		return a.ifindex
	}
	return 0
}

// clearOwned records that no address added by this process remains. The argument others tells whether the node
// still has the address because something else added it.
func (a *Address) clearOwned(others bool) {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	a.foreignLeft = others
	clear(a.ownIfaces)
}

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
