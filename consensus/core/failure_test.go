package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestRestartInPlace checks that an order to restart a resource is carried out exactly once, under the same
// epoch.
func TestRestartInPlace(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	epoch := b.s.Group("web").Epoch
	b.takeActions()
	b.commit("monitor web ip1 n=1 cause=gone")
	b.advance(100*time.Millisecond, "n3")
	d := b.takeTrace()
	wantCount(t, "stops", countLines(d, "stop ip:10.9.0.1 epoch "+fmt.Sprint(epoch)), 1)
	wantCount(t, "starts", countLines(d, "start ip:10.9.0.1 epoch "+fmt.Sprint(epoch)), 1)
	wantCount(t, "releases", countLines(d, "report Released"), 0)
	b.advance(time.Second, "n3")
	wantCount(t, "later starts", countLines(b.takeTrace(), "start ip"), 0)
}

// TestRestartNeedsLease checks that an order to restart starts nothing without a lease (rule 6).
func TestRestartNeedsLease(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.takeActions()
	b.advance(b.c.timing.Lease-b.c.timing.StopBudget+100*time.Millisecond, "n3") // No renewal is granted.
	wantCount(t, "stops at the end of the lease", countLines(b.takeTrace(), "stop ip"), 1)
	b.commit("monitor web ip1 n=1 cause=gone")
	b.advance(time.Second, "n3")
	wantCount(t, "starts without a lease", countLines(b.takeTrace(), "start ip"), 0)
}

// TestFailuresAreNumbered checks that a failed health check is reported until the log has counted it, and is
// counted only once.
func TestFailuresAreNumbered(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.takeActions()
	b.runErr = "it is gone"
	for !b.hasReportedFailure() {
		b.advance(50*time.Millisecond, "n3")
		b.grantRenewalsKeepingActions()
	}
	b.runErr = ""
	if n := len(b.s.Group("web").Failures); n != 0 {
		t.Fatalf("got %d failures before the report was committed, want 0", n)
	}
	b.commit("monitor web ip1 n=1 cause=gone")
	b.actions = nil
	b.advance(b.c.timing.Retry*3, "n3")
	b.grantRenewalsKeepingActions()
	for _, a := range b.takeActions() {
		if s, ok := a.(Send); ok && s.Msg.Report != nil {
			if e, _ := state.Decode(s.Msg.Report.Entry); e.Cmd != nil {
				if _, ok := e.Cmd.(state.MonitorFailed); ok {
					t.Errorf("a failure that is already counted was reported again: %+v", e.Cmd)
				}
			}
		}
	}
	if f := b.s.Group("web").Failures; len(f) != 1 || f[0].Count != 1 {
		t.Errorf("failures %+v", f)
	}
}

// hasReportedFailure reports whether the recorded actions include a report of a failed health check.
func (b *testNode) hasReportedFailure() bool {
	for _, a := range b.actions {
		s, ok := a.(Send)
		if !ok || s.Msg.Report == nil {
			continue
		}
		if e, err := state.Decode(s.Msg.Report.Entry); err == nil {
			if _, ok := e.Cmd.(state.MonitorFailed); ok {
				return true
			}
		}
	}
	return false
}

// grantRenewalsKeepingActions is like grantRenewals, but keeps the recorded actions.
func (b *testNode) grantRenewalsKeepingActions() {
	log := b.actions
	b.grantRenewals()
	b.actions = append(log, b.actions...)
}

// TestFailureWindowExpires checks that the leader ends a group's failure window on a node with a single entry,
// by its own clock and without any other event. A new process measures the window from its own start.
func TestFailureWindowExpires(t *testing.T) {
	failed := []string{"up n2 boot=b", "up n3 boot=c", "grant web n2", "started web", "monitor web ip1 cause=gone",
		"monitor web ip1 cause=gone", "monitor web ip1 cause=gone", "monitor web ip1 cause=gone", "released web"}
	window := state.DefaultRestarts.Window
	b := newTestNode(t, "n1", clusterState(t, failed...), Options{HasRecord: true})
	b.becomeLeader()
	b.holdProposals = true // Keep the group from being granted.
	b.advance(window-2*secs, "n2", "n3")
	ends := func() (n int) {
		for _, p := range b.proposals {
			if _, ok := p.Cmd.(state.Expire); ok {
				n++
			}
		}
		return n
	}
	wantCount(t, "ends of a window that is not over", ends(), 0)
	b.advance(3*secs, "n2", "n3")
	wantCount(t, "ends of a window that is over", ends(), 1)
}
