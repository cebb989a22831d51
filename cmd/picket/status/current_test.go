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

type voters struct {
	committed, term uint64
	round           func(context.Context) error
}

func (v voters) Committed() uint64                      { return v.committed }
func (v voters) Term() uint64                           { return v.term }
func (v voters) VerifyLeader(ctx context.Context) error { return v.round(ctx) }

// TestConfirmed: a view is current only where a majority confirms its term, and it holds what is committed.
func TestConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			yes    = func(context.Context) error { return nil }
			no     = func(context.Context) error { return errors.New("there is a later term") }
			silent = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
			leads  = func(index uint64) core.View {
				return core.View{Leading: true, Term: 3, State: state.State{Index: index}}
			}
		)
		for name, c := range map[string]struct {
			voters voters
			views  []core.View // one after the other; the last one is to be returned
			sure   bool
		}{
			"a leader":            {voters{7, 3, yes}, []core.View{leads(7)}, true},
			"a follower":          {voters{7, 3, nil}, []core.View{{Term: 3}}, false},
			"just woken":          {voters{7, 3, no}, []core.View{leads(7), {Term: 4}}, false},
			"cut off":             {voters{7, 3, silent}, []core.View{leads(7)}, false},
			"elected once more":   {voters{7, 5, yes}, []core.View{leads(7)}, false},
			"its core is behind":  {voters{9, 3, yes}, []core.View{leads(7), leads(8), leads(9)}, true},
			"its core stays so":   {voters{9, 3, yes}, []core.View{leads(7)}, false},
			"deposed while it is": {voters{9, 3, yes}, []core.View{leads(7), {Term: 4, State: state.State{Index: 9}}}, false},
		} {
			looks := 0
			v, sure, err := confirmed(t.Context(), c.voters, func(context.Context) (core.View, error) {
				looks++
				return c.views[min(looks, len(c.views))-1], nil
			})
			if want := c.views[len(c.views)-1]; err != nil || sure != c.sure || v.Term != want.Term || v.State.Index != want.State.Index {
				t.Errorf("%s: term %d, index %d, sure %t, %v", name, v.Term, v.State.Index, sure, err)
			}
		}
	})
}

// TestMarks: nothing that an unconfirmed leader says is called the leader's.
func TestMarks(t *testing.T) {
	const leader = control.SourceLeader
	for sure, want := range map[bool]string{true: leader, false: control.SourceStale} {
		s := markStatus(control.Status{Source: leader,
			Nodes: []control.NodeStatus{{Source: leader}}, Groups: []control.GroupStatus{{Source: leader}}}, sure)
		e := markExplanation(control.Explanation{Source: leader, Lines: []control.WhyLine{{Source: leader}}}, sure)
		if s.Groups[0].AgeMS != s.AgeMS {
			t.Errorf("sure %t: the group is %d ms old in a status that is %d ms old", sure, s.Groups[0].AgeMS, s.AgeMS)
		}
		for i, got := range []string{s.Source, s.Nodes[0].Source, s.Groups[0].Source, e.Source, e.Lines[0].Source} {
			if got != want {
				t.Errorf("sure %t: source %d is %q", sure, i, got)
			}
		}
	}
	if s := markStatus(control.Status{Source: control.SourceLog}, false); s.Source != control.SourceLog {
		t.Errorf("a follower's own log is called %q", s.Source)
	}
}
