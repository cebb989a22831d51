package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestRestartInPlace: the log's order is carried out once, under the same epoch; a process that comes later does not
// carry it out again.
func TestRestartInPlace(t *testing.T) {
	b := newBench(t, "n1", cluster(t, "up n3 boot=c"), Options{HasRecord: true})
	b.own()
	epoch := b.s.Group("web").Epoch
	b.take()
	b.commit("monitor web ip1 n=1 cause=gone")
	b.wait(100*time.Millisecond, "n3")
	d := b.did()
	want(t, "stops", count(d, "stop ip:10.9.0.1 epoch "+fmt.Sprint(epoch)), 1)
	want(t, "starts", count(d, "start ip:10.9.0.1 epoch "+fmt.Sprint(epoch)), 1)
	want(t, "releases", count(d, "report Released"), 0)
	b.wait(time.Second, "n3")
	want(t, "later starts", count(b.did(), "start ip"), 0)
}

// TestRestartNeedsLease: without the lease nothing is started, whatever the log orders (rule 6).
func TestRestartNeedsLease(t *testing.T) {
	b := newBench(t, "n1", cluster(t, "up n3 boot=c"), Options{HasRecord: true})
	b.own()
	b.take()
	b.wait(b.c.timing.Lease-b.c.timing.StopBudget+100*time.Millisecond, "n3") // no renewal is answered
	want(t, "stops at the end of the lease", count(b.did(), "stop ip"), 1)
	b.commit("monitor web ip1 n=1 cause=gone")
	b.wait(time.Second, "n3")
	want(t, "starts without a lease", count(b.did(), "start ip"), 0)
}

// TestFailuresAreNumbered: every failed monitor is one report, repeated until it is counted, and counted once; the next one
// follows after it. One whose on_fail is ignore is told, and not reported.
func TestFailuresAreNumbered(t *testing.T) {
	b := newBench(t, "n1", cluster(t, "up n3 boot=c"), Options{HasRecord: true})
	b.own()
	b.take()
	b.fail = "it is gone"
	for !b.reported() {
		b.wait(50*time.Millisecond, "n3")
		b.grantKeeping()
	}
	b.fail = ""
	if n := len(b.s.Group("web").Failures); n != 0 {
		t.Fatalf("%d failures before the report is committed", n)
	}
	b.commit("monitor web ip1 n=1 cause=gone")
	b.log = nil
	b.wait(b.c.timing.Retry*3, "n3")
	b.grantKeeping()
	for _, a := range b.take() {
		if s, ok := a.(Send); ok && s.Msg.Report != nil {
			if e, _ := state.Decode(s.Msg.Report.Entry); e.Cmd != nil {
				if _, ok := e.Cmd.(state.MonitorFailed); ok {
					t.Errorf("it is reported again although it is counted: %+v", e.Cmd)
				}
			}
		}
	}
	if f := b.s.Group("web").Failures; len(f) != 1 || f[0].Count != 1 {
		t.Errorf("failures %+v", f)
	}
}

// reported says whether a failed monitor was sent to the leader since the last take.
func (b *bench) reported() bool {
	for _, a := range b.log {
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

// grantKeeping answers the renewals and keeps what else was done.
func (b *bench) grantKeeping() {
	log := b.log
	b.grantAll()
	b.log = append(log, b.log...)
}

// TestWindowEnds: what a group failed for on a node is over by the leader's clock, by one entry, though nothing else
// happens; a process that was started since counts from its own start.
func TestWindowEnds(t *testing.T) {
	failed := []string{"up n2 boot=b", "up n3 boot=c", "grant web n2", "started web", "monitor web ip1 cause=gone",
		"monitor web ip1 cause=gone", "monitor web ip1 cause=gone", "monitor web ip1 cause=gone", "released web"}
	window := state.DefaultRestarts.Window
	b := newBench(t, "n1", cluster(t, failed...), Options{HasRecord: true})
	b.lead()
	b.hold = true // nobody is given it
	b.wait(window-2*secs, "n2", "n3")
	ends := func() (n int) {
		for _, p := range b.proposals {
			if _, ok := p.Cmd.(state.Expire); ok {
				n++
			}
		}
		return n
	}
	want(t, "ends of a window that is not over", ends(), 0)
	b.wait(3*secs, "n2", "n3")
	want(t, "ends of a window that is over", ends(), 1)
}
