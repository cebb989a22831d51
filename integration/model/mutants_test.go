package model

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

var (
	markedForFencing = Scenario{"n1 runs db and is marked for fencing", append(grantAndStartSteps("n1", "db"), "log: n1 is marked for fencing")}

	// diskMovedToSpare has a node whose disk is no longer in the machine that its fence device controls.
	diskMovedToSpare = Scenario{"n2 runs web in another machine and is marked for fencing", slices.Concat(
		grantAndStartSteps("n2", "web"),
		[]string{
			"the disk of n2 is put into another machine while its resources keep running",
			"n2 announces itself",
			"log: n2 is confirmed down: an operator has switched it off",
			"n2 applies the pending entries",
		},
		grantAndStartSteps("n2", "web"),
		[]string{"log: n2 is marked for fencing"},
	)}

	// latePowerOnSteps selects the steps by which a machine is confirmed off while one of its outlets is
	// switched back on.
	latePowerOnSteps = []string{"switched off", "read off", "left of n1 comes on"}
)

// slowRules lists the rules whose searches take as long as all the others together. They are tested only in the
// slow tier.
var slowRules = []Rule{NoVoteAfterRestore, AttemptOutlastsCommand, SimultaneousReadings}

// TestOwnershipMutants checks that removing any one rule lets two machines run the same group. Where that needs
// a long schedule, the search starts close to the violation and takes only the relevant steps.
func TestOwnershipMutants(t *testing.T) {
	for r, opt := range map[Rule]Options{
		ReleaseAfterStop:       {},
		NoStartAfterRelease:    {},
		ReturnOnlyNewGrants:    {From: Scenarios[1:2], StepFilter: []string{"daemon of n1", "n1 an", "notice", "released"}},
		NoStartAfterReturn:     {From: Scenarios[:1], StepFilter: []string{"n1 a", "n1 st", "notice", "granted to n1", "released"}},
		FullExpiryWait:         {},
		WithdrawBeforeRelease:  {},
		AnswersExpire:          {},
		LeaseAfterGrant:        {},
		NoLeaseIfMarked:        {},
		ApplyBeforeUsingLease:  {},
		FullWatchdogWait:       {},
		OperatorVerifies:       {},
		ReadBack:               {From: []Scenario{markedForFencing}, StepFilter: []string{"switched off", "read off"}},
		HeartbeatRefutesOff:    {From: []Scenario{markedForFencing}, StepFilter: []string{"off"}},
		SimultaneousReadings:   {From: []Scenario{markedForFencing}, StepFilter: []string{"switched off", "read off", "somebody switches"}},
		AttemptOutlastsCommand: {From: Scenarios[2:], StepFilter: append(latePowerOnSteps, "command")},
		NoVoteAfterRestore:     {},
	} {
		if !tier.Slow && slices.Contains(slowRules, r) {
			continue
		}
		opt.Without = r
		t.Run(string(r), func(t *testing.T) { expectSplitBrain(t, opt) })
	}
}

// TestOwnershipChecks checks that removing any one of these checks from state.Apply lets two machines run the
// same group.
func TestOwnershipChecks(t *testing.T) {
	for name, opt := range map[string]Options{
		"a group that has an owner is granted to nobody": {
			Apply: bypassCheck(func(s *state.State, cmd state.Grant) state.Command {
				*s.Group(cmd.Group) = state.Group{Name: cmd.Group}
				return cmd
			})},
		"a release by an earlier generation is refused": {
			StepFilter: []string{"n1 says", "daemon of n1", "n1 an", "n1 ap", "n1 as", "n1 st", "released"},
			Apply: bypassCheck(func(s *state.State, cmd state.Released) state.Command {
				cmd.Inc = s.Group(cmd.Group).Owner
				return cmd
			})},
		"only a group whose resources expire can lapse": {
			Apply: bypassCheck(func(s *state.State, cmd state.Lapse) state.Command {
				s.Group(cmd.Group).Held = s.Config.Groups[web].Resources
				return cmd
			})},
		"a late announcement is refused": {
			From:       Scenarios[:1],
			StepFilter: []string{"n1 boots", "n1 an", "db is granted to n1", "n1 ap", "n1 as", "n1 st", "arrives", "it has rebooted"},
			Apply: bypassCheck(func(s *state.State, cmd state.NodeUp) state.Command {
				s.Node(cmd.Node).PastBoots, cmd.Start = nil, 0
				return cmd
			})},
		"the boot of another machine proves nothing": {
			StepFilter: []string{"n2"},
			Apply: bypassCheck(func(s *state.State, cmd state.FenceConfirm) state.Command {
				f := s.Fence(cmd.Fence)
				f.UUID = s.Node(f.Target.Node).UUID
				return cmd
			})},
		"the fence device of another machine proves nothing": {
			From: []Scenario{diskMovedToSpare}, StepFilter: latePowerOnSteps,
			Apply: bypassCheck(func(s *state.State, cmd state.FenceConfirm) state.Command {
				f := s.Fence(cmd.Fence)
				f.UUID = uuids[nodeIndex(f.Target.Node)]
				return cmd
			})},
		"all power supplies have to be read off": {
			From: []Scenario{markedForFencing}, StepFilter: latePowerOnSteps,
			Apply: bypassCheck(func(_ *state.State, cmd state.FenceConfirm) state.Command {
				cmd.Evidence = state.Evidence{Kind: state.Human, Operator: "nobody", Why: "one was off"}
				return cmd
			})},
		"a machine is switched off or on, never both at a time": {
			From: Scenarios[2:], StepFilter: latePowerOnSteps,
			Apply: bypassCheck(func(s *state.State, cmd state.FenceBegin) state.Command {
				s.Fences = slices.DeleteFunc(s.Fences, func(f state.Fence) bool { return f.ID != cmd.Fence })
				return cmd
			})},
	} {
		t.Run(name, func(t *testing.T) { expectSplitBrain(t, opt) })
	}
}

type applyFunc = func(state.State, uint64, state.Entry) (state.State, state.Result)

// bypassCheck returns state.Apply without one of its checks. When a command of type C is refused, it is retried
// after pass has edited the state or the command so that the check succeeds.
func bypassCheck[C state.Command](pass func(*state.State, C) state.Command) applyFunc {
	return func(s state.State, index uint64, e state.Entry) (state.State, state.Result) {
		next, r := state.Apply(s, index, e)
		if cmd, ok := e.Cmd.(C); ok && !r.OK() {
			s.Nodes, s.Groups, s.Fences = slices.Clone(s.Nodes), slices.Clone(s.Groups), slices.Clone(s.Fences)
			e.Cmd = pass(&s, cmd)
			return state.Apply(s, index, e)
		}
		return next, r
	}
}

// expectSplitBrain fails the test unless the search finds a schedule in which two machines run the same group.
func expectSplitBrain(t *testing.T, opt Options) {
	t.Helper()
	opt.Depth = 12
	result, err := Check(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d states\n%s", result.States, strings.Join(result.Schedule, "\n"))
	if !result.SplitBrain {
		t.Error("no split brain was found: the rule is unnecessary, or the search cannot detect its violation")
	}
}
