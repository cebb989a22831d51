package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/lease"
)

// ProofKind is the way in which the cluster learns that the former owner of a resource can do no more harm.
type ProofKind uint8

// The kinds of proof, from the most demanding to the least. A group needs the most demanding proof of its resources.
// Switches over this type must list every kind, so that a new one is considered wherever it matters.
const (
	// ProofFencing means that the owner must report its stop or be confirmed down.
	ProofFencing ProofKind = iota
	// ProofReplication means that a standby must detach from the synchronous primary (rule 28).
	ProofReplication
	// ProofReservation means that the disk rejects the former owner, which can no longer register with it. On a replicated
	// disk, the ProofReplication of that disk has the same effect.
	ProofReservation
	// ProofAddress means that the kernel removes the address when its lifetime ends.
	ProofAddress
	// ProofNone means that the resource may run on several nodes.
	ProofNone
)

// RequiredProof states what ends the ownership of a resource or a group whose owner does not cooperate.
type RequiredProof struct {
	Kind ProofKind
	// Lifetime is how long the owner may rely on one lease renewal. It is 0 for ProofFencing, and for a resource
	// with ProofNone that has no service deadline.
	Lifetime time.Duration
}

// NeedsFencing reports whether only fencing can end the ownership. Any other ownership can end by a Lapse.
func (p RequiredProof) NeedsFencing() bool { return p.Kind == ProofFencing }

// NeedsOnlyTime reports whether the former owner is harmless once the lifetime has elapsed, whatever any node does. A
// primary that is fenced by replication is not: a standby must detach, and the primary serves outdated data until it stops.
func (p RequiredProof) NeedsOnlyTime() bool {
	switch p.Kind {
	case ProofReservation, ProofAddress, ProofNone:
		return true
	case ProofFencing, ProofReplication:
	}
	return false
}

// Proof returns the proof that the resource needs. It is the only place that derives a proof from the stored fields.
func (r ResourceConfig) Proof() RequiredProof {
	switch {
	case r.ProofLife > 0:
		return RequiredProof{ProofReplication, r.ProofLife}
	case r.IP != nil && r.IP.Lifetime > 0:
		return RequiredProof{ProofAddress, r.IP.Lifetime}
	case r.Filesystem != nil && r.Filesystem.Reserve && r.Filesystem.ReserveLife > 0:
		return RequiredProof{ProofReservation, r.Filesystem.ReserveLife}
	case r.Disks != nil && r.Disks.Life > 0:
		return RequiredProof{ProofReservation, r.Disks.Life}
	case r.IP != nil, r.IsStorage(): // No setting makes it harmless to have one of these on two nodes.
		return RequiredProof{Kind: ProofFencing}
	case r.MayRunTwice, r.needsNoProof():
		return RequiredProof{ProofNone, r.NetworkLife}
	}
	return RequiredProof{Kind: ProofFencing}
}

// RenewalLifetime returns how long one lease renewal allows the owner to keep the resource's address or to register
// with its disk. It returns 0 if the resource does not depend on renewals.
func (r ResourceConfig) RenewalLifetime() time.Duration {
	proof := r.Proof()
	switch proof.Kind {
	case ProofAddress, ProofReservation:
		return proof.Lifetime
	case ProofFencing, ProofReplication, ProofNone:
	}
	return 0
}

// Proof returns the proof that the group's configured resources need together.
func (g *GroupConfig) Proof() RequiredProof { return combinedProof(g.Resources) }

// Proof returns the proof that all resources that the group's owner may be running need together. It is ProofFencing if
// the group has no owner, if the owner may keep it without a lease, if the owner has claimed a disk that would not reject
// it after a failover, if a service would keep serving its data, or if the configuration promises a single instance of one of the resources.
func (g *Group) Proof() RequiredProof {
	if g.HoldsPromisedResource() || g.IsExposed() {
		return RequiredProof{Kind: ProofFencing}
	}
	if g.Epoch == 0 || g.MayBeKept || slices.ContainsFunc(g.Disks, func(d Disk) bool { return !g.hasExpiringReservation(d) }) {
		return RequiredProof{Kind: ProofFencing}
	}
	return combinedProof(append(slices.Clip(g.Held), g.Dropped...)) // This copies nothing unless a resource was dropped.
}

// hasExpiringReservation reports whether disk d will reject the group's owner once another node has reserved
// it.
func (g *Group) hasExpiringReservation(d Disk) bool {
	matches := func(r ResourceConfig) bool {
		return r.Proof().Kind == ProofReservation && r.ID == d.Resource && r.Device() == d.Device
	}
	return slices.ContainsFunc(g.Held, matches) || slices.ContainsFunc(g.Dropped, matches)
}

// combinedProof returns the most demanding kind of proof in list, with the longest lifetime. A list that contains only
// checks and resources that run everywhere needs neither a wait nor fencing, so it gets the minimum lifetime of one
// second. Any other list needs fencing unless a resource has a lifetime.
func combinedProof(list []ResourceConfig) RequiredProof {
	if len(list) > 0 && !slices.ContainsFunc(list, func(r ResourceConfig) bool { return !r.needsNoProof() }) {
		return RequiredProof{ProofNone, time.Second}
	}
	combined := RequiredProof{Kind: ProofNone}
	for _, r := range list {
		proof := r.Proof()
		combined = RequiredProof{min(combined.Kind, proof.Kind), max(combined.Lifetime, proof.Lifetime)}
	}
	if combined.NeedsFencing() || combined.Lifetime == 0 {
		return RequiredProof{Kind: ProofFencing}
	}
	return combined
}

// ServingWindow returns how long after a renewal the group's resources may still serve clients. Lifetime must be set.
func (p RequiredProof) ServingWindow() time.Duration { return lease.ServingWindow(p.Lifetime) }
