package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// AddressDeadlineOff is the value of Timing.AddressDeadline that disables the address deadline.
const AddressDeadlineOff time.Duration = -1

// AddressDeadline is a daemon's declaration of how soon its kernel stops answering for expiring addresses (rule 29).
type AddressDeadline struct {
	// Seq numbers the declarations of one process, so that a delayed one cannot replace its successor.
	Seq uint64 `json:"seq"`
	// After is the time from a granted lease renewal until the kernel stops answering, or 0 if no deadline is armed.
	After time.Duration `json:"after,omitempty"`
	// Problem explains why the node cannot arm a deadline. It is for display only.
	Problem string `json:"problem,omitempty"`
}

// DeadlineRenewInterval returns the time between two lease renewals of a node that has armed an address deadline.
func (t Timing) DeadlineRenewInterval() time.Duration {
	return min(t.Renew, max(2*t.Interval, 100*time.Millisecond))
}

// EffectiveAddressDeadline returns the deadline that nodes should arm, or 0 if it is disabled. Unless the configuration
// sets it, it is long enough to detect the failure of the leader and to elect another, with time to spare.
func (t Timing) EffectiveAddressDeadline() time.Duration {
	if t.AddressDeadline != 0 {
		return max(0, t.AddressDeadline)
	}
	return min(t.DeadlineRenewInterval()+t.Dead+max(t.Dead, t.RaftElection+t.GrantLatency), t.AddressLifetime())
}

// checkAddressDeadline checks that a configured deadline outlasts a failure of the leader, and ends before the lifetime.
func checkAddressDeadline(t Timing) error {
	least := t.DeadlineRenewInterval() + t.Dead + t.GrantLatency
	switch d := t.AddressDeadline; {
	case d == 0 || d == AddressDeadlineOff:
	case d < least:
		return fmt.Errorf("timing: address_deadline is %v: it must be at least %v, or every failure of the leader would interrupt the virtual IPs", d, least)
	case d > t.AddressLifetime():
		return fmt.Errorf("timing: address_deadline is %v: it must be off or at most %v, which is the lifetime of the virtual IPs", d, t.AddressLifetime())
	}
	return nil
}

// IsExpiringAddress reports whether the resource is a virtual IP that only lease grants keep alive.
func (r ResourceConfig) IsExpiringAddress() bool { return r.Proof().Kind == ProofAddress }

// canUseDeadline reports whether an address deadline shortens the failover of the given expiring resources. Shared
// storage rules that out, because the deadline does not prevent a late registration with its disk.
func canUseDeadline(list []ResourceConfig) bool {
	hasAddress := false
	for i := range list {
		switch list[i].Proof().Kind {
		case ProofAddress:
			hasAddress = true
		case ProofReservation, ProofFencing:
			if list[i].IsStorage() {
				return false
			}
		case ProofReplication, ProofNone:
		}
	}
	return hasAddress
}

// BenefitsFromAddressDeadline reports whether node n may run a group whose failover an address deadline would shorten.
func (c *Config) BenefitsFromAddressDeadline(n ids.Node) bool {
	for i := range c.Groups {
		if g := &c.Groups[i]; slices.Contains(g.Nodes, n) && canUseDeadline(g.Resources) {
			return true
		}
	}
	return false
}

// armedDeadline returns the address deadline on which a Lapse of g may rely, or 0 if it must wait for the lifetime.
func (s *State) armedDeadline(g *Group, lifetime time.Duration) time.Duration {
	n := s.Node(g.Owner.Node)
	if n == nil || n.Up != g.Owner || !canUseDeadline(slices.Concat(g.Held, g.Dropped)) ||
		lease.DeadlineWait(n.AddressDeadline.After) >= lease.ExpiryWait(lifetime) {
		return 0
	}
	return n.AddressDeadline.After
}

// lapseWait returns how long the cluster must wait after the Lapse of g, whose resources have the given lifetime.
func (g *Group) lapseWait(lifetime time.Duration) time.Duration {
	if g.LapseDeadline > 0 {
		return lease.DeadlineWait(g.LapseDeadline)
	}
	return lease.ExpiryWait(lifetime)
}

// checkLapseDeadline checks that a wait that has just begun relies only on a deadline that the owner has declared.
func checkLapseDeadline(s *State, g *Group, violate func(rule, f string, a ...any)) {
	if g.LapseDeadline == 0 || g.LapseAt != s.Index {
		return
	}
	if n := s.Node(g.Owner.Node); n == nil || n.Up != g.Owner || n.AddressDeadline.After != g.LapseDeadline || len(g.Disks) > 0 {
		violate("rule 29", "group %s relies on an address deadline of %v that does not cover what %s holds", g.Name, g.LapseDeadline, g.Owner)
	}
}
