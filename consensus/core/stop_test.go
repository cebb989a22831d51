package core

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// TestStopFailedResets checks that a node resets itself if its lease has ended and a group cannot be stopped within its whole stop
// timeout, and not before.
func TestStopFailedResets(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.runErr = "busy"
	b.commit("revoke web why=NODE_STANDBY")
	b.advance(300*time.Millisecond, "n3")
	d := b.takeTrace()
	if countLines(d, "report StopFailed")+countLines(d, "SelfReset") != 0 || countLines(d, "stop ip") != 2 {
		t.Errorf("want two stop attempts and no StopFailed or reset while the lease is valid; trace:\n%s", d)
	}
	b.advance(b.s.Group("web").HeldStop-secs, "n3")
	wantCount(t, "resets before the stop timeout", countLines(b.takeTrace(), "SelfReset"), 0)
	b.advance(b.c.timing.Lease, "n3")
	d = b.takeTrace()
	wantCount(t, "resets", countLines(d, "SelfReset"), 1)
	if !strings.Contains(d, "SelfReset") {
		t.Fatal(d)
	}
	if i := strings.Index(d, "SelfReset"); strings.TrimSpace(d[i+len("SelfReset"):]) != "" {
		t.Errorf("the node acted after the self-reset:\n%s", d[i:])
	}
}

// TestFailedStopIsRetried checks that a stop is retried, and counts as failed only after the group's whole stop
// timeout, because the obstacle may disappear before then.
func TestFailedStopIsRetried(t *testing.T) {
	for _, goes := range []time.Duration{8 * secs, time.Hour} {
		b := newOwningLeader(t)
		b.runErr = "busy"
		b.commit("revoke web why=NODE_STANDBY for=10s")
		stops := 0
		for at := time.Duration(0); at < 9*secs; at += secs {
			if at == goes {
				b.runErr = ""
			}
			b.advanceWithBeats(secs, nil)
			stops += countLines(b.takeTrace(), "stop ip")
			if g := b.s.Group("web"); g.Phase == state.PhaseStopFailed {
				t.Fatalf("the stop counts as failed %v after the revoke, before the stop timeout", at)
			}
		}
		if stops < 4 || stops > 12 {
			t.Errorf("got %d stop attempts in 9s, want 4 to 12", stops)
		}
		b.advanceWithBeats(3*secs, nil)
		g := b.s.Group("web")
		if failed := g.Phase == state.PhaseStopFailed; failed != (goes == time.Hour) {
			t.Errorf("obstacle removed after %v: web is %s on %s, want a failed stop only if the obstacle outlasts the timeout", goes, g.Phase, g.Owner)
		}
	}
}

// TestStopIsExpeditedAtLeaseEnd checks that a stop with a timeout of minutes is interrupted when the lease of a
// node with a watchdog is about to end, and is restarted with the time that remains before the reset.
func TestStopIsExpeditedAtLeaseEnd(t *testing.T) {
	for _, stopping := range []bool{true, false} {
		b := newWatchdogOwner(t)
		b.holdRuns = true
		if stopping {
			b.commit("revoke web why=NODE_STANDBY for=5m")
		}
		b.advance(b.c.timing.Lease-b.c.timing.StopBudget/2, "n3")
		var last resources.Request
		for _, r := range b.runs {
			if r.Request.Op == resources.OpStop {
				last = r.Request
			}
		}
		if last.Timeout > b.c.timing.StopBudget || (last.Ends != 0) != stopping || countLines(b.takeTrace(), "SelfReset") != 0 {
			t.Errorf("already stopping = %t: the last stop has timeout %v and Ends = %d; want at most StopBudget, Ends set only if already stopping, and no reset", stopping, last.Timeout, last.Ends)
		}
	}
}

// TestExpeditedStopAvoidsReset checks that a stop that uses its entire timeout at the end of the lease causes
// no reset if its result takes a further tenth of the stop budget to arrive.
func TestExpeditedStopAvoidsReset(t *testing.T) {
	b := newWatchdogOwner(t)
	b.holdRuns = true
	for len(b.runs) == 0 || b.runs[len(b.runs)-1].Request.Op != resources.OpStop {
		b.advance(50*time.Millisecond, "n3")
	}
	stop, began := b.runs[len(b.runs)-1], b.now
	b.now = began + stop.Request.Timeout + b.c.timing.StopBudget/10
	b.step(Tick{})
	b.finishRun(stop, "")
	b.advance(b.c.timing.Lease, "n3")
	d := b.takeTrace()
	wantCount(t, "resets", countLines(d, "SelfReset"), 0)
	wantCount(t, "releases", min(1, countLines(d, "report Released")), 1)
}

// TestSlowStopWithoutQuorum checks that a node without a watchdog gives a stop its whole timeout after the lease has ended, and
// neither interrupts it nor resets itself.
func TestSlowStopWithoutQuorum(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.holdRuns = true
	for len(b.runs) == 0 || b.runs[len(b.runs)-1].Request.Op != resources.OpStop {
		b.advance(50*time.Millisecond, "n3")
	}
	stop, requests := b.runs[len(b.runs)-1], len(b.runs)
	if timeout := b.s.Group("web").HeldStop; stop.Request.Timeout < timeout*9/10 {
		t.Errorf("the stop has %v, want nearly %v", stop.Request.Timeout, timeout)
	}
	b.advance(stop.Request.Timeout-secs, "n3")
	wantCount(t, "further requests", len(b.runs)-requests, 0)
	b.finishRun(stop, "")
	b.advance(b.c.timing.Lease, "n3")
	d := b.takeTrace()
	wantCount(t, "resets", countLines(d, "SelfReset"), 0)
	wantCount(t, "releases", min(1, countLines(d, "report Released")), 1)
}

// TestReleaseAfterFailedAdoption checks that a group can be granted to a node again after a restarted daemon has
// failed to adopt it, has failed to roll it back, and has later stopped it.
func TestReleaseAfterFailedAdoption(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1", "up n3 boot=c", "grant web n1", "started web")
	g := s.Group("web")
	b := newTestNode(t, "n1", s, Options{HasRecord: true,
		Record: []RunEntry{{Group: "web", Epoch: g.Epoch, Held: g.Held, Start: 2 * secs, Stop: 2 * secs}}})
	b.becomeFollower()
	b.advance(300*time.Millisecond, "n3")
	b.commitReports()
	runUntil := func(want state.Phase) {
		t.Helper()
		for range 60 {
			b.advance(250*time.Millisecond, "n3")
			actions := slices.Clone(b.actions)
			b.commitReports()
			b.actions = append(b.actions, actions...)
			b.grantRenewals()
			if b.s.Group("web").Phase == want {
				return
			}
		}
		t.Fatalf("the group is in phase %q, want %q", b.s.Group("web").Phase, want)
	}
	b.runErr = "busy"
	runUntil(state.PhaseStopFailed)
	b.runErr = ""
	runUntil("")
	b.commit("grant web n1")
	runUntil(state.PhaseStarted)
}

// TestInterruptedAdoptionStopsEveryResource checks that a group that is revoked while its first resource is being
// adopted also stops the second one, which the previous daemon may have left running.
func TestInterruptedAdoptionStopsEveryResource(t *testing.T) {
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1,ip2\n")
	if err != nil {
		t.Fatal(err)
	}
	previous := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	previous.commitCmd(state.ConfigSet{Base: previous.s.Revision, Config: conf})
	previous.commit("up n1 boot=a uuid=1")
	previous.commit("grant web n1")
	previous.commit("started web")
	g := previous.s.Group("web")

	b := newTestNode(t, "n1", previous.s, Options{HasRecord: true,
		Record: []RunEntry{{Group: "web", Epoch: g.Epoch, Held: g.Held, Start: 20 * secs, Stop: 10 * secs}}})
	b.holdRuns = true
	b.becomeFollower()
	b.advance(300*time.Millisecond, "n3")
	b.commitReports()
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	if len(g.Held) != 2 || len(b.runs) != 1 {
		t.Fatalf("%d of %d resources are being adopted, want 1 of 2", len(b.runs), len(g.Held))
	}
	b.commit("revoke web")
	b.holdRuns = false
	for _, r := range b.runs {
		b.finishRun(r, "")
	}
	b.advance(100*time.Millisecond, "n3")
	trace := b.takeTrace()
	for _, r := range g.Held {
		if countLines(trace, "stop "+string(r.ID)) == 0 {
			t.Errorf("%s was not stopped; trace:\n%s", r.ID, trace)
		}
	}
}
