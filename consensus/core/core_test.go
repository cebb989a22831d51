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

// TestCleanStart: one node, alone, cleans up, announces itself, grants, waits for the lease, starts.
func TestCleanStart(t *testing.T) {
	s := clusterState(t, "remove n2", "remove n3")
	s.Config.SingleNode = true
	b := newTestNode(t, "n1", s, Options{})
	b.step(Tick{})
	if d := b.takeTrace(); strings.Contains(d, "propose") || strings.Contains(d, "stop") {
		t.Fatalf("before there is a leader:\n%s", d)
	}
	b.becomeLeader()
	b.advance(2 * secs)
	d := b.takeTrace()
	g := b.s.Group("web")
	if g.Owner.Node != "n1" || g.Phase != state.PhaseStarted {
		t.Fatalf("web is %q of %s\n%s", g.Phase, g.Owner, d)
	}
	// In this order: strays away, announced, owned, leased, written down, started.
	rest := d
	for _, w := range []string{"stop ip:10.9.0.1", "propose NodeUp", "propose Grant", "send n1 renew", "send n1 renewed", "record web@", "start ip:10.9.0.1", "propose Started"} {
		i := strings.Index(rest, w)
		if i < 0 {
			t.Fatalf("%q does not come where it should:\n%s", w, d)
		}
		rest = rest[i:]
	}
}

// TestNothingBeforeBarrier: a new leader decides nothing, and grants no tick, before its Barrier (rule 20).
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
		t.Errorf("after the barrier:\n%s", d)
	}
}

// TestStartNeedsLease: a grant alone starts nothing; nor does the answer to a renewal from before the grant,
// nor one to another incarnation.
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
		t.Errorf("it must be written down, then started:\n%s", d)
	}
}

// TestSelfStop: without grants the stop begins at L-S after the last granted renewal was sent, and Released is
// repeated until it is applied; the epoch is never run again (rules 3, 6 and 22).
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
		t.Errorf("Released was sent %d times in 2s without an answer", n)
	}
	// A late grant of a renewal does not bring it back.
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

// TestReleasedIsFinal: after Released was proposed nothing runs under its epoch, even where the log still
// names the node as the owner, and even with a fresh lease (rule 3).
func TestReleasedIsFinal(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.commit("revoke web why=NODE_STANDBY")
	b.advance(3*secs, "n3")
	d := b.takeTrace()
	if countLines(d, "stop ip") != 1 || countLines(d, "report Released") < 2 || countLines(d, "start ip") != 0 {
		t.Errorf("after a revoke:\n%s", d)
	}
	if e := b.s.Group("web").Epoch; e == 0 {
		t.Fatal("the story is wrong: it was released already")
	}
}

// TestRestartedDaemonAdoptsGroups: a restarted daemon takes over what its record names, after its own NodeUp and lease, and
// without a stop in between. Without a lease in time it stops it.
func TestRestartedDaemonAdoptsGroups(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1", "up n3 boot=c", "grant web n1", "started web")
	g := s.Group("web")
	o := Options{HasRecord: true, Record: []RunEntry{{Group: "web", Epoch: g.Epoch, Held: g.Held, Start: 20 * secs, Stop: 10 * secs}}}
	b := newTestNode(t, "n1", s, o)
	b.becomeFollower()
	d := b.takeTrace()
	if countLines(d, "report NodeUp") == 0 || countLines(d, "start ip") != 0 || countLines(d, "stop ip") != 0 {
		t.Fatalf("before its NodeUp:\n%s", d)
	}
	b.advance(300*time.Millisecond, "n3")
	b.commitReports()
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	b.advance(100*time.Millisecond, "n3")
	d = b.takeTrace()
	if countLines(d, "start ip:10.9.0.1 epoch") != 1 || countLines(d, "adopt") != 1 || countLines(d, "stop ip") != 0 {
		t.Errorf("after the grant:\n%s", d)
	}
	if g := b.s.Group("web"); g.Owner != b.c.inc || g.Epoch == 0 {
		t.Errorf("web is owned by %s, I am %s", g.Owner, b.c.inc)
	}

	b = newTestNode(t, "n1", s, o) // nobody answers this one
	b.advance(b.c.timing.Lease)
	if d = b.takeTrace(); countLines(d, "stop ip") != 1 {
		t.Errorf("what was adopted must be stopped when no lease comes:\n%s", d)
	}
}

// TestRestartedDaemonResumesFailedStop: a daemon that is restarted after a failed stop goes on with it, and does not keep running what nobody
// may start elsewhere. Where a failed monitor is to cost the node its power, it stops nothing.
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

// TestRecordedGroupWithOldEpochIsStopped: what the record names and the log does not is stopped, once announced, and is
// not restarted under an ownership that came since.
func TestRecordedGroupWithOldEpochIsStopped(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1", "up n3 boot=c", "up n2 boot=b", "grant web n1", "released web", "grant web n2")
	o := Options{HasRecord: true, Record: []RunEntry{{Group: "web", Epoch: 10, Held: s.Group("web").Held, Start: secs, Stop: secs}}}
	b := newTestNode(t, "n1", s, o)
	b.becomeFollower()
	b.commitReports()
	b.advance(200*time.Millisecond, "n3")
	d := b.takeTrace()
	if countLines(d, "stop ip") != 1 || countLines(d, "start ip") != 0 {
		t.Errorf("what is not owned:\n%s", d)
	}
}

// TestStraysAreStoppedBeforeAnnouncement: without a record everything that is configured is stopped, verified, before the announcement; a
// stray that cannot be stopped is tried again and nothing is announced (rule 5).
func TestStraysAreStoppedBeforeAnnouncement(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{})
	b.holdRuns = true
	b.becomeFollower()
	d := b.takeTrace()
	if countLines(d, "stop ip") != 1 || countLines(d, "NodeUp") != 0 {
		t.Fatalf("with a stray:\n%s", d)
	}
	run := b.runs[0]
	b.runs = nil
	b.finishRun(run, "busy")
	b.advance(3*secs, "n3")
	d = b.takeTrace()
	if countLines(d, "stop ip") < 1 || countLines(d, "NodeUp") != 0 {
		t.Fatalf("after a failed stop:\n%s", d)
	}
	b.finishRun(b.runs[len(b.runs)-1], "")
	b.advance(100*time.Millisecond, "n3")
	if d = b.takeTrace(); countLines(d, "NodeUp") == 0 {
		t.Errorf("after the stop:\n%s", d)
	}
}

// TestFencedBootResetsItself: a node that hears that its boot is condemned resets itself, and does nothing after; the
// intent of another boot, or of another node, is nothing to it (rule 10).
func TestFencedBootResetsItself(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n1 boot=old uuid=1", "grant web n1", "intent n1 why=LOST_SILENT", "up n2 boot=b"), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	d := b.takeTrace()
	wantCount(t, "resets for another boot's intent", countLines(d, "SelfReset"), 0)
	if b.c.inc.Gen == 0 {
		t.Fatalf("not announced:\n%s", d)
	}
	b.commit("intent n1 why=OPERATOR_FENCE op=ann")
	wantCount(t, "resets", countLines(b.takeTrace(), "SelfReset"), 1)
	b.commit("note later")
	b.becomeLeader()
	b.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: b.s.Node("n2").Up, Renewal: lease.Renewal{K: 1, StreakStart: 1}}}})
	b.advance(2*secs, "n2", "n3")
	b.step(GateAsked{Token: 9})
	if d := b.takeTrace(); d != "gate 9 false" {
		t.Errorf("after its reset:\n%s", d)
	}
}

// TestCleanShutdown: told, stopped, released, told again, gone; and a stop that takes longer than a lease is still
// handed over, so that nobody is fenced for it.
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
				t.Errorf("left %t, web %+v\n%s", n.Left, b.s.Group("web").Owner, trace)
			}
		})
	}
}

// TestReplacedBootDoesNotAnnounce: a boot that a later one of the same node replaced does not announce itself again.
func TestReplacedBootDoesNotAnnounce(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n1 boot=a session=3", "up n1 boot=a2"), Options{HasRecord: true})
	b.becomeFollower()
	b.advance(2*secs, "n3")
	wantCount(t, "announcements", countLines(b.takeTrace(), "NodeUp"), 0)
}

// TestLeaseRequiresAcknowledgedGrants: an owner whose grants do not reach it gets no more; one that hears them does; a
// stranger's, an older life's and a condemned one's renewals get none (rule 20).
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
			t.Errorf("a grant %ds after the last one that was heard", i+1)
		}
	}
}

// TestMembership: voters come in pairs, so that two never need each other (rule 23).
func TestMembership(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.step(Servers{List: []Server{{"n1", true}}})
	b.becomeLeader()
	b.advance(200*time.Millisecond, "n2")
	if d := b.takeTrace(); countLines(d, "member n2 voter=false") == 0 || countLines(d, "voter=true") != 0 {
		t.Fatalf("the second node becomes a non-voter:\n%s", d)
	}
	b.step(MembershipDone{"n2"})
	b.step(Servers{List: []Server{{"n1", true}, {"n2", false}}})
	b.advance(secs, "n2")
	wantCount(t, "promotions of the second alone", countLines(b.takeTrace(), "voter=true"), 0)
	b.step(Servers{List: []Server{{"n1", true}, {"n2", false}, {"n3", false}}})
	b.advance(100*time.Millisecond, "n2", "n3")
	if d := b.takeTrace(); countLines(d, "member n2 voter=true") != 1 || countLines(d, "member n3 voter") != 0 {
		t.Fatalf("one change at a time:\n%s", d)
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

// TestExecutor: a power command only for an open attempt that names this node, each asked of the leader, the
// answer waited for, the end reported until it is applied (rule 15).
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
		t.Fatal("the leader was not asked")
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

	b.step(PowerDone{Fence: s.Fences[0].ID, N: 2, Report: fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeOff}}) // not read twice: senseless
	b.advance(secs, "n3")
	d := b.takeTrace()
	if countLines(d, "report FenceEnd") < 2 {
		t.Errorf("the end must be repeated until it is applied:\n%s", d)
	}
	b.commitReports()
	b.advance(500*time.Millisecond, "n3")
	b.commitReports()
	f := b.s.Fences[0]
	if r := f.Attempts[1].Report; r == nil || r.Outcome != fencing.OutcomeFailed {
		t.Errorf("a report that makes no sense became %+v", r)
	}
	b.advance(secs, "n3")
	d = b.takeTrace()
	wantCount(t, "ends after it was applied", countLines(d, "FenceEnd"), 0)
	wantCount(t, "a second run of the attempt", countLines(d, "power"), 0)
}

// TestLeaderPermitsOnlyValidAttempts: the leader says yes only for an open attempt of the asker, after raft has confirmed
// that it still leads.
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
		t.Errorf("a follower answered: %s", d)
	}
	b.becomeLeader()
	if v, d := ask("n2", 1); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("another's attempt: %s", d)
	}
	if v, d := ask("n3", 2); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("no such attempt: %s", d)
	}
	v, d := ask("n3", 1)
	if v == 0 || strings.Contains(d, "stand") {
		t.Fatalf("it must ask raft first: %s", d)
	}
	b.step(Verified{Nonce: v, OK: true})
	wantCount(t, "yes", countLines(b.takeTrace(), "stand true"), 1)
	v, _ = ask("n3", 1)
	b.step(Verified{Nonce: v})
	wantCount(t, "raft says no", countLines(b.takeTrace(), "stand false"), 1)
	b.step(RaftResponsive{Nodes: []ids.Node{"n2"}}) // and n3 is not heard: n2 may be a new boot that the majority rests on
	if v, d := ask("n3", 1); v != 0 || countLines(d, "stand false") != 1 {
		t.Errorf("a power command may take the majority along: %s", d)
	}
	b.step(RaftResponsive{})
	v, _ = ask("n3", 1)
	b.commit("confirm n2 human=ann reason=cord_pulled")
	b.takeActions()
	b.step(Verified{Nonce: v, OK: true})
	wantCount(t, "the fence was closed meanwhile", countLines(b.takeTrace(), "stand false"), 1)
}

// TestStepDownIsRetried: a leader that cannot stop its own group offers its leadership until it is taken.
func TestStepDownIsRetried(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "grant web n1", "stopfailed web cause=busy")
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

// TestUnobservedTimeDoesNotCount: a leader that was late itself holds nothing from before against anybody; nor does a new
// one; nor is an owner that was just granted, after an idle hour, called lost for having no tick.
func TestUnobservedTimeDoesNotCount(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "standby n1")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeLeader()
	b.advance(60*secs, "n2", "n3") // grants web to n2 at once, and no tick comes
	d := b.takeTrace()
	wantCount(t, "intents of a silent lease", countLines(d, "propose FenceIntent"), 1)

	b = newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "standby n1", "want web stopped"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(60*secs, "n2", "n3")
	b.takeActions()
	b.commit("want web started")
	b.advance(b.c.timing.LostTimeout()-500*time.Millisecond, "n2", "n3")
	d = b.takeTrace()
	if countLines(d, "propose Grant") != 1 || countLines(d, "FenceIntent") != 0 {
		t.Errorf("a new ownership after an idle minute:\n%s", d)
	}
	b.now += 5 * secs // it stands still: that time is held against nobody, and no more than that
	b.step(ProcessDelayed{By: 5 * secs})
	b.advance(400*time.Millisecond, "n2", "n3")
	wantCount(t, "intents soon after the own lateness", countLines(b.takeTrace(), "FenceIntent"), 0)
	b.advance(400*time.Millisecond, "n2", "n3")
	wantCount(t, "intents when the lease is over without it", countLines(b.takeTrace(), "FenceIntent"), 1)
	b.step(Leadership{Leader: "n3", Term: 3})
	b.step(Leadership{Leader: "n1", Term: 4})
	b.step(BarrierDone{Term: 4, OK: true})
	b.advance(b.c.timing.LostTimeout()-500*time.Millisecond, "n2", "n3")
	wantCount(t, "intents soon after a change of leader", countLines(b.takeTrace(), "FenceIntent"), 0)
}

// TestFailover: the whole of it on the leader: silence, agreement, intent, attempt, proof, grant elsewhere.
func TestFailover(t *testing.T) {
	s := clusterState(t, "up n3 boot=c uuid=3", "up n1 boot=a session=77", "up n2 boot=b uuid=2", "standby n1", "grant web n2", "started web", "standby n1 off")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.becomeLeader()
	b.advance(secs, "n2", "n3")
	b.takeActions()
	for range 30 { // n3 agrees only after a while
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

// TestOnlyFailoverTargetPrepares: while the owner is being fenced, the heir alone asks for its addresses, and starts
// nothing.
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
		b.commit("begin n2 exec=n3 dev=ipmi-1") // at once: it asks already
		for _, a := range b.takeActions() {
			switch a.(type) {
			case Prepare:
				n++
			case Run:
				t.Errorf("%s runs something: %+v", self, a)
			}
		}
		return n
	}
	wantCount(t, "addresses asked for by the heir", prepared("n1"), 1)
	wantCount(t, "by a node on standby", prepared("n1", "standby n1"), 0)
}
