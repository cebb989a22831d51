package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
)

// TestRepairEndsBackoff checks that a failed start is retried as soon as an examination no longer finds its cause, and only once.
func TestRepairEndsBackoff(t *testing.T) {
	b := newOwningLeader(t)
	resource := b.s.Config.Group("web").Resources[0].ID
	failStart := func() {
		b.commit("cleanup web")
		b.commit("move web n2")
		b.advanceWithBeats(time.Second, nil)
		b.commit("startfailed web of=ip1 cause=unfit")
	}
	failStart()
	isRepaired := func(list ...plan.StartBlocker) bool {
		b.step(StartBlockers(list))
		b.advanceWithBeats(50*time.Millisecond, nil)
		return b.c.View().Facts.Failures[0].Repaired
	}
	cause, other := plan.StartBlocker{Group: "web", Resource: resource, Node: "n2"}, plan.StartBlocker{Group: "web", Resource: "other", Node: "n2"}
	if isRepaired() || isRepaired(cause, other) || isRepaired(cause) {
		t.Fatal("the backoff ended although no examination found that the cause is gone")
	}
	if !isRepaired() {
		t.Fatal("the backoff continues after the cause is gone")
	}
	failStart()
	if isRepaired() {
		t.Fatal("the repair also ended the backoff of a later failure")
	}
}
