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
	changes, quiet := a.ns.changes.read()
	now := passedCheck{changes, l.index, time.Now()}
	if a.lastCheck.stillHolds(now) {
		return nil
	}
	if maxAge > 0 && a.checkAddress(l, maxAge) == nil {
		if quiet > maxAge { // The cached list is newer than the latest change.
			a.lastCheck = now
		}
		return nil
	}
	mayRepair := a.opt.MayRepair == nil || a.opt.MayRepair()
	missing := a.checkAddress(l, 0) // The address may be newer than the cached list.
	if err = a.checkAndRepairViaAnnouncer(ctx, missing); err == nil && missing == nil && mayRepair {
		a.lastCheck = now
	}
	return err
}

// passedCheck describes the conditions under which a health check found the address in place.
type passedCheck struct {
	changes uint64 // the reading of the changeCounter before the check
	ifindex int
	at      time.Time
}

// stillHolds reports whether another check would have the same result. It is repeated after repairWindow regardless,
// because a repair that had reached its limit is then allowed again.
func (c passedCheck) stillHolds(now passedCheck) bool {
	return c.changes == now.changes && c.ifindex == now.ifindex && now.at.Sub(c.at) < repairWindow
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
