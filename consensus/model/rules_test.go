package model

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

var (
	fenced = Scene{"n1 runs db and is marked for fencing", append(run("n1", "db"), "log: n1 is marked for fencing")}

	// replaced is a node whose disk is in another machine than the one that its fence device switches.
	replaced = Scene{"n2 runs web in another machine and is marked for fencing", slices.Concat(
		run("n2", "web"),
		[]string{
			"the disk of n2 is put into another machine while its resources keep running",
			"n2 announces itself",
			"log: n2 is confirmed down: an operator has switched it off",
			"n2 applies the pending entries",
		},
		run("n2", "web"),
		[]string{"log: n2 is marked for fencing"},
	)}

	// late are the steps by which a machine is proven off while one of its outlets goes on again.
	late = []string{"switched off", "read off", "left of n1 comes on"}
)

// longest are the rules whose walks take as long as all others together. They run only in the slow tier.
var longest = []Rule{NoWord, SessionOver, OneClock}

// TestRules: where one rule is kept by nobody, two machines run one group. Some need a long schedule: those walks begin
// near it, and take the steps that matter.
func TestRules(t *testing.T) {
	for r, opt := range map[Rule]Options{
		TrueWord:     {},
		LastWord:     {},
		WholeLapse:   {},
		AskedSince:   {},
		NoneForDead:  {},
		AllCommitted: {},
		WholeBound:   {},
		Looked:       {},
		ReadBack:     {From: []Scene{fenced}, Steps: []string{"switched off", "read off"}},
		Quiet:        {From: []Scene{fenced}, Steps: []string{"off"}},
		OneClock:     {From: []Scene{fenced}, Steps: []string{"switched off", "read off", "somebody switches"}},
		SessionOver:  {From: Scenes[2:], Steps: append(late, "command")},
		NoWord:       {},
	} {
		if !tier.Slow && slices.Contains(longest, r) {
			continue
		}
		opt.Without = r
		t.Run(string(r), func(t *testing.T) { breaks(t, opt) })
	}
}

// TestChecks: where state.Apply has one check less, two machines run one group.
func TestChecks(t *testing.T) {
	for name, opt := range map[string]Options{
		"a group that has an owner is granted to nobody": {
			Apply: lax(func(s *state.State, cmd state.Grant) state.Command {
				*s.Group(cmd.Group) = state.Group{Name: cmd.Group}
				return cmd
			})},
		"the word of an earlier generation is refused": {
			Steps: []string{"n1 says", "daemon of n1", "n1 an", "n1 ap", "n1 as", "n1 st", "released"},
			Apply: lax(func(s *state.State, cmd state.Released) state.Command {
				cmd.Inc = s.Group(cmd.Group).Owner
				return cmd
			})},
		"only what expires is waited out": {
			Apply: lax(func(s *state.State, cmd state.Lapse) state.Command {
				s.Group(cmd.Group).Held = s.Config.Groups[web].Resources
				return cmd
			})},
		"a late announcement is refused": {
			From:  Scenes[:1],
			Steps: []string{"n1 boots", "n1 an", "db is granted to n1", "n1 ap", "n1 as", "n1 st", "arrives", "it has rebooted"},
			Apply: lax(func(s *state.State, cmd state.NodeUp) state.Command {
				s.Node(cmd.Node).Past, cmd.Start = nil, 0
				return cmd
			})},
		"the boot of another machine proves nothing": {
			Steps: []string{"n2"},
			Apply: lax(func(s *state.State, cmd state.FenceConfirm) state.Command {
				f := s.Fence(cmd.Fence)
				f.UUID = s.Node(f.Target.Node).UUID
				return cmd
			})},
		"the fence device of another machine proves nothing": {
			From: []Scene{replaced}, Steps: late,
			Apply: lax(func(s *state.State, cmd state.FenceConfirm) state.Command {
				f := s.Fence(cmd.Fence)
				f.UUID = uuids[nodeOfName(f.Target.Node)]
				return cmd
			})},
		"all power supplies have to be read off": {
			From: []Scene{fenced}, Steps: late,
			Apply: lax(func(_ *state.State, cmd state.FenceConfirm) state.Command {
				cmd.Evidence = state.Evidence{Kind: state.Human, Operator: "nobody", Why: "one was off"}
				return cmd
			})},
		"a machine is switched off or on, never both at a time": {
			From: Scenes[2:], Steps: late,
			Apply: lax(func(s *state.State, cmd state.FenceBegin) state.Command {
				s.Fences = slices.DeleteFunc(s.Fences, func(f state.Fence) bool { return f.ID != cmd.Fence })
				return cmd
			})},
	} {
		t.Run(name, func(t *testing.T) { breaks(t, opt) })
	}
}

type applier = func(state.State, uint64, state.Entry) (state.State, state.Result)

// lax is state.Apply without a check: what that refuses is tried again with a state, or a command, that passes.
func lax[C state.Command](pass func(*state.State, C) state.Command) applier {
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

func breaks(t *testing.T, opt Options) {
	t.Helper()
	opt.Depth = 12
	found, err := Walk(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d worlds\n%s", found.Worlds, strings.Join(found.Schedule, "\n"))
	if !found.Twice {
		t.Error("no two machines run one group: it guards nothing, or the walk is blind")
	}
}
