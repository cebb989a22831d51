package model

import (
	"cmp"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/deadline"
	"github.com/picket-ha/picket/integration/tier"
)

// TestEveryScheduleOfDeadline checks that no former owner answers after the short wait, unless a rule or a check is removed.
func TestEveryScheduleOfDeadline(t *testing.T) {
	s, err := bootstrapState()
	if err != nil {
		t.Fatal(err)
	}
	s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: state.Grant{Group: "web", To: s.Nodes[0].Up, Revision: s.Revision}})
	check := func(name string, without deadline.Rule, apply applyFunc) {
		t.Run(cmp.Or(name, "all rules"), func(t *testing.T) {
			o := deadline.Options{Log: s, Group: "web", Apply: apply, Declarations: 3, Without: without}
			if tier.Slow {
				o.Declarations = 4
			}
			stats, schedule := deadline.Check(o)
			if logSearch(t, stats, schedule); (schedule != nil) != (name != "") {
				t.Errorf("found a counterexample: %t, want %t", schedule != nil, name != "")
			}
		})
	}
	for _, r := range []deadline.Rule{"", deadline.ArmFirst, deadline.DisarmLast, deadline.OneAtATime, deadline.FrozenByLapse,
		deadline.ApplyFirst, deadline.AnnounceFirst, deadline.GuardBeforeAdd} {
		check(string(r), r, state.Apply)
	}
	check("a delayed declaration is refused", "", bypassCheck(func(s *state.State, cmd state.NodeDeadline) state.Command {
		s.Nodes[0].AddressDeadline.Seq = 0
		return cmd
	}))
	check("the declaration of an earlier process is refused", "", bypassCheck(func(s *state.State, cmd state.NodeDeadline) state.Command {
		cmd.Inc = s.Nodes[0].Up
		return cmd
	}))
	check("an announcement withdraws the declaration", "", wrapApply(func(s *state.State, _ state.NodeUp) func(*state.State) {
		was := s.Nodes[0].AddressDeadline
		return func(s *state.State) { s.Nodes[0].AddressDeadline = was }
	}))
}

// TestEveryScheduleOfDeadlineStart checks that a new leader's wait never begins before the last round, unless a rule is removed.
func TestEveryScheduleOfDeadlineStart(t *testing.T) {
	for _, r := range []deadline.Rule{"", deadline.AskAQuorum, deadline.CountConfigurations, deadline.CountRestarts} {
		t.Run(cmp.Or(string(r), "all rules"), func(t *testing.T) {
			stats, schedule := deadline.CheckRounds(r)
			if logSearch(t, stats, schedule); (schedule != nil) != (r != "") {
				t.Errorf("found a counterexample: %t, want %t", schedule != nil, r != "")
			}
		})
	}
}
