package ip

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// A started address can be absent for two reasons. If it has expired, the next lease grant adds it again. If another
// program has removed it, only a repair may, because an extension would skip the duplicate address probe, the limit on
// repairs and maintenance mode.

// earlyExpiry bounds how long before the end of its lifetime the kernel removes an address, which it does to combine
// timers.
const earlyExpiry = 100 * time.Millisecond

// isAbsent reports whether the node is known not to have the address. An announcement would then draw clients away from
// the machine that has it.
func (v *announcer) isAbsent() bool { return v.removed || v.isAddressExpired() }

// notePresence records whether another program has removed the address, given its occurrences on this node.
func (v *announcer) notePresence(found []ifAddr) {
	a := v.addr
	// An expiring address that has stayed on a renamed interface is moved back automatically.
	present := func(f ifAddr) bool { return f.index == v.link.index || a.opt.Lifetime > 0 && a.isOurs(f) }
	switch {
	case slices.ContainsFunc(found, present):
		if v.removed {
			notify(v.announceNow)
		}
		v.setRemoved(false)
	case a.opt.Lifetime == 0 || time.Since(v.extendedAt) < a.opt.Lifetime-earlyExpiry:
		v.setRemoved(true)
	}
}

// isStillRemoved reports whether a removed address is still missing. If an administrator has added it again, it needs
// its lifetime.
func (v *announcer) isStillRemoved() bool {
	if v.removed {
		if found, err := v.addr.ns.findAddrs(0, v.addr.opt.Prefix.Addr()); err == nil {
			v.notePresence(found)
		}
	}
	return v.removed
}

func (v *announcer) setRemoved(removed bool) {
	if v.removed != removed {
		v.removed = removed
		v.addr.recordRemoval(removed)
	}
}

// removalMarker returns the file whose existence tells the next process that the address was removed and has not merely expired.
// It returns "" if no such file is kept.
func (a *Address) removalMarker() string {
	if a.opt.RunDir == "" || a.opt.Lifetime == 0 {
		return ""
	}
	return filepath.Join(a.opt.RunDir, "removed-address-"+a.opt.Prefix.Addr().String())
}

// recordRemoval creates or deletes the removalMarker.
func (a *Address) recordRemoval(removed bool) {
	marker := a.removalMarker()
	if marker == "" {
		return
	}
	var err error
	if removed {
		err = os.WriteFile(marker, nil, 0o600)
	} else if err = os.Remove(marker); os.IsNotExist(err) {
		return
	}
	if err != nil {
		a.log.Warn("failed to record whether another program has removed the virtual IP", "code", reason.StateFileNotSaved, "error", err)
	}
}

// mustStayRemoved reports whether adding the absent address would be a repair that is not allowed now.
func (a *Address) mustStayRemoved() bool {
	_, err := os.Stat(a.removalMarker())
	return err == nil && a.opt.MayRepair != nil && !a.opt.MayRepair()
}
