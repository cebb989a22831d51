package status

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
)

// renderAddressDeadline describes the address deadline of node n, or returns nil if the node has no use for one.
func renderAddressDeadline(s *state.State, n *state.Node) *control.AddressDeadlineStatus {
	if !s.Config.BenefitsFromAddressDeadline(n.Name) {
		return nil
	}
	out := &control.AddressDeadlineStatus{WaitMS: lease.ExpiryWait(s.Config.Timing.AddressLifetime()).Milliseconds()}
	switch d := n.AddressDeadline; {
	case d.After > 0:
		out.Armed, out.DeadlineMS = true, d.After.Milliseconds()
		out.WaitMS = min(out.WaitMS, lease.DeadlineWait(d.After).Milliseconds())
	case s.Config.Timing.EffectiveAddressDeadline() == 0:
		out.Why = "the cluster configuration has 'address_deadline: off'"
	case d.Problem != "":
		out.Why = d.Problem
	default:
		out.Why = "its daemon is starting, reloading or not running"
	}
	return out
}

// renderDeadlineCoverage says what the deadline covers in group g, or returns nil if the group has no 'proof' key.
func renderDeadlineCoverage(g *state.Group, conf *state.GroupConfig) *control.DeadlineCoverage {
	if proof := conf.Proof(); proof.NeedsFencing() || proof.Kind == state.ProofNone {
		return nil
	}
	out := &control.DeadlineCoverage{Covers: control.CoversAddresses}
	switch c := g.VerifiedCoverage(); {
	case c.Covered:
		out.Covers = control.CoversServices
	case !slices.ContainsFunc(conf.Resources, state.ResourceConfig.IsService):
		out.Cause, out.Why = control.UncoveredNoServices, "the group has no services"
	case !slices.ContainsFunc(conf.Resources, state.ResourceConfig.HasServiceDeadline):
		out.Cause, out.Why = control.UncoveredNotEnabled, "the group's configuration gives its services no deadline"
	case c.Gap != "":
		out.Cause, out.Why = control.UncoveredEscapes, c.Gap
	default:
		out.Cause, out.Why = control.UncoveredUnverified, "the services are checked when picket has started or adopted all of them"
	}
	return out
}
