package state

import (
	"fmt"
	"slices"
)

// This file holds the log's part of the service deadline (rule 33).

// ServiceCoverage records whether the kernel of a group's owner cuts the group's services off from the network at the deadline.
type ServiceCoverage struct {
	// At is the log index of the entry that last changed the record.
	At uint64 `json:"at"`
	// Covered is set if the deadline applies to every service. Otherwise Gap names what escapes, if that is known.
	Covered bool   `json:"covered,omitempty"`
	Gap     string `json:"gap,omitempty"`
	// Exposed is set if a service that needs coverage escapes (format 11). Only a newer report clears it.
	Exposed bool `json:"exposed,omitempty"`
}

// IsService reports whether the resource has processes that only the owner should run.
func (r ResourceConfig) IsService() bool {
	return r.IP == nil && !r.IsStorage() && !r.needsNoProof()
}

// HasServiceDeadline reports whether the resource is a service that can use the network only as long as lease grants allow it.
func (r ResourceConfig) HasServiceDeadline() bool { return r.NetworkLife > 0 }

// NeedsCoverage reports whether r, which is one of a group's resources, would serve outdated data after a failover unless its deadline
// has silenced it. That applies to a primary, and to a service on storage that rejects a former owner. Any other service of a group
// with a 'proof' key is stateless or may run twice.
func NeedsCoverage(group []ResourceConfig, r *ResourceConfig) bool {
	protectsData := func(o ResourceConfig) bool { return o.Proof().Kind == ProofReservation || o.IsReplicatedDisk() }
	return r.NetworkLife > 0 && !r.MayEscape && (r.ProofLife > 0 || r.MayRunTwice && slices.ContainsFunc(group, protectsData))
}

// IsExposed reports whether the owner of g has reported that a service which needs coverage escapes its deadline.
func (g *Group) IsExposed() bool {
	if !g.Coverage.Exposed {
		return false
	}
	all := slices.Concat(g.Held, g.Dropped)
	return slices.ContainsFunc(all, func(r ResourceConfig) bool { return NeedsCoverage(all, &r) })
}

// WithGainedDeadlines returns old, with the deadlines that its services gain in the list now without a restart. picket runs every service in
// a cgroup to which it can attach the filter later, except for a unit, which enters its slice at its next start. A unit that needs
// coverage cannot wait for that. A server that picket did not start is outside that cgroup, which only its node can tell (Obstacle.Escapes).
func WithGainedDeadlines(old, now []ResourceConfig) []ResourceConfig {
	for i := range now {
		n := &now[i]
		if n.NetworkLife == 0 || n.Systemd != nil && NeedsCoverage(now, n) {
			continue
		}
		if j := slices.IndexFunc(old, func(o ResourceConfig) bool { return o.ID == n.ID && o.NetworkLife == 0 }); j >= 0 {
			gained := old[j]
			if gained.NetworkLife = n.NetworkLife; SameParameters(gained, *n) {
				old = slices.Clone(old)
				old[j] = gained
			}
		}
	}
	return old
}

// VerifiedCoverage returns what the owner has reported about the services that it may be running now. The result is neither covered
// nor has a gap if a restart, a configuration change or a new daemon may have started a service since the report.
func (g *Group) VerifiedCoverage() ServiceCoverage {
	if g.RestartAt != 0 || g.Coverage.At <= max(g.HeldAt, g.Owner.Gen) {
		return ServiceCoverage{}
	}
	return g.Coverage
}

// AcceptsCoverage reports whether the group has services with a deadline, and the log gives its owner no reason to start or stop any.
func (g *Group) AcceptsCoverage() bool {
	return g.Phase == PhaseStarted && g.RestartAt == 0 && len(g.Dropped)+len(g.Added) == 0 &&
		slices.ContainsFunc(g.Held, ResourceConfig.HasServiceDeadline)
}

// forgetCoverage invalidates the owner's reports after a restart, including those that are still in flight.
func (c applyContext) forgetCoverage(g *Group) {
	if slices.ContainsFunc(g.Held, ResourceConfig.HasServiceDeadline) {
		g.Coverage = ServiceCoverage{At: c.index, Exposed: g.Coverage.Exposed}
	}
}

// checkServiceDeadline checks that the deadline of r applies to all services of the group, and that the wait for expiry outlasts it
// without relying on it.
func checkServiceDeadline(g *GroupConfig, r *ResourceConfig) error {
	if r.NetworkLife == 0 {
		return nil
	}
	differs := func(o ResourceConfig) bool { return o.IsService() && o.NetworkLife != r.NetworkLife }
	expires := func(o ResourceConfig) bool { return max(o.ProofLife, o.RenewalLifetime()) == r.NetworkLife }
	if !r.IsService() || r.Proof().Lifetime != r.NetworkLife || slices.ContainsFunc(g.Resources, differs) || !slices.ContainsFunc(g.Resources, expires) {
		return fmt.Errorf("group %s: the deadline of %s does not match the lifetime of the group", g.Name, r.ID)
	}
	return nil
}
