package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
)

// TestAttemptHasOneDeadline checks that a command that is resent within an attempt needs a new permission and
// gets only the remaining time. A fence device that acknowledges commands without acting on them must not delay
// the next device for longer.
func TestAttemptHasOneDeadline(t *testing.T) {
	s := clusterState(t, "up n3 boot=c uuid=3", "up n1 boot=a session=77", "up n2 boot=b uuid=2", "standby n1", "grant web n2", "intent n2 why=LOST_SILENT", "begin n2 exec=n1 dev=ipmi-1")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.holdProposals = true
	b.becomeLeader()
	b.commit("end n2 1 failed")
	b.commit("begin n2 exec=n1 dev=ipmi-1")
	f := b.s.Fences[0]
	ask := func() GateAnswer {
		t.Helper()
		b.takeActions()
		b.step(GateAsked{Fence: f.ID, N: 2, Token: uint64(b.now)})
		for _, a := range b.takeActions() {
			if v, ok := a.(Verify); ok {
				b.step(Verified{Nonce: v.Nonce, OK: true})
			}
		}
		for _, a := range b.takeActions() {
			if g, ok := a.(GateAnswer); ok {
				return g
			}
		}
		t.Fatalf("the gate request at %v was not answered", b.now)
		return GateAnswer{}
	}
	first := ask()
	if !first.OK || first.Until != b.now+plan.AttemptDeadline {
		t.Fatalf("first gate request at %v: got %+v, want permission until the attempt deadline", b.now, first)
	}
	b.advance(6*time.Second, "n3")
	if again := ask(); !again.OK || again.Until != first.Until {
		t.Errorf("second gate request at %v: got %+v, want permission until the original deadline %v", b.now, again, first.Until)
	}
	b.advance(10*time.Second, "n3")
	if late := ask(); late.OK {
		t.Errorf("gate request after the deadline %v, at %v: got %+v, want a refusal", first.Until, b.now, late)
	}
}
