package status

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// RenderConfirmation describes the confirmation that the active configuration is waiting for, or returns nil if
// there is none. f is empty on a node that is not the leader.
func RenderConfirmation(s *state.State, f plan.Facts) *control.PendingConfirmation {
	p := s.Confirmation
	if p == nil {
		return nil
	}
	why := plan.ConfirmationReason(s, f)
	return &control.PendingConfirmation{
		Revision:    p.Revision,
		By:          p.Operator,
		RollbackTo:  p.PreviousRevision,
		WithinMS:    p.Within.Milliseconds(),
		RemainingMS: f.ConfirmationTimeLeft(p).Milliseconds(),
		Code:        string(why.Code),
		Text:        why.Text(),
		Action:      why.Advice(),
	}
}

// renderRollback describes the automatic rollback that created the active revision, or returns nil if the revision
// has another origin.
func renderRollback(s *state.State) *control.AutomaticRollback {
	r := s.RolledBack
	if !r.Automatic || r.Entry != s.Revision {
		return nil
	}
	why := r.Reason()
	return &control.AutomaticRollback{Revision: r.Revision, RollbackTo: r.To, Time: TimeFromLogMillis(r.At), Text: why.Text(), Action: why.Advice()}
}

// recentRollback returns an entry for the latest automatic rollback if it happened within recentWindow.
func recentRollback(s *state.State, now time.Time) []control.Happening {
	r := s.RolledBack
	if !r.Automatic || !isRecent(TimeFromLogMillis(r.At), now) {
		return nil
	}
	return []control.Happening{{Time: TimeFromLogMillis(r.At), Text: r.Reason().Text(), Count: 1}}
}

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
