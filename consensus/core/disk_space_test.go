package core

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// TestLeaderWithFullDiskHandsOver checks that a leader whose disk is full transfers the leadership to a node
// with free space, and gives up its group once another member has free space.
func TestLeaderWithFullDiskHandsOver(t *testing.T) {
	b := newOwningLeader(t)
	short := func(_ *testNode, hb *heartbeat.Beat) { hb.DiskShort = true }
	b.step(DiskSpace{Short: true})
	b.step(DiskSpace{})
	b.advanceWithBeats(minLeadTime+minCandidateTime, short)
	if to, _ := b.takeTransfers(); len(to) > 0 {
		t.Errorf("with low disk space the leadership was transferred to %v, want no transfer", to)
	}
	b.step(DiskSpace{Short: true, Full: true})
	b.advanceWithBeats(minCandidateTime+secs, func(_ *testNode, hb *heartbeat.Beat) { hb.DiskShort = hb.From == "n2" })
	if to, _ := b.takeTransfers(); len(to) != 1 || to[0] != "n3" {
		t.Errorf("with a full disk the leadership was transferred to %v, want [n3]", to)
	}
	if g := b.s.Group("web"); g.Owner.Node != "n1" || g.Phase != state.PhaseStarted {
		t.Errorf("web is %s on %s, want started on n1 because no other node has disk space", g.Phase, g.Owner)
	}
	b.advanceWithBeats(secs, nil)
	if g := b.s.Group("web"); g.Owner.Node != "n2" {
		t.Errorf("web is %s on %s, want it on n2", g.Phase, g.Owner)
	}
}

// TestDiskInHeartbeats checks that heartbeats report the disk space.
func TestDiskInHeartbeats(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t), Options{HasRecord: true})
	b.step(DiskSpace{Short: true, Full: true})
	if hb := b.c.Heartbeat(b.now); !hb.DiskShort || !hb.DiskFull {
		t.Errorf("got DiskShort = %t and DiskFull = %t, want both", hb.DiskShort, hb.DiskFull)
	}
}
