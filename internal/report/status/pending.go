package status

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// pendingChange returns the change that an assigned group is about to undergo, or nil. A group keeps the state
// "running" until its owner acts on a command, so the state alone does not show whether the command is complete.
func pendingChange(v core.View, g *state.Group) *control.ReasonText {
	why := pendingReason(v, g)
	if why.IsZero() {
		return nil
	}
	text := ReasonText(why)
	return &text
}

func pendingReason(v core.View, g *state.Group) reason.Reason {
	owner := string(g.Owner.Node)
	if v.State.IsUnmanaged(g) {
		if g.Phase == state.PhaseGranted { // The state "unmanaged" does not show that the start is incomplete.
			return reason.New(reason.Starting, "node", owner)
		}
		return reason.Reason{}
	}
	if g.Phase != state.PhaseStarted {
		return reason.Reason{}
	}
	for _, op := range v.Plan.Ops {
		if r, ok := op.Cmd.(state.Revoke); ok && r.Group == g.Name {
			return reason.New(reason.Releasing, "node", owner, "why", r.Why.Text())
		}
	}
	conf := v.State.Config.Group(g.Name)
	isStarting := func(a state.AddedResource) bool { return a.Why == "" }
	switch {
	case g.RestartAt != 0:
		return reason.New(reason.Restarting, "node", owner)
	case conf == nil || !state.SameResources(g.Held, conf.Resources) || len(g.Dropped) > 0 || slices.ContainsFunc(g.Added, isStarting):
		return reason.New(reason.ConfigChanged)
	}
	return reason.Reason{}
}
