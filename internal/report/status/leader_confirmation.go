package status

import (
	"context"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
)

// confirmTimeout bounds the wait for the voters to confirm the leader. It is shorter than leaderCallTimeout so
// that a follower still gets an answer from a leader that could not be confirmed.
const confirmTimeout = time.Second

// Voters is the part of the Raft node that is needed to confirm that an answer is current.
type Voters interface {
	Committed() uint64
	VerifyLeader(context.Context) error
	Term() uint64
}

// viewWithLeaderConfirmation returns this node's view and reports whether the view includes everything that the cluster had
// committed at the time of the call.
//
// Only a leader can establish that, and its own belief is not enough: a leader that was partitioned or has just
// resumed may already have a successor. A quorum therefore confirms the leader's term in a round that writes
// nothing to the log.
func viewWithLeaderConfirmation(ctx context.Context, voters Voters, view func(context.Context) (core.View, error)) (core.View, bool, error) {
	v, err := view(ctx)
	if err != nil || !v.Leading {
		return v, false, err
	}
	confirmCtx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	term, committed := v.Term, voters.Committed()
	isConfirmed := voters.VerifyLeader(confirmCtx) == nil && voters.Term() == term
	if !isConfirmed { // The node may have learned of its successor, so take a new view.
		v, err = view(ctx)
		return v, false, err
	}
	for v.State.Index < committed { // Wait for the committed entries to reach the core.
		if !bounded.Sleep(confirmCtx, time.Millisecond) {
			return v, false, nil
		}
		if v, err = view(ctx); err != nil {
			return v, false, err
		}
	}
	return v, v.Leading, nil
}

// confirmedView calls viewWithLeaderConfirmation for this node.
func (r *Status) confirmedView(ctx context.Context) (core.View, bool, error) {
	return viewWithLeaderConfirmation(ctx, r.Raft, r.localView)
}

// markStatusIfStale marks a leader's status as stale unless the voters have confirmed the leader. The status is
// still shown, because it may be the only explanation of why no node follows this leader.
func markStatusIfStale(s control.Status, isConfirmed bool) control.Status {
	if isConfirmed || s.Source != control.SourceLeader {
		return s
	}
	s.Source, s.AgeMS = control.SourceStale, -1
	for i := range s.Nodes {
		s.Nodes[i].Source = control.SourceStale
		if s.Nodes[i].SafeToStop {
			setStopUnknown(&s.Nodes[i], "no quorum has confirmed the leader")
		}
	}
	for i := range s.Groups {
		s.Groups[i].Source, s.Groups[i].AgeMS = s.Source, s.AgeMS
	}
	return s
}

// markExplanationIfStale is like markStatusIfStale, but for an explanation.
func markExplanationIfStale(e control.Explanation, isConfirmed bool) control.Explanation {
	if isConfirmed || e.Source != control.SourceLeader {
		return e
	}
	e.Source, e.AgeMS = control.SourceStale, -1
	if e.Service.State != "" && !e.Service.Outage {
		e.Service = (&control.Status{Source: e.Source}).ServiceOf(control.GroupStatus{Name: e.Subject})
	}
	for i := range e.Lines {
		if l := &e.Lines[i]; l.Source == control.SourceLeader {
			l.Source = control.SourceStale
		}
	}
	return e
}

// warnIfLeaderUnconfirmed adds a warning to a status that no confirmed leader has produced. Such a status lacks the leader's
// observations, so the absence of troubles in it does not mean that the cluster is healthy.
func warnIfLeaderUnconfirmed(s *control.Status) {
	catchingUp := slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Code == string(reason.CatchingUp) })
	if s.Source == control.SourceLeader || s.LacksLeaderOrQuorum() || catchingUp {
		return // In the last two cases, another condition already reports the problem.
	}
	warning := timedCondition{plan.Condition{Subject: s.Node, Reason: reason.New(reason.StatusUnconfirmed, "node", s.Node)}, s.AsOf}.render()
	insert := func(list []control.Condition) []control.Condition {
		at := slices.IndexFunc(list, func(c control.Condition) bool { return c.Severity == "info" })
		if at < 0 {
			at = len(list)
		}
		return slices.Insert(list, at, warning)
	}
	s.State, s.Conditions = control.StateDegraded, insert(s.Conditions)
	if s.Brief != nil {
		s.Brief.Conditions = insert(s.Brief.Conditions)
	}
}
