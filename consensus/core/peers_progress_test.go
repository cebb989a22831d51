package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
)

// newLeaderPreferringN2 returns the leader n1 of a cluster in which all nodes are up and web prefers n2.
func newLeaderPreferringN2(t *testing.T) *testNode {
	t.Helper()
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\nnode n3 ipmi-1\ngroup web n2,n1 ip1 failback\n")
	if err != nil {
		t.Fatal(err)
	}
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		t.Fatal(r.Refused)
	}
	b.becomeLeader()
	return b
}

// logStuckAt returns a modifier that makes n2 always report the given applied index.
func logStuckAt(at uint64) beatModifier {
	return func(_ *testNode, hb *heartbeat.Beat) {
		if hb.From == "n2" {
			hb.Applied = at
		}
	}
}

func (b *testNode) owner() ids.Node { return b.s.Group("web").Owner.Node }

// nodeFact returns the leader's current facts about node n.
func (b *testNode) nodeFact(n ids.Node) plan.NodeFact { return b.c.lead.nodeFact(b.s.Node(n)) }

// TestNodeWithStalledLogGetsNoGroup checks that a reachable node whose log has stalled is never granted a group
// and is not fenced. It is eligible again once it stores the log.
func TestNodeWithStalledLogGetsNoGroup(t *testing.T) {
	b := newLeaderPreferringN2(t)
	at := b.s.Index
	b.advanceWithBeats(time.Minute, logStuckAt(at))
	if b.owner() != "n1" || len(b.s.Fences) != 0 {
		t.Fatalf("web is owned by %s with %d fences, want n1 and 0", b.owner(), len(b.s.Fences))
	}
	for _, g := range b.c.View().Plan.Groups {
		if v := g.Nodes[0]; v.Node != "n2" || v.Reason.Code != reason.LogStands {
			t.Errorf("got node verdict %+v, want n2 with reason LogStands", v)
		}
	}
	if b.c.peers.isReplicating("n2") || !b.c.peers.isReplicating("n3") {
		t.Error("want n3 but not n2 to count as replicating")
	}
	b.advanceWithBeats(5*secs, nil)
	b.commitCmd(state.Released{Group: "web", Inc: b.s.Group("web").Owner, Epoch: b.s.Group("web").Epoch})
	b.advance(200*time.Millisecond, "n2", "n3")
	if b.owner() != "n2" {
		t.Errorf("web is owned by %q after n2 resumed replicating the log, want n2", b.owner())
	}
}

// TestShortLagMovesNothing checks that a node that lags only briefly, as every follower does, remains eligible.
func TestShortLagMovesNothing(t *testing.T) {
	b := newLeaderPreferringN2(t)
	var old []uint64
	b.advanceWithBeats(20*secs, func(b *testNode, hb *heartbeat.Beat) {
		if hb.From == "n2" {
			old = append(old, b.s.Index)
			hb.Applied = old[max(0, len(old)-8)] // 400 ms behind
		}
	})
	if b.owner() != "n2" || !b.c.peers.isReplicating("n2") {
		t.Errorf("web is owned by %q and n2 replicating = %t, want n2 and true", b.owner(), b.c.peers.isReplicating("n2"))
	}
}

// TestLeaderDelayDoesNotCountAsLag checks that a node's log does not count as stalled because of time in which
// the leader did not run, or while a new process of that node replays its log.
func TestLeaderDelayDoesNotCountAsLag(t *testing.T) {
	b := newLeaderPreferringN2(t)
	b.advanceWithBeats(secs, nil)
	b.commit("standby n3") // n2 cannot have this entry yet.
	b.now += 30 * secs
	b.step(ProcessDelayed{By: 30 * secs})
	if f := b.nodeFact("n2"); f.Lag >= b.c.timing.Dead || !f.IsReplicating(b.c.timing) {
		t.Errorf("after the leader was delayed for 30 s, n2 counts as lagging: %+v", f)
	}
	b.advanceWithBeats(secs, nil)
	b.advanceWithBeats(b.c.timing.Dead/2, func(_ *testNode, hb *heartbeat.Beat) {
		if hb.From == "n2" {
			hb.Session, hb.Start, hb.Applied = 9, 2, 1
		}
	})
	if f := b.nodeFact("n2"); !f.IsReplicating(b.c.timing) {
		t.Errorf("a process that has just started does not count as replicating: %+v", f)
	}
}

// TestUnresponsiveNodeCannotLeadOrVote checks that a node that does not answer Raft messages immediately stops
// being a candidate for the leadership and is not made a voter.
func TestUnresponsiveNodeCannotLeadOrVote(t *testing.T) {
	b := newLeaderPreferringN2(t)
	b.advanceWithBeats(secs, nil)
	b.step(RaftUnresponsive{[]ids.Node{"n2"}})
	if f := b.nodeFact("n2"); f.Mute < b.c.timing.Dead || b.c.peers.isReplicating("n2") || b.c.lead.isIdleCandidate(b.s.Node("n2")) {
		t.Errorf("got facts %+v and leader candidate = %t, want n2 unresponsive, not replicating and no candidate", f, b.c.lead.isIdleCandidate(b.s.Node("n2")))
	}
	b.takeActions()
	b.step(Servers{List: []Server{{"n1", true}, {"n2", false}, {"n3", false}}})
	b.advanceWithBeats(secs, nil)
	for _, a := range b.takeActions() {
		if m, ok := a.(Membership); ok && m.Name == "n2" && m.Voter {
			t.Error("n2 was made a voter although the Raft log does not reach it")
		}
	}
	b.step(RaftUnresponsive{})
	if f := b.nodeFact("n2"); f.Mute != 0 || !b.c.peers.isReplicating("n2") {
		t.Errorf("n2 responds again but still counts as unresponsive: %+v", f)
	}
}

// TestStalledVoterDoesNotCountForQuorum checks that a voter whose log has stalled does not count toward the
// quorum that remains after a shutdown.
func TestStalledVoterDoesNotCountForQuorum(t *testing.T) {
	b := newLeaderPreferringN2(t)
	b.advanceWithBeats(secs, nil)
	if b.c.lifecycle.isNeededForQuorum() {
		t.Fatal("the node counts as needed for quorum although two of three voters would remain")
	}
	at := b.s.Index
	b.commit("standby n3")
	b.advanceWithBeats(5*secs, logStuckAt(at))
	if !b.c.lifecycle.isNeededForQuorum() {
		t.Error("the node does not count as needed for quorum although n2 is stalled and only n3 would remain")
	}
}

// TestBarriersAreNotLag checks that a partner stays eligible for the witness vote and the leadership when a command follows
// many barriers.
func TestBarriersAreNotLag(t *testing.T) {
	var s shared
	const applied = 100
	for lacking := range uint64(2 * TransferLag) {
		s.st.Index = applied + 1000*lacking
		s.recordCommand(s.st.Index)
		if got, want := s.isWithinTransferLag(applied), lacking <= TransferLag; got != want {
			t.Errorf("with %d commands missing, got %v, want %v", lacking, got, want)
		}
	}
}
