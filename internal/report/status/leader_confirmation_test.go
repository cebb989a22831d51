package status

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

type fakeVoters struct {
	committed, term uint64
	verify          func(context.Context) error
}

func (v fakeVoters) Committed() uint64                      { return v.committed }
func (v fakeVoters) Term() uint64                           { return v.term }
func (v fakeVoters) VerifyLeader(ctx context.Context) error { return v.verify(ctx) }

// TestConfirmView checks that a view is confirmed only if a quorum confirms its term and it includes all
// committed entries.
func TestConfirmView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			yes        = func(context.Context) error { return nil }
			no         = func(context.Context) error { return errors.New("there is a later term") }
			silent     = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
			leaderView = func(index uint64) core.View {
				return core.View{Leading: true, Term: 3, State: state.State{Index: index}}
			}
		)
		for name, c := range map[string]struct {
			voters fakeVoters
			views  []core.View // successive views; viewWithLeaderConfirmation must return the last
			sure   bool
		}{
			"a leader":            {fakeVoters{7, 3, yes}, []core.View{leaderView(7)}, true},
			"a follower":          {fakeVoters{7, 3, nil}, []core.View{{Term: 3}}, false},
			"just woken":          {fakeVoters{7, 3, no}, []core.View{leaderView(7), {Term: 4}}, false},
			"cut off":             {fakeVoters{7, 3, silent}, []core.View{leaderView(7)}, false},
			"elected once more":   {fakeVoters{7, 5, yes}, []core.View{leaderView(7)}, false},
			"its core is behind":  {fakeVoters{9, 3, yes}, []core.View{leaderView(7), leaderView(8), leaderView(9)}, true},
			"its core stays so":   {fakeVoters{9, 3, yes}, []core.View{leaderView(7)}, false},
			"deposed while it is": {fakeVoters{9, 3, yes}, []core.View{leaderView(7), {Term: 4, State: state.State{Index: 9}}}, false},
		} {
			calls := 0
			v, isConfirmed, err := viewWithLeaderConfirmation(t.Context(), c.voters, func(context.Context) (core.View, error) {
				calls++
				return c.views[min(calls, len(c.views))-1], nil
			})
			if want := c.views[len(c.views)-1]; err != nil || isConfirmed != c.sure || v.Term != want.Term || v.State.Index != want.State.Index {
				t.Errorf("%s: got term %d, index %d, confirmed %t, error %v; want the last view and the expected confirmation", name, v.Term, v.State.Index, isConfirmed, err)
			}
		}
	})
}

// TestMarkIfStale checks that no part of an unconfirmed leader's answer names the leader as its source.
func TestMarkIfStale(t *testing.T) {
	const leader = control.SourceLeader
	for isConfirmed, want := range map[bool]string{true: leader, false: control.SourceStale} {
		s := markStatusIfStale(control.Status{Source: leader,
			Nodes: []control.NodeStatus{{Source: leader}}, Groups: []control.GroupStatus{{Source: leader}}}, isConfirmed)
		e := markExplanationIfStale(control.Explanation{Source: leader, Lines: []control.WhyLine{{Source: leader}}}, isConfirmed)
		if s.Groups[0].AgeMS != s.AgeMS {
			t.Errorf("confirmed %t: the group's age is %d ms, want the age of the status, %d ms", isConfirmed, s.Groups[0].AgeMS, s.AgeMS)
		}
		for i, got := range []string{s.Source, s.Nodes[0].Source, s.Groups[0].Source, e.Source, e.Lines[0].Source} {
			if got != want {
				t.Errorf("confirmed %t: source %d has the unexpected value %q", isConfirmed, i, got)
			}
		}
	}
	if s := markStatusIfStale(control.Status{Source: control.SourceLog}, false); s.Source != control.SourceLog {
		t.Errorf("a status from a follower's own log has source %q, want SourceLog", s.Source)
	}
}
