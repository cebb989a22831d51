package core

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestNoteIsJournaled checks that leaders and followers both log a note about an operator's action that changes
// no state, such as a drill, with its index and the operator's name.
func TestNoteIsJournaled(t *testing.T) {
	for _, lead := range []bool{true, false} {
		b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
		b.advance(secs, "n2", "n3")
		b.becomeFollower()
		if lead {
			b.becomeLeader()
		}
		b.advance(secs, "n2", "n3")
		b.takeActions()
		b.commitCmd(state.NoteCmd{Operator: "root(uid 0)", Text: "drill of the watchdog of n2"})
		said := 0
		for _, a := range b.takeActions() {
			if j, ok := a.(Journal); ok && j.Index == b.s.Index && j.Text == "drill of the watchdog of n2, by root(uid 0)" {
				said++
			}
		}
		wantCount(t, "the note is told", said, 1)
	}
}

// TestHistoryIsMarked checks that entries that a node applies before its own announcement carry the time of
// their proposal, even if the node already counts as caught up, as it can after all nodes have restarted. Later
// entries do not.
func TestHistoryIsMarked(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	wantTimes := func(want ...int64) {
		t.Helper()
		b.takeActions()
		b.commitCmd(state.NoteCmd{Operator: "root(uid 0)", Text: "drill"})
		var at []int64
		for _, a := range b.takeActions() {
			if j, ok := a.(Journal); ok && j.Index == b.s.Index {
				at = append(at, j.At)
			}
		}
		if !slices.Equal(at, want) {
			t.Errorf("got journal timestamps %v, want %v", at, want)
		}
	}
	wantTimes(b.now.Milliseconds())
	b.becomeFollower()
	b.advance(secs, "n2", "n3")
	wantTimes(b.now.Milliseconds())
	b.advance(secs, "n2", "n3")
	b.commitReports()
	wantTimes(0)
}
