package state

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Lapse begins address expiry for a group whose owner is unreachable or cannot stop it. Lease renewals no
// longer extend the group's addresses in that epoch, and an owner that applies the entry stops the group.
// With 'proof: replication', the entry also makes the standbys detach from the owner (rule 28).
type Lapse struct {
	Group ids.Group     `json:"group"`
	Epoch ids.Epoch     `json:"epoch"`
	Why   reason.Reason `json:"why"`
}

func (cmd Lapse) apply(c applyContext) Result {
	if r := c.requireEpoch(cmd.Group, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.s.Group(cmd.Group)
	if g.LapseAt != 0 {
		return refuse(reason.RefusedExists, "what", "a wait for address expiry in group", "name", string(cmd.Group))
	}
	proof := g.Proof()
	if proof.NeedsFencing() {
		return refuse(reason.RefusedEvidence, "node", string(g.Owner.Node), "why",
			"some resources of group "+string(cmd.Group)+" that it may be running do not expire automatically")
	}
	if r := c.s.ResourceWithoutStandby(g); r != "" {
		return refuse(reason.RefusedEvidence, "node", string(g.Owner.Node), "why", "it has the only in-sync replica of "+string(r))
	}
	if r := c.requireManaged(g); !r.OK() {
		return r
	}
	g = c.mutableGroup(cmd.Group)
	g.LapseDeadline = c.s.armedDeadline(g, proof.Lifetime)
	g.LapseAt, g.LapseFor = c.index, g.lapseWait(proof.Lifetime)
	if g.Phase == PhaseGranted || g.Phase == PhaseStarted {
		g.Phase, g.RevokeAt, g.RevokeFor = PhaseRevoked, c.index, g.HeldStop
		g.Why, g.Since = clipReason(cmd.Why), c.at
	}
	return Result{}
}

func (cmd Lapse) describe() string { return "wait for address expiry in group " + string(cmd.Group) }

func (cmd Lapse) event(s *State, _ uint64) Event {
	what := "addresses"
	if g := s.Group(cmd.Group); g != nil {
		what = g.DescribeExpiring()
	}
	return groupEvent(cmd.Group, cmd.Why, "group %s: its %s are no longer renewed: %s", cmd.Group, what, cmd.Why.Text())
}

func (cmd Lapse) describePlanned() string {
	return fmt.Sprintf("stop renewing epoch %d [%s]", cmd.Epoch, cmd.Why)
}

func (cmd Lapse) affectedGroup() ids.Group { return cmd.Group }
