package core

import (
	"fmt"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestMemoryIsBounded checks that the leader's own data stays bounded while one node is repeatedly fenced and
// rebooted, and that an attempt in progress is not pruned.
func TestMemoryIsBounded(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c uuid=3", "up n1 boot=a session=77", "up n2 boot=b0 uuid=2", "standby n1"), Options{HasRecord: true})
	b.becomeLeader()
	const rounds = 3 * state.MaxFences
	for i := range rounds {
		b.holdProposals = true // Keep the planner's own proposals out of the log.
		b.commit("intent n2 why=OPERATOR_FENCE op=ann")
		b.commit("begin n2 exec=n1 dev=ipmi-1")
		if n := len(b.c.exec.attempts); n == 0 {
			t.Fatal("the attempt was not started")
		}
		f := b.s.Fences[len(b.s.Fences)-1]
		if b.c.exec.attempts[attemptKey{f.ID, 1}] == nil {
			t.Fatalf("round %d: the attempt in progress was pruned", i)
		}
		b.commit("end n2 1 off guid=2")
		b.commit("confirm n2 off=1")
		b.commit(fmt.Sprintf("up n2 boot=b%d uuid=2", i+1))
		b.proposals = nil
		b.takeActions()
	}
	m := &b.c.lead.times
	for what, n := range map[string]int{"intent": len(m.intent), "end": len(m.lastEnd), "proof": len(m.offReading), "begin": len(m.attemptBegin), "after": len(m.heardBoot),
		"up": len(m.generation), "grant": len(m.grant), "order": len(m.order), "silent": len(b.c.peers.silentSince), "attempts": len(b.c.exec.attempts), "stands": len(b.c.lead.permittedAt)} {
		if n > state.MaxFences+1 {
			t.Errorf("got %d entries in map %s after %d fences, want at most MaxFences+1", n, what, rounds)
		}
	}
	if len(m.intent) == 0 || len(m.attemptBegin) == 0 {
		t.Error("timestamps of fences that are still in the state were pruned")
	}
}
