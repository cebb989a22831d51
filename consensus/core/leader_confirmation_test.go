package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestConfirmationTimeAdvancesBesideLaterExpiry checks that the leader keeps recording and reporting the time of a pending
// confirmation after a later entry has started a time limit of its own.
func TestConfirmationTimeAdvancesBesideLaterExpiry(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "want web stopped"), Options{HasRecord: true})
	b.becomeLeader()
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: b.s.Config, ConfirmWithin: time.Minute})
	b.commit("standby n2 for=1h")
	b.advance(30*secs, "n2", "n3")
	p := b.s.Confirmation
	if p.Elapsed < 20*secs {
		t.Errorf("after 30s, the Raft log records %v, want at least 20s", p.Elapsed)
	}
	if left := b.c.View().Facts.ConfirmationTimeLeft(p); left < 30*secs || left > 31*secs {
		t.Errorf("after 30s, %v are left, want about 30s", left)
	}
}

// TestNoRollbackThatStopsAGroupWhileDiverged checks that picket does not stop a group on its own initiative at a time when it
// refuses to start any.
func TestNoRollbackThatStopsAGroupWhileDiverged(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=a uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup www n1,n2 ip1\nsource renamed\n")
	if err != nil {
		t.Fatal(err)
	}
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf, ConfirmWithin: 10 * time.Second})
	b.becomeLeader()
	b.advance(3*secs, "n2", "n3")
	if g := b.s.Group("www"); g.Phase != state.PhaseStarted {
		t.Fatalf("setup: www is %q", g.Phase)
	}
	b.step(Received{From: "n3", Msg: Message{Checksum: &Checksum{Version: state.ChecksumVersion, Index: b.s.Index, Sum: "other", Reply: true}}})
	if want := (plan.Divergence{Node: "n3", Index: b.s.Index}); len(b.c.checksums.divergedNodes()) != 1 {
		t.Fatalf("setup: want the divergence %v", want)
	}
	b.advance(20*secs, "n2", "n3")
	if g := &b.s.Groups[0]; g.Phase != state.PhaseStarted {
		t.Errorf("the automatic rollback has stopped the address, and group %s is not granted: %s", g.Name, b.c.lead.plan.Groups[0].Reason)
	}
}
