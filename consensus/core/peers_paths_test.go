package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
)

// stateWithOwnerN2 returns a cluster in which n2 runs web.
func stateWithOwnerN2(t *testing.T) state.State {
	return clusterState(t, "up n2 boot=b uuid=2", "up n3 boot=c", "grant web n2", "started web")
}

// beatWithoutPath returns the heartbeat that n3 sends after five seconds without a path to n2. It calls
// eachStep before every tick.
func beatWithoutPath(t *testing.T, eachStep func(b *testNode)) heartbeat.Beat {
	b := newTestNode(t, "n3", stateWithOwnerN2(t), Options{HasRecord: true})
	b.step(Paths{[]heartbeat.Path{{Peer: "n1", Interface: "eth0"}}})
	if silent := b.c.Heartbeat(b.now).Silent; len(silent) != 0 {
		t.Errorf("a node that has just started reports %v as unreachable", silent)
	}
	for range 100 {
		eachStep(b)
		b.advance(50*time.Millisecond, "n1")
	}
	return b.c.Heartbeat(b.now)
}

// simulateOwnerFailure runs the leader n1 for 30 s after the owner n2 has stopped sending heartbeats. The fence
// device of n2 works, and n3 keeps sending the silent nodes and links of beat.
func simulateOwnerFailure(t *testing.T, beat heartbeat.Beat) *testNode {
	b := newTestNode(t, "n1", stateWithOwnerN2(t), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(2*time.Second, "n2", "n3")
	for end := b.now + 30*time.Second; b.now < end; {
		b.now += 50 * time.Millisecond
		b.seq++
		b.step(Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "n3", Boot: "c", Start: 1, Seq: b.seq + uint64(b.now),
			Session: 5, Echo: session, Applied: b.s.Index, Silent: beat.Silent, Links: beat.Links}})
		b.step(Tick{})
		for _, a := range b.takeActions() {
			if p, ok := a.(Power); ok {
				r := offReport(fencing.IdentityMatched)
				r.GUID = scenario.ExpandUUID("2")
				b.step(PowerDone{Fence: p.Fence, N: p.N, Report: r})
			}
		}
	}
	return b
}

// TestVoterWithoutPathAbstains checks that a voter without a path to a node neither confirms that the node is
// silent nor blocks the confirmation of its fence.
func TestVoterWithoutPathAbstains(t *testing.T) {
	beat := beatWithoutPath(t, func(*testNode) {})
	if !slices.Equal(beat.Silent, []ids.Node{"n2"}) || hasLinkTo(beat, "n2") {
		t.Fatalf("n3 reports %v as unreachable with links %v, want [n2] and no link to n2", beat.Silent, beat.Links)
	}
	b := simulateOwnerFailure(t, beat)
	if owner := b.s.Group("web").Owner.Node; owner != "n1" {
		t.Errorf("web is owned by %q, want n1", owner)
	}
	if why := b.s.Fences[0].Reason.Code; why != "LOST_LEASE" {
		t.Errorf("n2 is fenced for %s, want LOST_LEASE because no node confirmed that it is unreachable", why)
	}
}

// TestLeaderWithoutPathHandsOver checks that a leader without a path to a node transfers the leadership to a
// voter that can reach the node, but only after it has led for a lease period.
func TestLeaderWithoutPathHandsOver(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.step(Paths{[]heartbeat.Path{{Peer: "n2", Interface: "eth0"}}})
	b.becomeLeader()
	b.advanceWithBeats(b.c.timing.Lease-secs, nil)
	if to, _ := b.takeTransfers(); len(to) > 0 {
		t.Fatalf("the leadership was transferred to %v too early", to)
	}
	b.advanceWithBeats(4*secs, nil)
	if to, idle := b.takeTransfers(); !slices.Equal(to, []ids.Node{"n2"}) || idle != 0 {
		t.Errorf("the leadership was transferred to %v with %d LeaderMoves events, want [n2] and 0", to, idle)
	}
}

// TestOffPathHeartbeatBlocksFence checks that a heartbeat from a boot blocks the confirmation of its fence even
// if it arrives outside any known path, and that a replayed heartbeat does not.
func TestOffPathHeartbeatBlocksFence(t *testing.T) {
	beat := beatWithoutPath(t, func(b *testNode) { b.step(OffPath{From: "n2", Boot: "b", Seq: uint64(b.now)}) })
	if len(beat.Silent) != 0 {
		t.Fatalf("n3 reports %v as unreachable although it receives heartbeats from n2", beat.Silent)
	}
	b := simulateOwnerFailure(t, beat)
	if owner := b.s.Group("web").Owner.Node; owner != "n2" || !b.s.Fences[0].IsOpen() {
		t.Errorf("web is owned by %q, want n2 and an open fence because n3 receives heartbeats from n2", owner)
	}
	if beat := beatWithoutPath(t, func(b *testNode) { b.step(OffPath{From: "n2", Boot: "b", Seq: 7}) }); len(beat.Silent) != 1 {
		t.Errorf("n3 accepted a replayed heartbeat as a sign that n2 is alive")
	}
}
