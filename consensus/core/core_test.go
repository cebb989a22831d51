package core

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// TestCleanStart checks that a single node stops strays, announces itself, grants itself a group, waits for the
// lease and starts the group.
func TestCleanStart(t *testing.T) {
	s := clusterState(t, "remove n2", "remove n3")
	s.Config.SingleNode = true
	b := newTestNode(t, "n1", s, Options{})
	b.step(Tick{})
	if d := b.takeTrace(); strings.Contains(d, "propose") || strings.Contains(d, "stop") {
		t.Fatalf("the node proposed or stopped something before there was a leader:\n%s", d)
	}
	b.becomeLeader()
	b.advance(2 * secs)
	d := b.takeTrace()
	g := b.s.Group("web")
	if g.Owner.Node != "n1" || g.Phase != state.PhaseStarted {
		t.Fatalf("web is %q on %s, want started on n1\n%s", g.Phase, g.Owner, d)
	}
	// The steps must happen in this order.
	rest := d
	for _, w := range []string{"stop ip:10.9.0.1", "propose NodeUp", "propose Grant", "send n1 renew", "send n1 renewed", "record web@", "start ip:10.9.0.1", "propose Started"} {
		i := strings.Index(rest, w)
		if i < 0 {
			t.Fatalf("%q is missing or out of order in the trace:\n%s", w, d)
		}
		rest = rest[i:]
	}
}

// TestNothingBeforeBarrier checks that a new leader proposes nothing until the Barrier of its term has
// succeeded (rule 20).
func TestNothingBeforeBarrier(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t), Options{HasRecord: true})
	b.step(Leadership{Leader: "n1", Term: 2})
	b.advance(secs, "n2", "n3")
	wantCount(t, "proposals before the barrier", countLines(b.takeTrace(), "propose"), 0)
	b.step(BarrierDone{Term: 1, OK: true})
	b.step(Tick{})
	wantCount(t, "proposals after another term's barrier", countLines(b.takeTrace(), "propose"), 0)
	b.step(BarrierDone{Term: 2})
	wantCount(t, "proposals after a failed barrier", countLines(b.takeTrace(), "propose"), 0)
	b.step(BarrierDone{Term: 2, OK: true})
	b.advance(50*time.Millisecond, "n2", "n3")
	if d := b.takeTrace(); countLines(d, "propose NodeUp") != 1 {
		t.Errorf("want exactly one NodeUp proposal after the barrier; trace:\n%s", d)
	}
}

// TestStartNeedsLease checks that a grant alone starts nothing. Neither does a lease grant for another
// incarnation, for an unknown renewal, or with an index that the node has not applied.
func TestStartNeedsLease(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	b.commit("grant web n1")
	b.advance(300*time.Millisecond, "n3")
	d := b.takeTrace()
	wantCount(t, "starts without a lease", countLines(d, "start ip"), 0)
	if countLines(d, "renew") == 0 {
		t.Fatalf("no renewal was sent:\n%s", d)
	}
	other := b.c.inc
	other.Gen--
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: other, K: 1, Index: b.s.Index}}})
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: b.c.inc, K: 99, Index: b.s.Index}}})
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: b.c.inc, K: 1, Index: b.s.Index + 1}}})
	b.step(Tick{})
	wantCount(t, "starts on a lease of another life, of nothing, or ahead of the local log", countLines(b.takeTrace(), "start ip"), 0)
	b.commit("tick n1 k=1")
	b.step(Tick{})
	d = b.takeTrace()
	if i := strings.Index(d, "record web"); i < 0 || i > strings.Index(d, "start ip") {
		t.Errorf("the group was not recorded before it was started:\n%s", d)
	}
}

// TestSelfStop checks that an owner without lease grants begins to stop Lease - StopBudget after it sent the
// last granted renewal, repeats Released until it is applied, and never runs the epoch again (rules 3, 6 and
// 22).
func TestSelfStop(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	tm := b.c.timing
	granted := b.now
	for b.now < granted+2*tm.Lease && countLines(b.takeTrace(), "stop ip") == 0 {
		b.advance(50*time.Millisecond, "n3")
	}
	if after := b.now - granted; after < tm.Lease-tm.StopBudget-300*time.Millisecond || after > tm.Lease-tm.StopBudget {
		t.Errorf("the stop began %v after the last grant, want about %v", after, tm.Lease-tm.StopBudget)
	}
	b.takeActions()
	b.advance(2*secs, "n3")
	n := countLines(b.takeTrace(), "report Released")
	if n < 3 {
		t.Errorf("the unanswered Released report was sent %d times in 2s, want at least 3", n)
	}
	// A late lease grant does not restart the group.
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: b.c.inc, K: 1, Index: 1}}})
	b.advance(secs, "n3")
	d := b.takeTrace()
	wantCount(t, "starts after Released", countLines(d, "start ip"), 0)
	b.advance(400*time.Millisecond, "n3")
	b.commitReports()
	b.advance(2*secs, "n3")
	d = b.takeTrace()
	wantCount(t, "Released after it was applied", countLines(d, "report Released"), 0)
	wantCount(t, "renewals of a node that owns nothing", countLines(d, "renew"), 0)
	if b.s.Group("web").Epoch != 0 {
		t.Error("web was not released")
	}
}

// TestReleasedIsFinal checks that nothing runs under an epoch after Released has been sent, even while the log
// still names the node as the owner and its lease is valid (rule 3).
func TestReleasedIsFinal(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.commit("revoke web why=NODE_STANDBY")
	b.advance(3*secs, "n3")
	d := b.takeTrace()
	if countLines(d, "stop ip") != 1 || countLines(d, "report Released") < 2 || countLines(d, "start ip") != 0 {
		t.Errorf("want one stop, repeated Released reports and no start after a revoke; trace:\n%s", d)
	}
	if e := b.s.Group("web").Epoch; e == 0 {
		t.Fatal("invalid scenario: web was already released")
	}
}

// TestRestartedDaemonAdoptsGroups checks that a restarted daemon adopts the groups in its record, without
// stopping them, once it has announced itself and has a lease. It stops them if no lease arrives in time.
func TestRestartedDaemonAdoptsGroups(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1", "up n3 boot=c", "grant web n1", "started web")
	g := s.Group("web")
	o := Options{HasRecord: true, Record: []RunEntry{{Group: "web", Epoch: g.Epoch, Held: g.Held, Start: 20 * secs, Stop: 10 * secs}}}
	b := newTestNode(t, "n1", s, o)
	b.becomeFollower()
	d := b.takeTrace()
	if countLines(d, "report NodeUp") == 0 || countLines(d, "start ip") != 0 || countLines(d, "stop ip") != 0 {
		t.Fatalf("want a NodeUp report and no start or stop before NodeUp is committed; trace:\n%s", d)
	}
	b.advance(300*time.Millisecond, "n3")
	b.commitReports()
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	b.advance(100*time.Millisecond, "n3")
	d = b.takeTrace()
	if countLines(d, "start ip:10.9.0.1 epoch") != 1 || countLines(d, "adopt") != 1 || countLines(d, "stop ip") != 0 {
		t.Errorf("want one adopting start and no stop after the grant; trace:\n%s", d)
	}
	if g := b.s.Group("web"); g.Owner != b.c.inc || g.Epoch == 0 {
		t.Errorf("web is owned by %s, want %s", g.Owner, b.c.inc)
	}

	b = newTestNode(t, "n1", s, o) // This node gets no lease.
	b.advance(b.c.timing.Lease)
	if d = b.takeTrace(); countLines(d, "stop ip") != 1 {
		t.Errorf("the adopted group was not stopped exactly once when no lease was granted:\n%s", d)
	}
}

// TestRestartedDaemonResumesFailedStop checks that a daemon that restarts after a failed stop resumes the stop,
// instead of running a group that no other node may start. It stops nothing if a failed health check is to be
// handled by fencing the node.
func TestRestartedDaemonResumesFailedStop(t *testing.T) {
	for why, stops := range map[reason.Code]int{reason.StopFailed: 1, reason.FailedFence: 0} {
		s := clusterState(t, "up n1 boot=a uuid=1", "up n3 boot=c", "grant web n1", "started web")
		g := s.Group("web")
		g.Phase, g.Why = state.PhaseStopFailed, reason.New(why, "node", "n1", "group", "web", "why", "busy")
		b := newTestNode(t, "n1", s, Options{HasRecord: true,
			Record: []RunEntry{{Group: "web", Epoch: g.Epoch, Held: g.Held, Start: 20 * secs, Stop: 10 * secs}}})
		b.becomeFollower()
		b.advance(300*time.Millisecond, "n3")
		b.commitReports()
		d := b.takeTrace()
		b.advance(50*time.Millisecond, "n3")
		if d += b.takeTrace(); countLines(d, "stop ip") != stops || countLines(d, "report Released") < stops {
			t.Errorf("after %s: want %d stops:\n%s", why, stops, d)
		}
	}
}

// TestRecordedGroupWithOldEpochIsStopped checks that a group that is in the record but is no longer assigned to
// the node is stopped after the announcement, and is not restarted under a later ownership.
func TestRecordedGroupWithOldEpochIsStopped(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1", "up n3 boot=c", "up n2 boot=b", "grant web n1", "released web", "grant web n2")
	o := Options{HasRecord: true, Record: []RunEntry{{Group: "web", Epoch: 10, Held: s.Group("web").Held, Start: secs, Stop: secs}}}
	b := newTestNode(t, "n1", s, o)
	b.becomeFollower()
	b.commitReports()
	b.advance(200*time.Millisecond, "n3")
	d := b.takeTrace()
	if countLines(d, "stop ip") != 1 || countLines(d, "start ip") != 0 {
		t.Errorf("want one stop and no start of a group that the node no longer owns; trace:\n%s", d)
	}
}

// TestStraysAreStoppedBeforeAnnouncement checks that a node without a record stops every configured group
// before it announces itself. A failed stop is retried and holds back the announcement (rule 5).
func TestStraysAreStoppedBeforeAnnouncement(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{})
	b.holdRuns = true
	b.becomeFollower()
	d := b.takeTrace()
	if countLines(d, "stop ip") != 1 || countLines(d, "NodeUp") != 0 {
		t.Fatalf("want one stop and no NodeUp while a stray resource runs; trace:\n%s", d)
	}
	run := b.runs[0]
	b.runs = nil
	b.finishRun(run, "busy")
	b.advance(3*secs, "n3")
	d = b.takeTrace()
	if countLines(d, "stop ip") < 1 || countLines(d, "NodeUp") != 0 {
		t.Fatalf("want a retry and no NodeUp after a failed stop; trace:\n%s", d)
	}
	b.finishRun(b.runs[len(b.runs)-1], "")
	b.advance(100*time.Millisecond, "n3")
	if d = b.takeTrace(); countLines(d, "NodeUp") == 0 {
		t.Errorf("the node did not send NodeUp after the stop:\n%s", d)
	}
}

// TestFencedBootResetsItself checks that a node whose boot is marked for fencing resets itself and does nothing
// afterward, and that an intent for another boot has no effect (rule 10).
func TestFencedBootResetsItself(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n1 boot=old uuid=1", "grant web n1", "intent n1 why=LOST_SILENT", "up n2 boot=b"), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	d := b.takeTrace()
	wantCount(t, "resets for another boot's intent", countLines(d, "SelfReset"), 0)
	if b.c.inc.Gen == 0 {
		t.Fatalf("the node did not announce itself:\n%s", d)
	}
	b.commit("intent n1 why=OPERATOR_FENCE op=ann")
	wantCount(t, "resets", countLines(b.takeTrace(), "SelfReset"), 1)
	b.commit("note later")
	b.becomeLeader()
	b.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: b.s.Node("n2").Up, Renewal: lease.Renewal{K: 1, StreakStart: 1}}}})
	b.advance(2*secs, "n2", "n3")
	b.step(GateAsked{Token: 9})
	if d := b.takeTrace(); d != "gate 9 false" {
		t.Errorf("want only a refusal at the gate after the self-reset; trace:\n%s", d)
	}
}

// TestCleanShutdown checks that a node reports its shutdown, stops and releases its group, reports completion
// and exits. A stop that takes longer than a lease must also end in a release, so that the node is not fenced.
func TestCleanShutdown(t *testing.T) {
	for name, slow := range map[string]time.Duration{"at once": 0, "slowly": 8 * secs} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
			b.becomeOwner()
			b.holdRuns = slow > 0
			b.step(Shutdown{})
			var trace string
			for end := b.now + 20*secs; b.now < end && !strings.Contains(trace, "Exit"); {
				b.now += 50 * time.Millisecond
				b.sendBeat("n3", "c")
				b.step(Tick{})
				log := b.takeActions()
				b.actions = log
				b.grantRenewals()
				b.actions = append(b.actions, log...)
				trace += b.takeTrace() + "\n"
				for _, a := range log {
					if s, ok := a.(Send); ok && s.Msg.Report != nil {
						e, err := state.Decode(s.Msg.Report.Entry)
						if err != nil {
							t.Fatal(err)
						}
						b.commitCmd(e.Cmd)
					}
				}
				if slow -= 50 * time.Millisecond; slow <= 0 && len(b.runs) > 0 {
					b.holdRuns = false
					b.finishRun(b.runs[0], "")
					b.runs = nil
				}
			}
			n := b.s.Node("n1")
			if !n.Left || b.s.Group("web").Epoch != 0 || !strings.Contains(trace, "Exit") {
				t.Errorf("got left = %t and owner %+v of web, want the node to release web, leave and exit\n%s", n.Left, b.s.Group("web").Owner, trace)
			}
		})
	}
}

// TestReplacedBootDoesNotAnnounce checks that a boot does not announce itself again after a later boot of the
// same node has replaced it.
func TestReplacedBootDoesNotAnnounce(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n1 boot=a session=3", "up n1 boot=a2"), Options{HasRecord: true})
	b.becomeFollower()
	b.advance(2*secs, "n3")
	wantCount(t, "announcements", countLines(b.takeTrace(), "NodeUp"), 0)
}

// TestLeaseRequiresAcknowledgedGrants checks that an owner gets lease grants only while its renewals show that
// it receives them, and that an unknown node and an older generation get none (rule 20).
func TestLeaseRequiresAcknowledgedGrants(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2"), Options{HasRecord: true})
	b.becomeLeader()
	inc := b.s.Node("n2").Up
	renew := func(inc ids.Incarnation, k, first, last uint64) int {
		b.takeActions()
		b.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: inc, Renewal: lease.Renewal{K: k, StreakStart: first, LastGrant: last}}}})
		return countLines(b.takeTrace(), "send n2 renewed")
	}
	wantCount(t, "grants to the first renewal", renew(inc, 1, 1, 0), 1)
	old := inc
	old.Gen--
	wantCount(t, "grants to an older life", renew(old, 2, 1, 1), 0)
	wantCount(t, "grants to a stranger", renew(ids.Incarnation{Node: "x", Boot: "y", Gen: 1}, 2, 1, 1), 0)
	heard := uint64(1)
	for ; heard < 4; heard++ {
		b.advance(secs, "n2", "n3")
		wantCount(t, "grants to one that heard", renew(inc, heard+1, 1, heard), 1)
	}
	for i := range uint64(6) {
		b.advance(secs, "n2", "n3")
		got := renew(inc, heard+1+i, 1, heard)
		if late := i >= 5; late && got != 0 {
			t.Errorf("a lease was granted %ds after the last acknowledged grant", i+1)
		}
	}
}

// TestMembership checks that voters are added in pairs, so that two nodes never depend on each other for quorum
// (rule 23).
func TestMembership(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.step(Servers{List: []Server{{"n1", true}}})
	b.becomeLeader()
	b.advance(200*time.Millisecond, "n2")
	if d := b.takeTrace(); countLines(d, "member n2 voter=false") == 0 || countLines(d, "voter=true") != 0 {
		t.Fatalf("the second node was not added as a non-voter only:\n%s", d)
	}
	b.step(MembershipDone{"n2"})
	b.step(Servers{List: []Server{{"n1", true}, {"n2", false}}})
	b.advance(secs, "n2")
	wantCount(t, "promotions of the second alone", countLines(b.takeTrace(), "voter=true"), 0)
	b.step(Servers{List: []Server{{"n1", true}, {"n2", false}, {"n3", false}}})
	b.advance(100*time.Millisecond, "n2", "n3")
	if d := b.takeTrace(); countLines(d, "member n2 voter=true") != 1 || countLines(d, "member n3 voter") != 0 {
		t.Fatalf("want one membership change at a time, starting with n2; trace:\n%s", d)
	}
	b.step(MembershipDone{"n2"})
	b.step(Servers{List: []Server{{"n1", true}, {"n2", true}, {"n3", false}}})
	b.advance(100*time.Millisecond, "n2", "n3")
	wantCount(t, "promotions of the third", countLines(b.takeTrace(), "member n3 voter=true"), 1)
	b.step(MembershipDone{"n3"})
	b.step(Servers{List: []Server{{"n1", true}, {"n2", true}, {"n3", true}}})
	b.commit("remove n3")
	b.advance(100*time.Millisecond, "n2")
	wantCount(t, "removals of a node that the log removed", countLines(b.takeTrace(), "member n3 voter=false remove=true"), 1)
}

// TestExecutor checks that a node sends power commands only for an open attempt that is assigned to it, waits
// for the leader's permission for each command, and repeats the result until it is applied (rule 15).
func TestExecutor(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2", "intent n2 why=LOST_SILENT")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	b.advance(200*time.Millisecond, "n3")
	wantCount(t, "power commands without an attempt", countLines(b.takeTrace(), "power"), 0)
	b.step(GateAsked{Fence: s.Fences[0].ID, N: 1, Token: 4})
	wantCount(t, "gates open without an attempt", countLines(b.takeTrace(), "gate 4 false"), 1)
	b.commit("begin n2 exec=n3 dev=ipmi-1")
	wantCount(t, "power commands for another's attempt", countLines(b.takeTrace(), "power"), 0)
	b.commit("begin n2 exec=n1 dev=ipmi-1")
	b.step(Tick{})
	wantCount(t, "power commands", countLines(b.takeTrace(), "power n2 off attempt 2"), 1)

	ask := func(token uint64) uint64 {
		b.takeActions()
		b.step(GateAsked{Fence: s.Fences[0].ID, N: 2, Token: token})
		for _, a := range b.takeActions() {
			if x, ok := a.(Send); ok && x.Msg.Ask != nil {
				return x.Msg.Ask.Nonce
			}
		}
		t.Fatal("the executor did not request permission from the leader")
		return 0
	}
	b.step(Received{From: "n3", Msg: Message{Stand: &PermissionReply{Nonce: ask(5), OK: true}}})
	wantCount(t, "yes", countLines(b.takeTrace(), "gate 5 true"), 1)
	b.step(Received{From: "n3", Msg: Message{Stand: &PermissionReply{Nonce: ask(6)}}})
	wantCount(t, "no", countLines(b.takeTrace(), "gate 6 false"), 1)
	nonce := ask(7)
	b.advance(3*secs, "n3")
	wantCount(t, "no answer", countLines(b.takeTrace(), "gate 7 false"), 1)
	b.step(Received{From: "n3", Msg: Message{Stand: &PermissionReply{Nonce: nonce, OK: true}}})
	wantCount(t, "an answer too late", countLines(b.takeTrace(), "gate 7"), 0)
	b.step(Leadership{Term: 3})
	b.step(GateAsked{Fence: s.Fences[0].ID, N: 2, Token: 8})
	wantCount(t, "no leader", countLines(b.takeTrace(), "gate 8 false"), 1)
	b.becomeFollower()

	// The report is invalid, because it lacks the two "off" readings.
	b.step(PowerDone{Fence: s.Fences[0].ID, N: 2, Report: fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeOff}})
	b.advance(secs, "n3")
	d := b.takeTrace()
	if countLines(d, "report FenceEnd") < 2 {
		t.Errorf("FenceEnd was not repeated until it was applied:\n%s", d)
	}
	b.commitReports()
	b.advance(500*time.Millisecond, "n3")
	b.commitReports()
	f := b.s.Fences[0]
	if r := f.Attempts[1].Report; r == nil || r.Outcome != fencing.OutcomeFailed {
		t.Errorf("an invalid report was recorded as %+v, want a failed outcome", r)
	}
	b.advance(secs, "n3")
	d = b.takeTrace()
	wantCount(t, "ends after it was applied", countLines(d, "FenceEnd"), 0)
	wantCount(t, "a second run of the attempt", countLines(d, "power"), 0)
}

// TestLeaderPermitsOnlyValidAttempts checks that the leader permits a power command only for an open attempt of
// the requesting node, and only after Raft has confirmed its leadership.
func TestLeaderPermitsOnlyValidAttempts(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "grant web n2", "intent n2 why=LOST_SILENT", "begin n2 exec=n3 dev=ipmi-1")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	f := s.Fences[0].ID
	ask := func(from ids.Node, n int) (verify uint64, trace string) {
		b.takeActions()
		b.step(Received{From: from, Msg: Message{Ask: &PermissionRequest{Fence: f, N: n, Nonce: 1}}})
		for _, a := range b.actions {
			if v, ok := a.(Verify); ok {
				verify = v.Nonce
			}
		}
		return verify, b.takeTrace()
	}
	if v, d := ask("n3", 1); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("a follower did not deny the permission request: %s", d)
	}
	b.becomeLeader()
	if v, d := ask("n2", 1); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("the leader did not deny a request for another executor's attempt: %s", d)
	}
	if v, d := ask("n3", 2); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("the leader did not deny a request for an unknown attempt: %s", d)
	}
	v, d := ask("n3", 1)
	if v == 0 || strings.Contains(d, "stand") {
		t.Fatalf("the leader did not verify its leadership before answering: %s", d)
	}
	b.step(Verified{Nonce: v, OK: true})
	wantCount(t, "yes", countLines(b.takeTrace(), "stand true"), 1)
	v, _ = ask("n3", 1)
	b.step(Verified{Nonce: v})
	wantCount(t, "raft says no", countLines(b.takeTrace(), "stand false"), 1)
	b.step(RaftResponsive{Nodes: []ids.Node{"n2"}}) // n3 is unreachable, so the quorum may depend on a new boot of n2.
	if v, d := ask("n3", 1); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("the leader did not deny a power command that could cost the quorum: %s", d)
	}
	b.step(RaftResponsive{})
	v, _ = ask("n3", 1)
	b.commit("confirm n2 human=ann reason=cord_pulled")
	b.takeActions()
	b.step(Verified{Nonce: v, OK: true})
	wantCount(t, "the fence was closed meanwhile", countLines(b.takeTrace(), "stand false"), 1)
}

// TestStepDownIsRetried checks that a leader that cannot stop its own group keeps trying to give up the
// leadership.
func TestStepDownIsRetried(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "grant web n1", "started web", "stopfailed web cause=busy")
	b := newTestNode(t, "n1", s, Options{HasRecord: true, Record: nil})
	b.runErr = "busy"
	b.becomeLeader()
	b.advance(4500*time.Millisecond, "n2", "n3")
	wantCount(t, "offers in 4.5s", countLines(b.takeTrace(), "StepDown"), 1)
	b.advance(5*secs, "n2", "n3")
	wantCount(t, "offers while it still tries to stop its group", countLines(b.takeTrace(), "StepDown"), 0)
	b.advance(7*secs, "n2", "n3")
	wantCount(t, "offers in the 7s after", countLines(b.takeTrace(), "StepDown"), 2)
}

// TestUnobservedTimeDoesNotCount checks that an owner is not declared lost because of time in which the leader
// was delayed, time before the leader's term, or idle time before the grant.
func TestUnobservedTimeDoesNotCount(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "standby n1")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeLeader()
	b.advance(60*secs, "n2", "n3") // web is granted to n2 immediately, and n2 never renews its lease.
	d := b.takeTrace()
	wantCount(t, "intents of a silent lease", countLines(d, "propose FenceIntent"), 1)

	b = newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "standby n1", "want web stopped"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(60*secs, "n2", "n3")
	b.takeActions()
	b.commit("want web started")
	b.advance(b.c.timing.OwnerLostTimeout()-500*time.Millisecond, "n2", "n3")
	d = b.takeTrace()
	if countLines(d, "propose Grant") != 1 || countLines(d, "FenceIntent") != 0 {
		t.Errorf("want one grant and no fence intent after an idle minute; trace:\n%s", d)
	}
	b.now += 5 * secs // The leader stalls. Exactly this time must be discounted.
	b.step(ProcessDelayed{By: 5 * secs})
	b.advance(400*time.Millisecond, "n2", "n3")
	wantCount(t, "intents soon after the own lateness", countLines(b.takeTrace(), "FenceIntent"), 0)
	b.advance(400*time.Millisecond, "n2", "n3")
	wantCount(t, "intents when the lease is over without it", countLines(b.takeTrace(), "FenceIntent"), 1)
	b.step(Leadership{Leader: "n3", Term: 3})
	b.step(Leadership{Leader: "n1", Term: 4})
	b.step(BarrierDone{Term: 4, OK: true})
	b.advance(b.c.timing.OwnerLostTimeout()-500*time.Millisecond, "n2", "n3")
	wantCount(t, "intents soon after a change of leader", countLines(b.takeTrace(), "FenceIntent"), 0)
}

// TestFailover checks a complete failover on the leader: silence, agreement, intent, attempt, confirmation and
// a grant to another node.
func TestFailover(t *testing.T) {
	s := clusterState(t, "up n3 boot=c uuid=3", "up n1 boot=a session=77", "up n2 boot=b uuid=2", "standby n1", "grant web n2", "started web", "standby n1 off")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeLeader()
	b.advance(secs, "n2", "n3")
	b.takeActions()
	for range 30 { // n3 does not agree yet.
		b.advance(50*time.Millisecond, "n3")
	}
	wantCount(t, "intents without agreement", countLines(b.takeTrace(), "FenceIntent"), 0)
	for range 4 {
		b.now += 50 * time.Millisecond
		b.sendBeat("n3", "c", "n2")
	}
	d := b.takeTrace()
	if countLines(d, "propose FenceIntent") != 1 || countLines(d, "propose FenceBegin") != 1 || countLines(d, "propose Grant") != 0 {
		t.Fatalf("lost:\n%s", d)
	}
	b.commit("end n2 1 off guid=2")
	b.advance(300 * time.Millisecond)
	d = b.takeTrace()
	if b.s.Group("web").Owner.Node != "n1" || countLines(d, "propose FenceConfirm") != 1 || countLines(d, "propose Grant") != 1 {
		t.Errorf("proven:\n%s", d)
	}
}

// TestOnlyFailoverTargetPrepares checks that only the likely next owner probes for a group's addresses while
// the owner is being fenced, and that it starts nothing.
func TestOnlyFailoverTargetPrepares(t *testing.T) {
	prepared := func(self ids.Node, lines ...string) (n int) {
		s := clusterState(t, append([]string{"up n1 boot=a", "up n3 boot=c", "up n2 boot=b", "grant web n2"}, lines...)...)
		b := newTestNode(t, self, s, Options{HasRecord: true})
		b.becomeFollower()
		b.commitReports()
		b.advance(200*time.Millisecond, "n3")
		b.commitReports()
		b.advance(200*time.Millisecond, "n3")
		b.takeActions()
		b.commit("intent n2 why=LOST_SILENT")
		// The first attempt follows the intent immediately, so it triggers no second probe.
		b.commit("begin n2 exec=n3 dev=ipmi-1")
		for _, a := range b.takeActions() {
			switch a.(type) {
			case Prepare:
				n++
			case Run:
				t.Errorf("%s ran an unexpected operation: %+v", self, a)
			}
		}
		return n
	}
	wantCount(t, "addresses asked for by the heir", prepared("n1"), 1)
	wantCount(t, "by a node on standby", prepared("n1", "standby n1"), 0)
}
