package ip

import (
	"slices"
	"time"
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
		v.removed = false
	case a.opt.Lifetime == 0 || time.Since(v.extendedAt) < a.opt.Lifetime-earlyExpiry:
		v.removed = true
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
