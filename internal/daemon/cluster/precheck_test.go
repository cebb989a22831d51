package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestPrecheck checks that an entry is tested on the latest state and after the entries in flight, and that a
// refused entry does not affect later ones.
func TestPrecheck(t *testing.T) {
	m, _, _, _ := newRecordingStateMachine()
	var refusals []reason.Reason
	m.Refused = func(why reason.Reason) { refusals = append(refusals, why) }
	m.Check = func(_, next state.State, _ state.Command) []state.Violation {
		if len(next.Notes) > 1 {
			return []state.Violation{{Rule: "rule 99", Text: "two notes"}}
		}
		return nil
	}
	m.Apply(3, 1, encodeEntry(t, admitNode1()))
	note := func(text string) []byte { return encodeEntry(t, state.NoteCmd{Operator: "ann", Text: text}) }
	first, err := m.Precheck(note("a"))
	if err != nil {
		t.Fatal(err)
	}
	var refused *driver.RefusedError
	if _, err := m.Precheck(note("b")); !errors.As(err, &refused) || refused.Why.Code != reason.RefusedInvariant || len(refusals) != 1 {
		t.Fatalf("second note while the first is in flight: got error %v, refusals %v; want one RefusedInvariant", err, refusals)
	}
	if _, err := m.Precheck(note("c")); err == nil {
		t.Error("a second note was accepted while the first is still in flight")
	}
	first() // the first entry is now known to have been lost
	second, err := m.Precheck(note("d"))
	if err != nil {
		t.Fatalf("a note was rejected although no other note is in flight: %v", err)
	}
	m.Apply(5, 1, note("d"))
	second()
	if _, err := m.Precheck(note("e")); err == nil {
		t.Error("a second note was accepted after the first was applied")
	}
	if _, err := m.Precheck(encodeEntry(t, state.Raise{To: state.Format})); !errors.As(err, &refused) || refused.Why.Code != reason.RefusedOlder {
		t.Errorf("raising to a format that the node has not declared: got error %v, want RefusedOlder", err)
	}
	m.Apply(6, 1, encodeEntry(t, state.NodeUp{Node: "node1", Boot: "b", Session: 9, Version: state.VersionWithFormat("9.0.0")}))
	if _, err := m.Precheck(encodeEntry(t, state.DrillSurvived{})); !errors.As(err, &refused) || refused.Why.Code != reason.RefusedNotFinal {
		t.Errorf("command that would prevent a downgrade: got error %v, want RefusedNotFinal", err)
	}
}

// TestEntriesAreCheckedInBatches checks that the entries of many groups share their invariant checks, and that those checks
// still refuse a bad entry among them.
func TestEntriesAreCheckedInBatches(t *testing.T) {
	m := &StateMachine{stored: statustest.LeaderView(100).State}
	m.stored.Index = 10*256 - 30 // A checksum is due within the batch.
	var data [][]byte
	for _, g := range m.stored.Groups {
		data = append(data, encodeEntry(t, state.Revoke{Group: g.Name, Epoch: g.Epoch, For: time.Second}))
	}
	checks, forbidden := 0, true
	m.Check = func(_, next state.State, _ state.Command) []state.Violation {
		if checks++; forbidden && next.Groups[50].Phase == state.PhaseRevoked {
			return []state.Violation{{Rule: "rule 99"}}
		}
		return nil
	}
	if m.precheckAll(data) || m.pending.inFlight != 0 {
		t.Fatal("a batch with a violation was accepted or counts as in flight")
	}
	if checks, forbidden = 0, false; !m.precheckAll(data) || m.pending.inFlight != len(data) {
		t.Fatal("a valid batch was refused or does not count as in flight")
	}
	var sizes []int
	m.AppliedBatch = func(a core.AppliedBatch) { sizes = append(sizes, len(a.Entries)) }
	if results := m.ApplyAll(m.stored.Index+1, 1, data); len(results) != len(data) || checks != 2 || !slices.Equal(sizes, []int{len(data)}) {
		t.Errorf("got %d results, %d checks and batches of %v; want 2 checks and one batch", len(results), checks, sizes)
	}
}
