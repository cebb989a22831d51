package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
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
	if got := b.nodeView("n2").State; got != "lost" {
		t.Errorf("n2 has been silent for 10s and its state is %q, want lost", got)
	}
}

// TestPresumedAnswerIsNoSignOfLife checks that a new leader, which presumes that its peers answer Raft, calls a silent
// owner online only if the answers outlast that presumption.
func TestPresumedAnswerIsNoSignOfLife(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "grant web n2"), Options{HasRecord: true})
	b.advance(secs, "n2", "n3")
	b.advance(10*secs, "n3")
	b.becomeLeader()
	b.step(RaftResponsive{Nodes: []ids.Node{"n2", "n3"}})
	b.advance(100*time.Millisecond, "n3")
	if got := b.nodeView("n2").State; got != "lost" {
		t.Errorf("just after the election, n2 is %s, want lost", got)
	}
	b.advance(b.c.timing.Dead/2, "n3")
	if got := b.nodeView("n2").State; got != "online" {
		t.Errorf("n2 answers Raft and is %s, want online", got)
	}
}

// nodeView returns the status of a node in the current plan.
func (b *testNode) nodeView(name ids.Node) plan.NodeView {
	nodes := b.c.View().WithCurrentPlan().Plan.Nodes
	return nodes[slices.IndexFunc(nodes, func(n plan.NodeView) bool { return n.Name == name })]
}
