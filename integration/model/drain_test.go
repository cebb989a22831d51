package model

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/drain"
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/tier"
)

// TestEveryScheduleOfDrain checks that the drain model has no violation, and that it has the expected one when a check
// is removed from the state machine.
func TestEveryScheduleOfDrain(t *testing.T) {
	for _, tt := range []struct {
		name  string
		want  drain.Violation
		apply applyFunc
	}{
		{"all checks", "", state.Apply},
		{"the lock is granted only while it is free", drain.TwoPermitted,
			bypassCheck(func(s *state.State, cmd state.NodeDrain) state.Command {
				if cmd.Step == state.DrainAcquire {
					s.Drain, cmd.Entry = state.Drain{}, 0
				}
				return cmd
			})},
		{"a completed drain cannot be canceled", drain.GetsGroup,
			bypassCheck(func(_ *state.State, cmd state.NodeDrain) state.Command {
				if cmd.Step == state.DrainCancel {
					cmd.Step = state.DrainRelease
				}
				return cmd
			})},
		{"a restart of the daemon is not a return", drain.GetsGroup,
			wrapApply(func(s *state.State, cmd state.NodeUp) func(*state.State) {
				return func(s *state.State) {
					s.Drain.Returned = s.Drain.Returned || s.Drain.Node == cmd.Node && s.Drain.IsCompleted()
				}
			})},
		{"the survivors are checked when the entry is applied", drain.NoQuorum,
			bypassCheck(func(s *state.State, cmd state.NodeDrain) state.Command {
				for _, inc := range cmd.Survivors {
					s.Node(inc.Node).Leaving, s.Node(inc.Node).Left = false, false
				}
				return cmd
			})},
		{"a drained node is granted no group", drain.GetsGroup,
			bypassCheck(func(s *state.State, cmd state.Grant) state.Command {
				s.Drain = state.Drain{}
				return cmd
			})},
	} {
		t.Run(tt.name, func(t *testing.T) {
			depth := search.Unlimited
			if tt.want == "" && !tier.Slow {
				depth = 6
			}
			r := drain.Check(tt.apply, depth, tt.want)
			if logSearch(t, r.Stats, r.Schedule); r.Violated != tt.want {
				t.Errorf("the violation is %q, want %q", r.Violated, tt.want)
			}
		})
	}
}
