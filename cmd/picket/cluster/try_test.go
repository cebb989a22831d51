package cluster

import (
	"errors"
	"testing"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestTry: an entry is judged on the newest state, and behind those that are under way; what is refused leaves no trace.
func TestTry(t *testing.T) {
	m, _, _, _ := recorder()
	var told []reason.Reason
	m.Refused = func(why reason.Reason) { told = append(told, why) }
	m.Check = func(_, next state.State, _ state.Command) []state.Violation {
		if len(next.Notes) > 1 {
			return []state.Violation{{Rule: "rule 99", Text: "two notes"}}
		}
		return nil
	}
	m.Apply(3, 1, entry(t, admission()))
	note := func(text string) []byte { return entry(t, state.NoteCmd{Operator: "ann", Text: text}) }
	first, err := m.Try(note("a"))
	if err != nil {
		t.Fatal(err)
	}
	var no *driver.RefusedError
	if _, err := m.Try(note("b")); !errors.As(err, &no) || no.Why.Code != reason.RefusedInvariant || len(told) != 1 {
		t.Fatalf("a second note behind the first: %v, told %v", err, told)
	}
	if _, err := m.Try(note("c")); err == nil {
		t.Error("the first one is under way still")
	}
	first() // its outcome is known: it was lost
	second, err := m.Try(note("d"))
	if err != nil {
		t.Fatalf("one note alone: %v", err)
	}
	m.Apply(5, 1, note("d"))
	second()
	if _, err := m.Try(note("e")); err == nil {
		t.Error("a second note on the newest state")
	}
	if _, err := m.Try(entry(t, state.Raise{To: 7})); !errors.As(err, &no) || no.Why.Code != reason.RefusedOlder {
		t.Errorf("a format that the node has not declared: %v", err)
	}
	m.Apply(6, 1, entry(t, state.NodeUp{Node: "node1", Boot: "b", Session: 9, Version: state.VersionWithFormat("9.0.0")}))
	if _, err := m.Try(entry(t, state.Lapse{Group: "web"})); !errors.As(err, &no) || no.Why.Code != reason.RefusedNotFinal {
		t.Errorf("a command that the version to which the node may go back does not know: %v", err)
	}
}
