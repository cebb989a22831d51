package status

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
)

// confirmTimeout bounds the wait for the voters. It is below leaderCallTimeout: a follower hears of a leader that they do not confirm.
const confirmTimeout = time.Second

// Voters is what raft has to say before an answer may call itself current.
type Voters interface {
	Committed() uint64
	VerifyLeader(context.Context) error
	Term() uint64
}

// confirmView returns what this node sees, and whether that holds all that the cluster had committed when it was called. Only a
// leader can know, and its own belief is not enough: one that was cut off, or has just woken, may have a successor. So a
// majority confirms its term, by a round in which nothing is written.
func confirmView(ctx context.Context, voters Voters, view func(context.Context) (core.View, error)) (core.View, bool, error) {
	v, err := view(ctx)
	if err != nil || !v.Leading {
		return v, false, err
	}
	confirmCtx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	term, committed := v.Term, voters.Committed()
	isConfirmed := voters.VerifyLeader(confirmCtx) == nil && voters.Term() == term
	if !isConfirmed { // it may have learnt of its successor
		v, err = view(ctx)
		return v, false, err
	}
	for v.State.Index < committed { // on its way from the log to the core
		select {
		case <-confirmCtx.Done():
			return v, false, nil
		case <-time.After(time.Millisecond):
		}
		if v, err = view(ctx); err != nil {
			return v, false, err
		}
	}
	return v, v.Leading, nil
}

// confirmedView is confirmed for this node.
func (r *Status) confirmedView(ctx context.Context) (core.View, bool, error) {
	return confirmView(ctx, r.Raft, r.localView)
}

// markStatusIfStale calls stale what a leader says of which the voters are not sure. It is still shown: it may be all that tells why
// nobody follows.
func markStatusIfStale(s control.Status, isConfirmed bool) control.Status {
	if isConfirmed || s.Source != control.SourceLeader {
		return s
	}
	s.Source, s.AgeMS = control.SourceStale, -1
	for i := range s.Nodes {
		s.Nodes[i].Source = control.SourceStale
	}
	for i := range s.Groups {
		s.Groups[i].Source, s.Groups[i].AgeMS = s.Source, s.AgeMS
	}
	return s
}

// markExplanationIfStale is markStatusIfStale for an explanation.
func markExplanationIfStale(e control.Explanation, isConfirmed bool) control.Explanation {
	if isConfirmed || e.Source != control.SourceLeader {
		return e
	}
	e.Source, e.AgeMS = control.SourceStale, -1
	for i := range e.Lines {
		if l := &e.Lines[i]; l.Source == control.SourceLeader {
			l.Source = control.SourceStale
		}
	}
	return e
}
