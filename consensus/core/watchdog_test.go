package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// testWatchdog returns a hardware watchdog with a timeout of 3 s that fires after at most 4 s.
func testWatchdog() *state.Watchdog {
	return &state.Watchdog{Device: "/dev/watchdog0", Identity: "test", Timeout: 3 * secs, Longest: 4 * secs}
}

// stateWithWatchdog returns the state of clusterState with a watchdog configured on n1.
func stateWithWatchdog(t *testing.T) state.State {
	t.Helper()
	s := clusterState(t)
	conf := s.Config
	conf.Nodes = append([]state.NodeConfig(nil), conf.Nodes...)
	conf.Node("n1").Watchdog = &state.WatchdogConfig{}
	s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Config: conf, Base: s.Revision, Operator: "root"}})
	if !r.OK() {
		t.Fatal(r.Refused)
	}
	return s
}

// countWatchdogActions counts the recorded watchdog actions and returns the recorded resets, without taking the
// actions.
func (b *testNode) countWatchdogActions() (holds, feeds, relaxes int, resets []SelfReset) {
	for _, a := range b.actions {
		switch a := a.(type) {
		case WatchdogHold:
			holds++
		case WatchdogFeed:
			feeds++
		case WatchdogRelax:
			relaxes++
		case SelfReset:
			resets = append(resets, a)
		}
	}
	return
}

func (b *testNode) wantWatchdogActions(what string, holds, feeds, relaxes, resets int) {
	b.t.Helper()
	h, f, r, x := b.countWatchdogActions()
	if h != holds || f != feeds || r != relaxes || len(x) != resets {
		b.t.Errorf("%s: %d holds, %d feeds, %d relaxes and %d resets, want %d, %d, %d and %d", what, h, f, r, len(x), holds, feeds, relaxes, resets)
	}
}

// newIdleWatchdogNode returns a node that is up, has declared its watchdog and owns nothing.
func newIdleWatchdogNode(t *testing.T, o Options) *testNode {
	t.Helper()
	o.HasRecord = true
	b := newTestNode(t, "n1", stateWithWatchdog(t), o)
	b.step(WatchdogFacts{Facts: testWatchdog()})
	b.becomeFollower()
	b.commitReports()
	if n := b.s.Node("n1"); n.Watchdog == nil || n.Watchdog.Longest != 4*secs {
		t.Fatalf("the node declares watchdog %+v, want one with Longest = 4s", n.Watchdog)
	}
	return b
}

// newWatchdogOwner returns a node that runs web with its watchdog armed.
func newWatchdogOwner(t *testing.T) *testNode {
	t.Helper()
	b := newIdleWatchdogNode(t, Options{})
	b.commit("grant web n1")
	b.advance(50*time.Millisecond, "n3")
	b.step(WatchdogReady{OK: true, At: b.now, Facts: testWatchdog()})
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	b.advance(50*time.Millisecond, "n3")
	b.commitReports()
	if g := b.s.Group("web"); g.Phase != state.PhaseStarted {
		t.Fatalf("web is %s, want started", g.Phase)
	}
	return b
}

// TestArmedBeforeRenewal checks that a grant first arms the watchdog, and that the node neither renews its
// lease nor starts anything before that (rule 7).
func TestArmedBeforeRenewal(t *testing.T) {
	b := newIdleWatchdogNode(t, Options{})
	b.wantWatchdogActions("up, owning nothing", 0, 0, 0, 0) // The relax at startup has already been taken.
	b.commit("grant web n1")
	b.advance(300*time.Millisecond, "n3")
	b.wantWatchdogActions("granted", 1, 0, 0, 0)
	d := b.takeTrace()
	wantCount(t, "renewals before it is armed", countLines(d, "renew"), 0)
	wantCount(t, "starts before it is armed", countLines(d, "start"), 0)
	b.step(WatchdogReady{OK: true, At: b.now, Facts: testWatchdog()})
	b.advance(50*time.Millisecond, "n3")
	if countLines(b.takeTrace(), "renew") == 0 {
		t.Error("no renewal was sent after the watchdog was armed")
	}
}

// TestRenewalBeforeArmingStartsNothing checks that a lease grant starts nothing if its renewal was sent while
// the watchdog was still being fed without lease grants.
func TestRenewalBeforeArmingStartsNothing(t *testing.T) {
	b := newIdleWatchdogNode(t, Options{})
	b.commit("grant web n1")
	b.advance(50*time.Millisecond, "n3")
	b.step(WatchdogReady{OK: true, At: b.now, Facts: testWatchdog()})
	b.advance(50*time.Millisecond, "n3")
	b.c.owner.watchdog.armedAt = b.now + 10*time.Millisecond // Pretend that free feeding ended after the renewal was sent.
	b.grantRenewals()
	d := b.takeTrace()
	wantCount(t, "starts", countLines(d, "start"), 0)
	b.advance(secs, "n3")
	b.grantRenewals()
	b.advance(50*time.Millisecond, "n3")
	wantCount(t, "starts on the next one", countLines(b.takeTrace(), "start"), 1)
}

// TestWatchdogIsFedOnlyByGrants checks that the watchdog is fed once for every newer lease grant and for
// nothing else, and is relaxed once when nothing is running.
func TestWatchdogIsFedOnlyByGrants(t *testing.T) {
	b := newWatchdogOwner(t)
	b.takeActions()
	b.advance(2*secs, "n3")
	b.wantWatchdogActions("no grant", 0, 0, 0, 0)
	var last Renew
	renewals := 0
	for _, a := range b.actions {
		if s, ok := a.(Send); ok && s.Msg.Renew != nil {
			last = *s.Msg.Renew
			renewals++
		}
	}
	b.grantRenewals()
	b.wantWatchdogActions("granted", 0, renewals, 0, 0)
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: last.Inc, K: last.Renewal.K, Index: b.s.Index}}})
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: last.Inc, K: last.Renewal.K - 1, Index: b.s.Index}}})
	b.wantWatchdogActions("the same one again, and an older one", 0, renewals, 0, 0)
	b.takeActions()
	b.commit("revoke web")
	b.advance(100*time.Millisecond, "n3")
	b.wantWatchdogActions("stopped and released", 0, 0, 1, 0)
	b.advance(20*secs, "n3")
	b.wantWatchdogActions("idle", 0, 0, 1, 0)
}

// TestIdleIsRelaxedWithoutQuorum checks that a node that has stopped its group in time relaxes its watchdog
// even if the release cannot be committed. A node that runs nothing must not be reset for lack of a leader.
func TestIdleIsRelaxedWithoutQuorum(t *testing.T) {
	b := newWatchdogOwner(t)
	b.takeActions()
	b.step(Leadership{Term: 3})
	b.advance(6 * secs)
	b.wantWatchdogActions("stopped by itself", 0, 0, 1, 0)
	wantCount(t, "stops", countLines(b.takeTrace(), "stop ip"), 1)
}

// TestAdoptsOnOwnGrant checks that a restarted daemon whose groups may be running opens the watchdog only on
// its first lease grant, and that the open replaces the feed for that grant (rule 13).
func TestAdoptsOnOwnGrant(t *testing.T) {
	s := stateWithWatchdog(t)
	held := s.Config.Group("web").Resources
	old := newWatchdogOwner(t)
	b := newTestNode(t, "n1", old.s, Options{HasRecord: true, Record: []RunEntry{{Group: "web", Epoch: old.s.Group("web").Epoch, Held: held, Start: secs, Stop: secs, Grace: 4 * secs, Armed: 3 * secs}}})
	b.c.opt.Session++
	b.step(WatchdogFacts{Facts: testWatchdog()})
	b.becomeFollower()
	b.commitReports()
	b.advance(300*time.Millisecond, "n3")
	b.wantWatchdogActions("no grant yet", 0, 0, 0, 0)
	if w := b.s.Node("n1").Watchdog; w == nil || w.Armed || w.Held {
		t.Errorf("the restarted process declares watchdog %+v, want one that is neither armed nor held", w)
	}
	wantCount(t, "starts before it is opened", countLines(b.takeTrace(), "start"), 0)
	b.advance(secs, "n3")
	b.grantRenewals()
	if h, f, _, _ := b.countWatchdogActions(); h != 1 || f != 0 {
		t.Errorf("got %d holds and %d feeds on the first grant to this process, want 1 and 0", h, f)
	}
	for _, a := range b.actions {
		if h, ok := a.(WatchdogHold); ok && !h.Adopt {
			t.Error("WatchdogHold does not set Adopt although resources may be running")
		}
	}
	b.step(WatchdogReady{OK: true, At: b.now, Facts: testWatchdog()})
	b.advance(secs, "n3")
	b.grantRenewals()
	b.advance(50*time.Millisecond, "n3")
	if d := b.takeTrace(); countLines(d, "adopt") != 1 {
		t.Errorf("the group was not adopted exactly once:\n%s", d)
	}
}

// TestAdoptFails checks that a restarted daemon that cannot open the watchdog, which will therefore fire,
// immediately stops its groups gracefully, releases them and withdraws its declaration.
func TestAdoptFails(t *testing.T) {
	old := newWatchdogOwner(t)
	b := newTestNode(t, "n1", old.s, Options{HasRecord: true, Record: []RunEntry{{Group: "web", Epoch: old.s.Group("web").Epoch,
		Held: old.s.Config.Group("web").Resources, Start: secs, Stop: secs, Grace: 4 * secs, Armed: 3 * secs}}})
	b.step(WatchdogFacts{Facts: testWatchdog()})
	b.becomeFollower()
	b.commitReports()
	b.advance(secs, "n3")
	b.grantRenewals()
	b.takeActions()
	b.step(WatchdogReady{Err: "busy: held by pid 77"})
	b.advance(100*time.Millisecond, "n3")
	wantCount(t, "stops", countLines(b.takeTrace(), "stop ip"), 1)
	b.advance(secs, "n3")
	b.commitReports()
	if g := b.s.Group("web"); g.Epoch != 0 || b.s.Node("n1").Watchdog != nil {
		t.Errorf("web is %s on %s and the declared watchdog is %+v, want web released and no watchdog", g.Phase, g.Owner, b.s.Node("n1").Watchdog)
	}
}

// TestArmFails checks that a node whose watchdog cannot be armed gives its group back without starting it, once
// the log shows that it has no watchdog.
func TestArmFails(t *testing.T) {
	b := newIdleWatchdogNode(t, Options{})
	b.commit("grant web n1")
	b.advance(50*time.Millisecond, "n3")
	b.step(WatchdogReady{Err: "no such device"})
	for range 6 {
		b.advance(400*time.Millisecond, "n3")
		b.commitReports()
	}
	if g := b.s.Group("web"); g.Epoch != 0 || b.s.Node("n1").Watchdog != nil {
		t.Errorf("web is %s on %s and the declared watchdog is %+v, want web released and no watchdog", g.Phase, g.Owner, b.s.Node("n1").Watchdog)
	}
	if r := b.commitCmd(state.Grant{Group: "web", To: b.c.inc, Revision: b.s.Revision}); r.OK() {
		t.Error("the group was granted to a node whose watchdog cannot be armed")
	}
}

// TestLostWatchdog checks that an owner that loses its watchdog stops its group gracefully and withdraws its
// declaration.
func TestLostWatchdog(t *testing.T) {
	b := newWatchdogOwner(t)
	b.takeActions()
	b.step(WatchdogFacts{Err: "write /dev/watchdog0: no such device"})
	b.advance(50*time.Millisecond, "n3")
	if d := b.takeTrace(); countLines(d, "stop ip") != 1 {
		t.Errorf("the group was not stopped exactly once:\n%s", d)
	}
	b.advance(secs, "n3")
	b.commitReports()
	if b.s.Group("web").Epoch != 0 || b.s.Node("n1").Watchdog != nil {
		t.Errorf("web is owned by %s and the declared watchdog is %+v, want web released and no watchdog", b.s.Group("web").Owner, b.s.Node("n1").Watchdog)
	}
}

// TestPauseOrSuspendResetsWatchdogOwner checks that an owner resets itself if it did not run for its watchdog's
// timeout or its machine was suspended. An idle node does not, and a slewed clock causes no reset.
func TestPauseOrSuspendResetsWatchdogOwner(t *testing.T) {
	for name, c := range map[string]struct {
		boot, raw time.Duration
		idle      bool
		resets    int
	}{
		"a gap as long as the timeout": {3 * secs, 3 * secs, false, 1},
		"a shorter one":                {2900 * time.Millisecond, 2900 * time.Millisecond, false, 0},
		"suspended for half a second":  {600 * time.Millisecond, 100 * time.Millisecond, false, 1},
		"slewed by a fifth":            {1200 * time.Millisecond, secs, false, 0},
		"an idle node slept":           {60 * secs, secs, true, 0},
	} {
		b := newIdleWatchdogNode(t, Options{})
		if !c.idle {
			b = newWatchdogOwner(t)
		}
		raw := 7 * time.Hour
		b.c.SetRawClock(raw)
		b.step(Tick{})
		b.takeActions()
		b.now, raw = b.now+c.boot, raw+c.raw
		b.c.SetRawClock(raw)
		b.step(Tick{})
		_, _, _, resets := b.countWatchdogActions()
		if len(resets) != c.resets || (c.resets == 1 && resets[0].Why.Code != reason.WokeLate) {
			t.Errorf("%s: resets %v", name, resets)
		}
	}
}

// TestStopTooLong checks that a graceful stop that is still in progress at the end of the lease resets the
// machine.
func TestStopTooLong(t *testing.T) {
	b := newWatchdogOwner(t)
	b.takeActions()
	b.holdRuns = true
	b.step(Leadership{Term: 3})
	end, ok := b.c.owner.lease.LeaseEnd()
	if !ok {
		t.Fatal("the owner has no lease")
	}
	b.advance(end - b.now - 60*time.Millisecond)
	if _, _, _, resets := b.countWatchdogActions(); len(resets) != 0 || countLines(b.takeTrace(), "stop ip") != 1 {
		t.Errorf("before the lease ended: got resets %v, want none and one stop", resets)
	}
	b.advance(200 * time.Millisecond)
	if _, _, _, resets := b.countWatchdogActions(); len(resets) != 1 || resets[0].Why.Code != reason.StopTooLong {
		t.Errorf("when the lease ended: got resets %v, want one for StopTooLong", resets)
	}
}

// TestWatchdogRemovedAndAddedWhileRunning checks that a watchdog that is removed from the configuration is
// still fed on lease grants while a group is running, and that it is declared and counts again when it is added
// back.
func TestWatchdogRemovedAndAddedWhileRunning(t *testing.T) {
	b := newWatchdogOwner(t)
	set := func(w *state.WatchdogConfig) {
		conf := b.s.Config
		conf.Nodes = append([]state.NodeConfig(nil), conf.Nodes...)
		conf.Node("n1").Watchdog = w
		if r := b.commitCmd(state.ConfigSet{Config: conf, Base: b.s.Revision, Operator: "root"}); !r.OK() {
			t.Fatal(r.Refused)
		}
	}
	b.takeActions()
	set(nil)
	b.step(WatchdogFacts{})
	b.advance(secs, "n3")
	b.grantRenewals()
	if _, f, r, _ := b.countWatchdogActions(); f == 0 || r != 0 {
		t.Errorf("watchdog no longer configured while a group runs: got %d feeds and %d relaxes, want some feeds and no relax", f, r)
	}
	if b.c.owner.watchdog.phase != watchdogArmed {
		t.Error("the watchdog was disarmed while a group runs")
	}
	b.advance(50*time.Millisecond, "n3")
	b.commitReports()
	set(&state.WatchdogConfig{})
	b.step(WatchdogFacts{Facts: testWatchdog()})
	b.advance(secs, "n3")
	b.commitReports()
	if n := b.s.Node("n1"); n.Watchdog == nil || n.Guard == nil {
		t.Errorf("watchdog configured again: got Watchdog %+v and Guard %+v, want both set", n.Watchdog, n.Guard)
	}
}

// TestStaleRenewalStreakRestarts checks that a node on which nothing runs begins a new streak of renewals after
// a whole lease period without a grant. The leader grants no lease to an owner that appears not to receive its
// grants (rule 20), so a newly granted group would otherwise never start.
func TestStaleRenewalStreakRestarts(t *testing.T) {
	b := newIdleWatchdogNode(t, Options{})
	conf := b.s.Config
	db := conf.Groups[0]
	db.Name, db.Resources = "db", []state.ResourceConfig{{ID: "filesystem:/db", Monitor: secs, Filesystem: &state.FilesystemResource{Mount: "/db", Device: "/dev/sdb", Type: "ext4"}}}
	conf.Groups = append([]state.GroupConfig{db}, conf.Groups...)
	b.commitCmd(state.ConfigSet{Config: conf, Base: b.s.Revision, Operator: "root"})
	b.commit("grant web n1")
	b.advance(50*time.Millisecond, "n3")
	b.step(WatchdogReady{OK: true, At: b.now, Facts: testWatchdog()})
	b.advance(b.c.timing.Lease*3/4, "n3")
	b.commit("grant db n1")
	b.advance(b.c.timing.Lease/2, "n3")
	begun := map[uint64]bool{}
	for _, a := range b.actions {
		if s, ok := a.(Send); ok && s.Msg.Renew != nil {
			begun[s.Msg.Renew.Renewal.StreakStart] = true
		}
	}
	if len(begun) < 2 {
		t.Errorf("got %d renewal streaks after more than a lease without a grant, want at least 2", len(begun))
	}
}
