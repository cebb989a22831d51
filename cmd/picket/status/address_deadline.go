package status

import (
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
	case !s.Has(state.RuleAddressDeadline):
		out.Why = "the upgrade of the cluster is not complete; upgrade every node, and then run: picket upgrade finalize"
	case s.Config.Timing.EffectiveAddressDeadline() == 0:
		out.Why = "the cluster configuration has 'address_deadline: off'"
	case d.Problem != "":
		out.Why = d.Problem
	default:
		out.Why = "its daemon is starting, reloading or not running"
	}
	return out
}
