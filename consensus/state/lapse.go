package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// MaxLifetime is the longest lifetime of an expiring address.
const MaxLifetime = time.Minute

// AddressLifetime returns the lifetime for addresses that expire unless a granted lease renewal extends them.
// It is in whole seconds, as the kernel requires, and is long enough for the owner to keep its addresses
// through a failure of the leader.
func (t Timing) AddressLifetime() time.Duration {
	gap := t.Renew + t.GrantLatency + t.Retry + t.Dead + t.RaftElection
	return min((gap + time.Second - 1).Truncate(time.Second), MaxLifetime)
}

// ExpiresAfter returns how long after its last extension the resource is harmless, regardless of the state of
// its owner. This applies to an address that the kernel removes and to a file system whose disk rejects the
// former owner. The lifetime is 0 for a resource that may run on several nodes. For all other resources, ok is
// false. A primary that is fenced by replication has a lifetime too, but is harmless only if a standby has also detached.
func (r ResourceConfig) ExpiresAfter() (lifetime time.Duration, ok bool) {
	if r.IsFencedByReplication() {
		return r.ProofLife, true
	}
	if t := r.RenewalLifetime(); r.IP != nil || r.Filesystem != nil {
		return t, t > 0
	}
	return 0, r.Twice || r.needsNoProof()
}

// RenewalLifetime returns how long one lease renewal allows the owner to keep the resource's address or to register
// with its disk. It returns 0 if the resource does not depend on renewals.
func (r ResourceConfig) RenewalLifetime() time.Duration {
	switch {
	case r.IP != nil:
		return r.IP.Lifetime
	case r.Filesystem != nil && r.Filesystem.Reserve:
		return r.Filesystem.ReserveLife
	}
	return 0
}

// expiresAfter returns the longest lifetime in list. ok is true if all resources expire and at least one has a
// lifetime. A list that contains only checks and resources that run everywhere needs neither a wait nor
// fencing, so it gets the minimum lifetime of one second.
func expiresAfter(list []ResourceConfig) (lifetime time.Duration, ok bool) {
	if len(list) > 0 && !slices.ContainsFunc(list, func(r ResourceConfig) bool { return !r.needsNoProof() }) {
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

// ExpiresAfter returns how long after their last extension all resources that the group's owner may be running
// are harmless. ok is false if the group has no owner, if a resource does not expire, or if the owner has
// claimed a disk that would not reject it after a failover.
func (g *Group) ExpiresAfter() (lifetime time.Duration, ok bool) {
	if g.Epoch == 0 || slices.ContainsFunc(g.Disks, func(d Disk) bool { return !g.hasExpiringReservation(d) }) {
		return 0, false
	}
	return expiresAfter(append(slices.Clip(g.Held), g.Dropped...)) // This copies nothing unless a resource was dropped.
}

// hasExpiringReservation reports whether disk d will reject the group's owner once another node has reserved
// it.
func (g *Group) hasExpiringReservation(d Disk) bool {
	matches := func(r ResourceConfig) bool {
		return r.Filesystem != nil && r.RenewalLifetime() > 0 && r.ID == d.Resource && r.Device() == d.Device
	}
	return slices.ContainsFunc(g.Held, matches) || slices.ContainsFunc(g.Dropped, matches)
}

// ExpiresAfter is like [Group.ExpiresAfter] for the configured resources of the group.
func (g *GroupConfig) ExpiresAfter() (lifetime time.Duration, ok bool) {
	return expiresAfter(g.Resources)
}

// DescribeExpiring returns the noun that messages use for the things that expire in g. It is "addresses" if the
// group has any, and otherwise "leases", which allow the owner to register with disks.
func (g *Group) DescribeExpiring() string {
	isAddress := func(r ResourceConfig) bool { return r.IP != nil }
	if slices.ContainsFunc(g.Held, isAddress) || slices.ContainsFunc(g.Dropped, isAddress) {
		return "addresses"
	}
	return "leases"
}

// LapseFormula returns the calculation of g.LapseFor as text.
func (g *Group) LapseFormula() string {
	if g.LapseDeadline > 0 {
		return lease.DeadlineWaitFormula(g.LapseDeadline)
	}
	life, _ := g.ExpiresAfter()
	return lease.ExpiryWaitFormula(life)
}

// OwnsOnlyExpiringGroups reports whether boot b of node n owns at least one group, and all of its groups expire
// automatically.
func (s *State) OwnsOnlyExpiringGroups(n ids.Node, b ids.Boot) bool {
	owned := s.OwnedGroups(n, b)
	return len(owned) > 0 &&
		!slices.ContainsFunc(owned, func(g ids.Group) bool { _, ok := s.Group(g).ExpiresAfter(); return !ok })
}

// checkLifetime checks that the resource's lifetime is at most MaxLifetime and in whole seconds, as the kernel
// requires, and that a file system has a lifetime only with a reservation.
func checkLifetime(g *GroupConfig, r *ResourceConfig) error {
	var t time.Duration
	switch {
	case r.ProofLife != 0:
		if t = r.ProofLife; r.Copies != Promoted || r.IP != nil || r.Filesystem != nil {
			return fmt.Errorf("group %s: %s has no standbys that could fence it", g.Name, r.ID)
		}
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

// checkLapses checks the invariants of groups that are waiting for address expiry.
func checkLapses(s State, violate func(rule, f string, a ...any)) {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.LapseAt == 0 {
			continue
		}
		checkLapseDeadline(&s, g, violate)
		life, ok := g.ExpiresAfter()
		if !ok || !s.Has(RuleAddressExpiry) || g.LapseFor != g.lapseWait(life) || g.LapseAt > s.Index ||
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
