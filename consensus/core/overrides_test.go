package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestTimedOverrideExpires checks that the leader ends an operator's timed override with a single entry, after
// its duration on the leader's clock. A renewed override counts from its renewal, a follower proposes nothing,
// and a change of leader does not restart the time.
func TestTimedOverrideExpires(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "standby n2 for=20s"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(10*secs, "n2", "n3")
	b.takeActions()
	b.commit("standby n2 for=15s") // The operator replaces the override.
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

// advanceWithLease advances the time while granting every renewal, and returns the trace of the actions.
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

// TestUnmanagedFailuresAreDeferred checks that a failure of an unmanaged group is not reported until the group
// is managed again, and then only if the resource is still failed.
func TestUnmanagedFailuresAreDeferred(t *testing.T) {
	for _, w := range []struct{ on, off string }{{"unmanage web", "manage web"}, {"maintenance n1", "standby n1 off"}} {
		b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
		b.becomeOwner()
		b.commit(w.on)
		b.runErr = "gone"
		wantCount(t, w.on+": failures", countLines(b.advanceWithLease(12*secs), "report MonitorFailed"), 0)
		b.commit(w.off)
		if countLines(b.advanceWithLease(secs), "report MonitorFailed") == 0 {
			t.Errorf("%s: the resource is still failing, but no failure was reported", w.off)
		}
		b.commit(w.on) // A pending report is dropped when the group becomes unmanaged.
		wantCount(t, w.on+" again: failures", countLines(b.advanceWithLease(2*secs), "report MonitorFailed"), 0)
		b.runErr = ""
		b.advanceWithLease(12 * secs)
		b.commit(w.off)
		wantCount(t, w.off+": failures of what is well again", countLines(b.advanceWithLease(12*secs), "report MonitorFailed"), 0)
		if g := b.s.Group("web"); g.Phase != state.PhaseStarted {
			t.Errorf("web is %s, want started", g.Phase)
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

// TestOwnerIsNotFencedWhenManagedAgain checks that an owner whose daemon was stopped while its group was
// unmanaged is not fenced for its old lease if it is back when the group becomes managed again.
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

// TestUnmanagedGroupIsCheckedAfterReload checks that a new process notices the failure and the recovery of an unmanaged group without
// starting or stopping anything, and that a health check which hangs does not delay the adoption.
func TestUnmanagedGroupIsCheckedAfterReload(t *testing.T) {
	b := reloadedWithUnmanagedGroup(t)
	for _, failure := range []string{"", "gone", ""} {
		b.runErr = failure
		out := b.advanceWithLease(12 * secs)
		wantCount(t, "starts, stops and reports", countLines(out, "start ip")+countLines(out, "stop ip")+countLines(out, "report MonitorFailed"), 0)
		if serves := b.c.Serving().Group("web").Serves(b.now); serves != (failure == "") {
			t.Errorf("with the health check error %q, serving is %t", failure, serves)
		}
	}
	b.holdRuns = true
	b.advanceWithLease(12 * secs)
	hung := b.runs[0].Request
	b.commit("manage web")
	b.advanceWithLease(secs)
	if start := b.runs[len(b.runs)-1].Request; !hung.Unstarted || !start.Adopt || start.Ends != hung.Seq {
		t.Errorf("%+v is not an adoption that cancels %+v", start, hung)
	}
}

func reloadedWithUnmanagedGroup(t *testing.T) *testNode {
	old := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	old.becomeOwner()
	old.commit("unmanage web")
	web := old.s.Group("web")
	record := []RunEntry{{Group: web.Name, Epoch: web.Epoch, Held: web.Held, Grace: 3 * secs}}
	b := newTestNode(t, "n1", old.s, Options{HasRecord: true, Record: record})
	b.becomeFollower()
	b.commitReports()
	return b
}

// TestOutageLastsUntilAdoptionEnds checks that an owner keeps reporting a group that failed while it was unmanaged until it runs again.
func TestOutageLastsUntilAdoptionEnds(t *testing.T) {
	for _, failure := range []string{"gone", ""} {
		b := reloadedWithUnmanagedGroup(t)
		b.runErr = failure
		b.advanceWithLease(12 * secs)
		before := b.c.owner.activities()
		b.runErr, b.holdRuns = "", true
		b.commit("manage web")
		b.advanceWithLease(secs)
		got := b.c.owner.activities()
		if isDown := len(got) == 1 && got[0].Failed && got[0].Op == "start" && got[0].For > before[0].For; isDown != (failure != "") {
			t.Errorf("after the health check error %q, the owner reports %+v", failure, got)
		}
		b.holdRuns = false
		b.finishOldestRun("")
		b.advanceWithLease(secs)
		wantCount(t, "activities after the adoption", len(b.c.owner.activities()), 0)
	}
}
