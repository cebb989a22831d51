package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestShutdownWithoutLeader checks that a node without a leader still stops its group, and reports the exit as
// not clean.
func TestShutdownWithoutLeader(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.step(Leadership{Term: 3})
	b.step(Shutdown{})
	b.advance(3 * b.c.timing.Lease)
	clean, exits, stops := false, 0, 0
	for _, a := range b.takeActions() {
		switch a := a.(type) {
		case Exit:
			clean, exits = a.Clean, exits+1
		case Run:
			stops++
		}
	}
	if exits != 1 || clean || stops != 1 {
		t.Errorf("got %d exits, clean = %t and %d stops; want 1 unclean exit and 1 stop", exits, clean, stops)
	}
}

// TestShutdownBeforeFirstAnnouncement checks that a shutdown before the announcement is clean on a node's first
// start, when it cannot own anything, but not on a later start.
func TestShutdownBeforeFirstAnnouncement(t *testing.T) {
	for start, clean := range map[uint64]bool{1: true, 2: false} {
		b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{Start: start})
		b.step(Shutdown{})
		b.advance(secs)
		var exits []bool
		for _, a := range b.takeActions() {
			if e, ok := a.(Exit); ok {
				exits = append(exits, e.Clean)
			}
		}
		if len(exits) != 1 || exits[0] != clean {
			t.Errorf("start %d: got exits with clean = %v, want one exit with clean = %t", start, exits, clean)
		}
	}
}

// TestShutdownWaitsForOpenFence checks that a node that was ready to exit while there was no leader stays if a
// new leader needs its vote to finish a fence, even if the log already records that the node has left.
func TestShutdownWaitsForOpenFence(t *testing.T) {
	for name, left := range map[string]bool{"not told yet": false, "told": true} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2", "started web"), Options{HasRecord: true})
			b.becomeFollower()
			b.commitReports()
			b.commit("intent n2 why=LOST_SILENT")
			b.step(Leadership{Term: 3})
			b.step(Shutdown{})
			b.advance(b.c.timing.Lease+secs, "n3")
			if b.c.reports.pendingCmd("left") == nil {
				t.Fatal("the node has no pending report that it is leaving")
			}
			b.step(Leadership{Leader: "n3", Term: 4})
			if left { // The report was already in flight.
				b.commitCmd(state.NodeLeave{Inc: b.c.inc, Done: true})
			}
			b.advance(2*secs, "n3")
			if d := b.takeTrace(); countLines(d, "Exit") != 0 || b.c.reports.pendingCmd("left") != nil {
				t.Fatalf("the node exits or leaves while a fence is open:\n%s", d)
			}
			b.commit("confirm n2 human=ann reason=cord_pulled")
			b.advance(100*time.Millisecond, "n3")
			if !left {
				b.commitReports()
				b.advance(100*time.Millisecond, "n3")
			}
			wantCount(t, "exits", countLines(b.takeTrace(), "Exit"), 1)
		})
	}
}
