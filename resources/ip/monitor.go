package ip

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
)

// Monitor checks that the interface exists and is up, and that it has the address in a usable state. If another
// program has removed the address, Monitor restores it (see repair.go). A lost carrier is not a failure of the
// address, because only the leader knows whether another node has better connectivity. With BGP, Monitor also
// checks that the routing daemon advertises the address.
func (a *Address) Monitor(ctx context.Context) error {
	if err := a.monitorAddress(ctx); err != nil || a.opt.Announce != state.AnnounceBGP {
		return err
	}
	return a.checkRoute(ctx) // The lock is not held here, so that a routing daemon that hangs cannot delay a stop.
}

func (a *Address) monitorAddress(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return errClosed
	}
	maxAge := a.ns.cache.monitorMaxAge()
	l, err := a.usableLink(maxAge)
	if err != nil {
		return err
	}
	if maxAge > 0 && a.checkAddress(l, maxAge) == nil {
		return nil
	}
	return a.checkAndRepairViaAnnouncer(ctx, a.checkAddress(l, 0)) // The address may be newer than the cached list.
}

// checkAddress returns an error if the address is missing from l or has failed duplicate address detection. It
// accepts a cached address list up to maxAge old.
func (a *Address) checkAddress(l link, maxAge time.Duration) error {
	found, err := a.ns.findAddrs(maxAge, a.opt.Prefix.Addr())
	if err != nil {
		return err
	}
	for _, f := range found {
		if f.index != l.index || f.bits != a.opt.Prefix.Bits() {
			continue
		}
		if f.flags&unix.IFA_F_DADFAILED != 0 {
			return a.duplicateError(l)
		}
		return nil
	}
	return fmt.Errorf("%s is no longer on %s", a.opt.Prefix, l.name)
}

func (a *Address) duplicateError(l link) error {
	return fmt.Errorf("%s on %s is unusable because another machine has the address (duplicate address detection failed)",
		a.opt.Prefix, l.name)
}
