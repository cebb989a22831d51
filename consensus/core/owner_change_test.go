package core

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// configureWeb commits a configuration in which web has the given resources.
func (b *testNode) configureWeb(resources string) {
	b.t.Helper()
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 " + resources + "\n")
	if err != nil {
		b.t.Fatal(err)
	}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		b.t.Fatal(r.Refused)
	}
}

// TestAddedInPlace checks that a resource that is added to a running group is recorded and then started under
// the current epoch, without stopping anything. A change of on_fail alone starts and stops nothing.
func TestAddedInPlace(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	epoch := b.s.Group("web").Epoch
	b.takeActions()
	b.configureWeb("ip1 onfail=move")
	b.advance(100*time.Millisecond, "n3")
	d := b.takeTrace()
	wantCount(t, "stops for another on_fail", countLines(d, "stop "), 0)
	wantCount(t, "starts for another on_fail", countLines(d, "start "), 0)
	b.configureWeb("ip1,ip2")
	b.advance(100*time.Millisecond, "n3")
	written := false
	for _, a := range b.takeActions() {
		switch a := a.(type) {
		case Record:
			written = len(a.Entries) == 1 && len(a.Entries[0].Held) == 2
		case Run:
			if a.Request.Op == "start" && (!written || a.Request.Resource != "ip:10.9.0.2" || a.Request.Epoch != epoch) {
				t.Errorf("unexpected start of %s at epoch %d (recorded first: %t)", a.Request.Resource, a.Request.Epoch, written)
			}
			if a.Request.Op == "stop" {
				t.Errorf("%s was stopped, want no stop", a.Request.Resource)
			}
		}
	}
	if st := b.c.owner.byName["web"].runner.Resources(); len(st) != 2 || st[1].State != "running" {
		t.Errorf("resources %+v", st)
	}
}

// TestAddedIsRestartedToo checks that an added resource becomes a regular part of its group once it has run, so
// that a restart starts it too.
func TestAddedIsRestartedToo(t *testing.T) {
	s := clusterState(t, "up n1 boot=old", "up n2 boot=b", "up n3 boot=c")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeOwner()
	b.takeActions()
	b.configureWeb("ip1,ip2")
	wantCount(t, "added resources in the log", len(b.s.Group("web").Added), 1)
	b.advance(100*time.Millisecond, "n3")
	b.commitReports()
	wantCount(t, "added resources after it runs", len(b.s.Group("web").Added), 0)
	b.advance(100*time.Millisecond, "n3")
	b.takeActions()
	b.commit("monitor web ip1 n=1 cause=gone")
	b.advance(200*time.Millisecond, "n3")
	d := b.takeTrace()
	wantCount(t, "starts of the first", countLines(d, "start ip:10.9.0.1"), 1)
	wantCount(t, "starts of the added one", countLines(d, "start ip:10.9.0.2"), 1)
}

// TestAddedNeedsLease checks that an added resource is not started without a lease (rule 6).
func TestAddedNeedsLease(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.takeActions()
	b.advance(b.c.timing.Lease-b.c.timing.StopBudget+100*time.Millisecond, "n3") // No renewal is granted.
	b.configureWeb("ip1,ip2")
	b.advance(time.Second, "n3")
	wantCount(t, "starts without a lease", countLines(b.takeTrace(), "start ip"), 0)
}

// commitSettled takes the recorded actions, commits the Settled reports among them and returns how many were
// accepted.
func (b *testNode) commitSettled() (n int) {
	for _, a := range b.takeActions() {
		if s, ok := a.(Send); ok && s.Msg.Report != nil {
			if e, err := state.Decode(s.Msg.Report.Entry); err != nil {
				b.t.Fatal(err)
			} else if _, is := e.Cmd.(state.Settled); is && b.commitCmd(e.Cmd).OK() {
				n++
			}
		}
	}
	return n
}

// TestChangedInPlace checks that a configuration change of a running group records both resource lists, stops
// the removed resources with their old parameters and starts the new ones. Settled is reported only after the
// stops are verified (rule 4).
func TestChangedInPlace(t *testing.T) {
	s := clusterState(t, "up n3 boot=c")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeOwner()
	epoch := b.s.Group("web").Epoch
	b.configureWeb("ip1,ip2")
	b.advance(100*time.Millisecond, "n3")
	b.commitReports() // ip2 has run, so it becomes a regular part of the group.
	b.advance(100*time.Millisecond, "n3")
	b.takeActions()
	b.holdRuns = true
	b.configureWeb("ip2'") // ip1 is removed, and ip2 moves to another interface.
	b.advance(100*time.Millisecond, "n3")
	var order []string
	for range 4 {
		for _, a := range b.actions {
			if r, ok := a.(Record); ok && len(b.runs) > 0 && (len(r.Entries) != 1 || len(r.Entries[0].Held) != 1 || len(r.Entries[0].Dropped) != 2) {
				t.Errorf("recorded %+v, want one entry with 1 held and 2 dropped resources", r.Entries)
			}
		}
		if len(b.runs) == 0 {
			break
		}
		r := b.runs[0]
		b.runs = b.runs[1:]
		if r.Request.Op != "monitor" {
			order = append(order, string(r.Request.Op)+" "+string(r.Request.Resource)+" "+r.Resource.IP.Interface)
			if n := b.commitSettled(); n != 0 || r.Request.Epoch != epoch {
				t.Errorf("before %v finished, the change was reported as settled %d times with epoch %d; want no report and the same epoch", order, n, r.Request.Epoch)
			}
		}
		b.finishRun(r, "")
		b.advance(50*time.Millisecond, "n3")
	}
	if got := strings.Join(order, ", "); got != "stop ip:10.9.0.2 eth0, stop ip:10.9.0.1 eth0, start ip:10.9.0.2 eth1" {
		t.Errorf("got operations %s, want both VIPs stopped in reverse order and 10.9.0.2 started on eth1", got)
	}
	wantCount(t, "word to the log", b.commitSettled(), 1)
	if g := b.s.Group("web"); len(g.Dropped) != 0 || g.Epoch != epoch || g.Phase != state.PhaseStarted {
		t.Errorf("%+v", g)
	}
}

// TestChangeAfterCrash checks how a process handles a configuration change after its predecessor has crashed.
// If the change had not begun, it adopts the old resources and then applies the change. If it had begun, it
// stops the whole group, because resources of both lists may be running.
func TestChangeAfterCrash(t *testing.T) {
	lines := []string{"up n1 boot=a uuid=1", "up n3 boot=c", "grant web n1", "started web"}
	before := clusterState(t, lines...)
	old := before.Group("web")
	b := newTestNode(t, "n1", before, Options{HasRecord: true})
	b.configureWeb("ip2")
	s := b.s
	for _, x := range []struct {
		name   string
		record RunEntry
		want   string
	}{
		{"before", RunEntry{Group: "web", Epoch: old.Epoch, Held: old.Held, Start: 20 * secs, Stop: 10 * secs}, "start 1 adopt, stop 1, start 2"},
		{"in the middle", RunEntry{Group: "web", Epoch: old.Epoch, Held: s.Group("web").Held, Dropped: old.Held, Start: 20 * secs, Stop: 10 * secs}, "stop 2, stop 1"},
	} {
		b := newTestNode(t, "n1", s, Options{HasRecord: true, Record: []RunEntry{x.record}})
		b.becomeFollower()
		var trace []string
		for range 20 {
			for _, a := range b.actions {
				if r, ok := a.(Run); ok && r.Request.Op != "monitor" {
					trace = append(trace, string(r.Request.Op)+" "+strings.TrimPrefix(string(r.Request.Resource), "ip:10.9.0.")+map[bool]string{true: " adopt"}[r.Request.Adopt])
				}
			}
			log := slices.Clone(b.actions)
			b.commitReports()
			b.actions = append(slices.DeleteFunc(log, func(a Action) bool { s, ok := a.(Send); return !ok || s.Msg.Renew == nil }), b.takeActions()...)
			b.grantRenewals()
			b.advance(50*time.Millisecond, "n3")
		}
		if got := strings.Join(trace, ", "); got != x.want {
			t.Errorf("%s: %s, want %s", x.name, got, x.want)
		}
		if g := b.s.Group("web"); len(g.Dropped) != 0 {
			t.Errorf("%s: dropped resources are still reserved: %v", x.name, g.Dropped)
		}
	}
}

// TestOperatorRestarts checks that an operator's restart stops and starts every resource of the group without
// releasing it.
func TestOperatorRestarts(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.configureWeb("ip1,ip2")
	b.advance(100*time.Millisecond, "n3")
	b.takeActions()
	b.commit("restart web")
	b.advance(100*time.Millisecond, "n3")
	d := b.takeTrace()
	wantCount(t, "stops", countLines(d, "stop ip"), 2)
	wantCount(t, "starts", countLines(d, "start ip"), 2)
	wantCount(t, "releases", countLines(d, "Released"), 0)
}

// TestRunningGroupGetsLongerTimeouts checks that a running group gets a longer stop timeout from a new
// configuration immediately, but keeps its old one instead of a shorter one.
func TestRunningGroupGetsLongerTimeouts(t *testing.T) {
	for stop, want := range map[string]time.Duration{"90s": 90 * time.Second, "2s": 10 * time.Second} {
		b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
		b.becomeOwner()
		b.configureWeb("ip1 stop=" + stop)
		b.takeActions()
		g := b.s.Group("web")
		if r := b.commitCmd(state.Revoke{Group: "web", Epoch: g.Epoch, For: time.Minute}); !r.OK() {
			t.Fatal(r.Refused)
		}
		b.advance(100*time.Millisecond, "n3")
		var got time.Duration
		for _, a := range b.takeActions() {
			if run, ok := a.(Run); ok && run.Request.Op == "stop" {
				got = run.Request.Timeout
			}
		}
		if got < want-time.Second || got > want {
			t.Errorf("with stop_timeout: %s, the stop got the wrong timeout %v", stop, got)
		}
	}
}
