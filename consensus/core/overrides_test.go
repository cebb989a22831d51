package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestTimedOverrideExpires: the leader ends what an operator wanted for a while, after that time by its own clock, once, by an entry; one
// that was started since counts from its own start, and nobody but the leader does anything.
func TestTimedOverrideExpires(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "standby n2 for=20s"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(10*secs, "n2", "n3")
	b.takeActions()
	b.commit("standby n2 for=15s") // the operator has thought again
	b.advance(14*secs, "n2", "n3")
	wantCount(t, "ends of a wish that lasts", countLines(b.takeTrace(), "propose Expire"), 0)
	b.advance(2*secs, "n2", "n3")
	wantCount(t, "ends of a wish that is over", countLines(b.takeTrace(), "propose Expire"), 1)
	if b.s.Node("n2").Standby {
		t.Error("n2 is still on standby")
	}
	b.step(ProcessDelayed{By: secs})
	b.commit("maintenance n2 for=2s")
	b.step(Leadership{Leader: "n3", Term: 3})
	b.advance(4*secs, "n2", "n3")
	wantCount(t, "ends that a follower proposes", countLines(b.takeTrace(), "propose Expire"), 0)
	b.step(Leadership{Leader: "n1", Term: 4})
	b.step(BarrierDone{Term: 4, OK: true})
	b.advance(200*time.Millisecond, "n2", "n3")
	wantCount(t, "ends by a leader that has followed before: the time ran on", countLines(b.takeTrace(), "propose Expire"), 1)
}

// advanceWithLease lets time pass as wait does, and answers every renewal.
func (b *testNode) advanceWithLease(d time.Duration) string {
	out := ""
	for end := b.now + d; b.now < end; {
		b.advance(100*time.Millisecond, "n3")
		log := b.actions
		out += b.takeTrace() + "\n"
		b.actions = log
		b.grantRenewals()
	}
	return out
}

// TestUnmanagedFailuresAreDeferred: what fails while nobody is to touch a group is not reported, and is when that ends, if it is broken still.
func TestUnmanagedFailuresAreDeferred(t *testing.T) {
	for _, w := range []struct{ on, off string }{{"unmanage web", "manage web"}, {"maintenance n1", "standby n1 off"}} {
		b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
		b.becomeOwner()
		b.commit(w.on)
		b.runErr = "gone"
		wantCount(t, w.on+": failures", countLines(b.advanceWithLease(12*secs), "report MonitorFailed"), 0)
		b.commit(w.off)
		if countLines(b.advanceWithLease(secs), "report MonitorFailed") == 0 {
			t.Errorf("%s: what is still broken is not reported", w.off)
		}
		b.commit(w.on) // on its way when the hands are taken off: it is not said any more
		wantCount(t, w.on+" again: failures", countLines(b.advanceWithLease(2*secs), "report MonitorFailed"), 0)
		b.runErr = ""
		b.advanceWithLease(12 * secs)
		b.commit(w.off)
		wantCount(t, w.off+": failures of what is well again", countLines(b.advanceWithLease(12*secs), "report MonitorFailed"), 0)
		if g := b.s.Group("web"); g.Phase != state.PhaseStarted {
			t.Errorf("web is %s", g.Phase)
		}
	}
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	b.commit("grant web n1")
	b.commit("maintenance n1")
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	wantCount(t, "starts in maintenance", countLines(b.advanceWithLease(3*secs), "start ip"), 0)
	b.commit("standby n1 off")
	wantCount(t, "starts after it", countLines(b.advanceWithLease(3*secs), "start ip"), 1)
}

// TestOwnerIsNotFencedWhenManagedAgain: an owner whose daemon was stopped while nobody was to touch its group is not fenced for its old lease
// when that ends and it is there.
func TestOwnerIsNotFencedWhenManagedAgain(t *testing.T) {
	for on, off := range map[string]string{"maintenance n2": "standby n2 off", "unmanage web": "manage web",
		"maintenance n2 for=50s": ""} {
		b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "grant web n2", "started web"),
			Options{HasRecord: true})
		b.becomeLeader()
		b.advance(secs, "n2", "n3")
		b.commit(on)
		b.advance(40*secs, "n3")
		b.advance(secs, "n2", "n3")
		b.takeTrace()
		if off != "" {
			b.commit(off)
		}
		b.advance(2*secs, "n2", "n3")
		wantCount(t, on+": fences of a node that is there", countLines(b.takeTrace(), "propose FenceIntent"), 0)
		b.advance(20*secs, "n2", "n3")
		wantCount(t, on+": fences of a node that never renews", countLines(b.takeTrace(), "propose FenceIntent"), 1)
	}
}
