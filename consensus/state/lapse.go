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
	return lease.ExpiryWaitFormula(g.Proof().Lifetime)
}

// OwnsOnlyExpiringGroups reports whether boot b of node n owns at least one group, and all of its groups expire
// automatically.
func (s *State) OwnsOnlyExpiringGroups(n ids.Node, b ids.Boot) bool {
	owned := s.OwnedGroups(n, b)
	return len(owned) > 0 && !slices.ContainsFunc(owned, func(g ids.Group) bool { return s.Group(g).Proof().NeedsFencing() })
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
	case r.Disks != nil:
		t = r.Disks.Life
	case r.Filesystem != nil:
		if t = r.Filesystem.ReserveLife; t != 0 && !r.Filesystem.Reserve {
			return fmt.Errorf("group %s: %s has a lifetime but no reservation", g.Name, r.ID)
		}
	}
	if t < 0 || t > MaxLifetime || t%time.Second != 0 {
		return fmt.Errorf("group %s: the lifetime of %s is %v: it must be whole seconds of at most %v", g.Name, r.ID, t,
			MaxLifetime)
	}
	return checkServiceDeadline(g, r)
}

// checkLapses checks the invariants of groups that are waiting for address expiry.
func checkLapses(s State, violate func(rule, f string, a ...any)) {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.LapseAt == 0 {
			continue
		}
		checkLapseDeadline(&s, g, violate)
		proof := g.Proof()
		if proof.NeedsFencing() || !s.Has(ruleAddressExpiry) || g.LapseFor != g.lapseWait(proof.Lifetime) || g.LapseAt > s.Index ||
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
