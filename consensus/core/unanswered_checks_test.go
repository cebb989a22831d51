package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestFenceRecordsUnansweredCheck checks that a node that becomes the leader when an owner fails records for how long
// the owner's health check had been unanswered, unless the check had succeeded in the meantime.
func TestFenceRecordsUnansweredCheck(t *testing.T) {
	for _, recovered := range []bool{false, true} {
		b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "grant web n2"), Options{HasRecord: true})
		b.advance(10*secs, "n2", "n3")
		b.step(Received{From: "n2", Msg: Message{Unanswered: 6 * secs}})
		if recovered {
			b.advance(10*secs, "n2", "n3")
		}
		b.becomeLeader()
		var intent state.FenceIntent
		silentSince := b.now
		for intent.Target.Node == "" && b.now < silentSince+time.Minute {
			b.sendBeat("n3", "c", "n2")
			b.advance(50 * time.Millisecond)
			for _, a := range b.takeActions() {
				if p, ok := a.(Propose); ok && intent.Target.Node == "" {
					intent, _ = p.Cmd.(state.FenceIntent)
				}
			}
		}
		want := b.now - silentSince + 6*secs
		if recovered {
			want = 0
		}
		got, _ := time.ParseDuration(intent.Reason.Get("check_unanswered"))
		if intent.Target.Node != "n2" || (got-want).Abs() > secs/2 {
			t.Errorf("recovered %v: got the fence %+v, want one of n2 with check_unanswered=%s", recovered, intent, want)
		}
	}
}
