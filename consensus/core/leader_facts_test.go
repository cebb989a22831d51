package core

import (
	"testing"
	"time"
)

// TestReplayedGrantIsNoSignOfLife checks that a leader does not call a silent owner online merely because it has
// just applied the owner's grant, as it does when it replays the Raft log after a restart.
func TestReplayedGrantIsNoSignOfLife(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.advance(secs, "n2", "n3")
	b.advance(10*secs, "n3")
	b.commit("grant web n2")
	b.becomeLeader()
	b.advance(100*time.Millisecond, "n3")
	var got string
	for _, n := range b.c.View().WithCurrentPlan().Plan.Nodes {
		if n.Name == "n2" {
			got = n.State
		}
	}
	if got != "lost" {
		t.Errorf("n2 has been silent for 10s and its state is %q, want lost", got)
	}
}
