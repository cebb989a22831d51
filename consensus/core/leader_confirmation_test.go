package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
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
