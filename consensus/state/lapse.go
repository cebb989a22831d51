package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// MaxLifetime is the longest lifetime of an address that expires.
const MaxLifetime = time.Minute

// AddressLifetime is the lifetime that addresses get which expire unless a granted renewal extends them: whole seconds, as
// the kernel counts them, and long enough for the owner to outlive the death of the leader.
func (t Timing) AddressLifetime() time.Duration {
	gap := t.Renew + t.GrantLatency + t.Retry + t.Dead + t.RaftElection
	return min((gap + time.Second - 1).Truncate(time.Second), MaxLifetime)
}

// ExpiresAfter returns how long after its last extension nothing of a resource can do harm any more, whatever became of its
// owner: an address that the kernel removes, a file system whose disk refuses it, or 0 for what may run twice. ok is
// false for anything else.
func (r ResourceConfig) ExpiresAfter() (lifetime time.Duration, ok bool) {
	if t := r.Lifetime(); r.IP != nil || r.Filesystem != nil {
		return t, t > 0
	}
	return 0, r.Twice || r.RunsEverywhere()
}

// Lifetime is how long what a grant of the lease lets the owner do with a resource lasts: an address that is extended, a
// disk that it may register with; 0 where no grant is needed.
func (r ResourceConfig) Lifetime() time.Duration {
	switch {
	case r.IP != nil:
		return r.IP.Lifetime
	case r.Filesystem != nil && r.Filesystem.Reserve:
		return r.Filesystem.ReserveLife
	}
	return 0
}

// expiresAfter is the longest lifetime of some resources, if all of them lapse and one has a lifetime. The owner of
// clones alone has nothing to wait for, and nobody is fenced for them: they count with the least that there is.
func expiresAfter(list []ResourceConfig) (lifetime time.Duration, ok bool) {
	if len(list) > 0 && !slices.ContainsFunc(list, func(r ResourceConfig) bool { return !r.RunsEverywhere() }) {
		return time.Second, true
	}
	for _, r := range list {
		t, ok := r.ExpiresAfter()
		if !ok {
			return 0, false
		}
		lifetime = max(lifetime, t)
	}
	return lifetime, lifetime > 0
}

// ExpiresAfter returns the same for all that the owner of a group may have running. It has no disk but those that refuse it
// once another owner has taken them.
func (g *Group) ExpiresAfter() (lifetime time.Duration, ok bool) {
	if g.Epoch == 0 || slices.ContainsFunc(g.Disks, func(d Disk) bool { return !g.hasExpiringReservation(d) }) {
		return 0, false
	}
	return expiresAfter(slices.Concat(g.Held, g.Dropped))
}

// hasExpiringReservation reports whether a disk refuses the owner of the group once another one has taken it.
func (g *Group) hasExpiringReservation(d Disk) bool {
	matches := func(r ResourceConfig) bool {
		return r.Filesystem != nil && r.Lifetime() > 0 && r.ID == d.Resource && r.Device() == d.Device
	}
	return slices.ContainsFunc(g.Held, matches) || slices.ContainsFunc(g.Dropped, matches)
}

// ExpiresAfter returns the same for a group as it is configured.
func (g *GroupConfig) ExpiresAfter() (lifetime time.Duration, ok bool) {
	return expiresAfter(g.Resources)
}

// DescribeExpiring names for people what a wait for the group is for: its addresses, or where it has none what lets its owner
// register with disks.
func (g *Group) DescribeExpiring() string {
	isAddress := func(r ResourceConfig) bool { return r.IP != nil }
	if slices.ContainsFunc(g.Held, isAddress) || slices.ContainsFunc(g.Dropped, isAddress) {
		return "addresses"
	}
	return "leases"
}

// LapseFormula spells out the arithmetic of a group's LapseFor.
func (g *Group) LapseFormula() string {
	life, _ := g.ExpiresAfter()
	return lease.LapseSum(life)
}

// OwnsOnlyExpiringGroups reports whether all that a boot owns lapses by itself.
func (s *State) OwnsOnlyExpiringGroups(n ids.Node, b ids.Boot) bool {
	owned := s.OwnedGroups(n, b)
	return len(owned) > 0 &&
		!slices.ContainsFunc(owned, func(g ids.Group) bool { _, ok := s.Group(g).ExpiresAfter(); return !ok })
}

// checkLifetime refuses lifetimes that the kernel does not count.
func checkLifetime(g *GroupConfig, r *ResourceConfig) error {
	var t time.Duration
	switch {
	case r.IP != nil:
		t = r.IP.Lifetime
	case r.Filesystem != nil:
		if t = r.Filesystem.ReserveLife; t != 0 && !r.Filesystem.Reserve {
			return fmt.Errorf("group %s: %s has a lifetime but no reservation", g.Name, r.ID)
		}
	}
	if t < 0 || t > MaxLifetime || t%time.Second != 0 {
		return fmt.Errorf("group %s: the lifetime of %s is %v: it must be whole seconds of at most %v", g.Name, r.ID, t,
			MaxLifetime)
	}
	return nil
}

// checkLapses re-checks what one state shows of groups that are waited for.
func checkLapses(s State, violate func(rule, f string, a ...any)) {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.LapseAt == 0 {
			continue
		}
		life, ok := g.ExpiresAfter()
		if !ok || !s.FormatEnabled(7) || g.LapseFor != lease.Lapse(life) || g.LapseAt > s.Index ||
			g.Phase == PhaseGranted || g.Phase == PhaseStarted {
			violate(
				"rule 2",
				"group %s has been waiting for expiry since entry %d for %v, but the resources that %s holds do not expire in that time",
				g.Name,
				g.LapseAt,
				g.LapseFor,
				g.Owner,
			)
		}
	}
}
