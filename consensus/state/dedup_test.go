package state_test

import (
	"fmt"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestCommandIDAppliesOnce checks that only the first accepted entry with a given ID is applied, even across a
// snapshot, until the ID drops out of State.Done.
func TestCommandIDAppliesOnce(t *testing.T) {
	s := state.State{Format: 7, Nodes: []state.Node{{Name: "n1", Role: state.Member, Version: "0.1.0+format7"}}}
	do := func(id string, cmd state.Command) reason.Code {
		t.Helper()
		b, err := state.Encode(state.Entry{Cmd: cmd, ID: id})
		if err != nil {
			t.Fatal(err)
		}
		e, err := state.Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		before, was := s, s.Digest()
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, e); before.Digest() != was {
			t.Fatal("Apply modified its input state")
		}
		return r.Refused.Code
	}
	standby, online := state.NodeMode{Node: "n1", Standby: true}, state.NodeMode{Node: "n1"}
	if code := do("a", standby); code != reason.RefusedOlder || s.AppliedCommands != nil {
		t.Fatalf("refusal = %q, want RefusedOlder: a format 7 binary exits on a command ID", code)
	}
	s.Format = 8
	if do("a", state.NodeMode{Node: "n9"}) != reason.RefusedUnknown || s.IndexOfCommand("a") != 0 {
		t.Fatal("a command for an unknown node was not refused, or was recorded as applied")
	}
	if do("a", standby) != "" || s.IndexOfCommand("a") != s.Index || do("", online) != "" || len(s.AppliedCommands) != 1 {
		t.Fatalf("done: %v", s.AppliedCommands)
	}
	b, err := state.EncodeState(s)
	if err == nil {
		s, err = state.DecodeState(b)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range state.MaxAppliedCommands {
		if do("a", standby) != reason.RefusedRepeated || s.Nodes[0].Standby {
			t.Fatalf("a duplicate command was not refused after %d other commands", i)
		}
		do(fmt.Sprint(i), online)
	}
	if len(s.AppliedCommands) != state.MaxAppliedCommands || s.IndexOfCommand("a") != 0 {
		t.Errorf("the state keeps %d command IDs, want MaxAppliedCommands with the oldest evicted", len(s.AppliedCommands))
	}
}

// TestCommandIDGoldenBytes checks that the encoding of an entry with an ID does not change, because existing
// logs contain it.
func TestCommandIDGoldenBytes(t *testing.T) {
	b, err := state.Encode(state.Entry{At: 1700000000123, Cmd: state.NodeMode{Node: "n1", Operator: "op"}, ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "18_NodeMode_id", b)
}
