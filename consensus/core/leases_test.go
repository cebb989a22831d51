package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
)

// leaseFixture is a leader n1 whose rounds the test answers. n2 owns web and sends renewals.
type leaseFixture struct {
	*testNode
	inc ids.Incarnation
	k   uint64
}

func newLeaseFixture(t *testing.T) *leaseFixture {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(secs, "n2", "n3")
	b.holdRounds = true
	b.takeActions()
	return &leaseFixture{testNode: b, inc: b.s.Node("n2").Up}
}

// renew delivers a renewal from n2 and returns its number.
func (l *leaseFixture) renew() uint64 {
	l.k++
	l.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: l.inc, Renewal: lease.Renewal{K: l.k, StreakStart: 1}, Applied: l.s.Index}}})
	return l.k
}

// takeRoundsAndGrants takes the recorded actions, and returns the rounds that were begun and the lease grants
// that were sent to n2.
func (l *leaseFixture) takeRoundsAndGrants() (rounds []Verify, granted []Renewed) {
	for _, a := range l.takeActions() {
		switch a := a.(type) {
		case Verify:
			rounds = append(rounds, a)
		case Send:
			if a.Msg.Renewed != nil && a.To == "n2" {
				granted = append(granted, *a.Msg.Renewed)
			}
		}
	}
	return rounds, granted
}

// TestLeasesByRounds checks that a renewal is granted only by a round that began after it arrived, and that no
// log entry is written.
func TestLeasesByRounds(t *testing.T) {
	l := newLeaseFixture(t)
	index, first := l.s.Index, l.renew()
	rounds, granted := l.takeRoundsAndGrants()
	if len(rounds) != 1 || len(granted) != 0 {
		t.Fatalf("got rounds %+v and grants %+v, want one round and no grant before it completes", rounds, granted)
	}
	second := l.renew()
	if more, _ := l.takeRoundsAndGrants(); len(more) != 0 {
		t.Errorf("a second round started while the first was in progress: %+v", more)
	}
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index})
	next, granted := l.takeRoundsAndGrants()
	if len(granted) != 1 || granted[0] != (Renewed{Inc: l.inc, K: first, Index: l.s.Index}) || len(next) != 1 {
		t.Fatalf("granted %+v, next rounds %+v: want the first renewal, and a round for the second", granted, next)
	}
	l.step(Verified{Nonce: next[0].Nonce})
	if rounds, granted = l.takeRoundsAndGrants(); len(rounds)+len(granted) != 0 {
		t.Errorf("after a failed round: got rounds %+v and grants %+v, want none", rounds, granted)
	}
	l.renew()
	rounds, _ = l.takeRoundsAndGrants()
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index})
	if _, granted = l.takeRoundsAndGrants(); len(granted) != 1 || granted[0].K != second+1 {
		t.Errorf("granted %+v, want renewal %d", granted, second+1)
	}
	l.renew()
	l.takeRoundsAndGrants()
	l.now += l.c.timing.Retry
	l.renew()
	if rounds, _ = l.takeRoundsAndGrants(); len(rounds) != 1 {
		t.Errorf("got rounds %+v after an unanswered round, want one new round", rounds)
	}
	if l.s.Index != index {
		t.Errorf("lease renewals wrote %d log entries, want 0", l.s.Index-index)
	}
}

// TestLeaseWaitsForCommittedEntries checks that the leader grants no lease until it has applied the entries
// that were committed when the round began. A boot whose intent any node knows of therefore gets no lease (rule
// 10).
func TestLeaseWaitsForCommittedEntries(t *testing.T) {
	l := newLeaseFixture(t)
	l.renew()
	rounds, _ := l.takeRoundsAndGrants()
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index + 100})
	if _, granted := l.takeRoundsAndGrants(); len(granted) != 0 {
		t.Fatalf("the leader granted %+v before applying all committed entries", granted)
	}
	l.holdProposals = true
	l.commit("intent n2 why=LOST_SILENT")
	l.renew()
	if rounds, granted := l.takeRoundsAndGrants(); len(rounds)+len(granted) != 0 {
		t.Errorf("boot marked for fencing: got rounds %+v and grants %+v, want none", rounds, granted)
	}
}

// TestBoundCountsFromNewestRenewal checks that the leader that created an intent measures the watchdog bound
// from the newest renewal that it accepted, and that any other node measures it from when it applied the
// intent.
func TestBoundCountsFromNewestRenewal(t *testing.T) {
	l := newLeaseFixture(t)
	l.holdProposals = true
	since := func() time.Duration {
		l.commit("intent n2 why=LOST_SILENT")
		return l.c.lead.leaseStamps.SinceEntry(l.c.clock(), l.s.Index)
	}
	l.now += time.Second
	l.renew()
	l.now += 3 * time.Second
	if got := since(); got != 3*time.Second {
		t.Errorf("the elapsed wait on the leader is %v, want 3s", got)
	}
	l = newLeaseFixture(t)
	l.holdProposals = true
	l.renew()
	l.now += 3 * time.Second
	l.step(Leadership{Leader: "n3", Term: 3})
	if got := since(); got != 0 {
		t.Errorf("the elapsed wait on a follower is %v, want 0", got)
	}
	l = newLeaseFixture(t)
	l.holdProposals, l.termLag = true, 1
	l.renew()
	l.now += 3 * time.Second
	if got := since(); got != 0 {
		t.Errorf("the elapsed wait for another leader's intent is %v, want 0", got)
	}
}

// TestBoundCountsFromDeclaration checks that the watchdog bound counts from a declaration that is newer than
// the owner's last lease grant, because arming may have fed the watchdog.
func TestBoundCountsFromDeclaration(t *testing.T) {
	l := newLeaseFixture(t)
	l.renew()
	l.now += 3 * time.Second
	l.commit("watchdog n2 tw=3s armed")
	l.now += time.Second
	l.holdProposals = true
	l.commit("intent n2 why=LOST_SILENT")
	if got := l.c.lead.leaseStamps.SinceEntry(l.c.clock(), l.s.Index); got != time.Second {
		t.Errorf("the elapsed wait on the leader is %v, want 1s", got)
	}
}

// TestManagingAGroupIsNoSignOfLife checks that the time which an owner then gets to renew its lease does not make a silent node online.
func TestManagingAGroupIsNoSignOfLife(t *testing.T) {
	l := newLeaseFixture(t)
	l.holdRounds = false
	l.renew()
	l.commit("started web")
	l.commit("unmanage web")
	l.advance(15*secs, "n3")
	if f := l.nodeFact("n2"); f.NeverRenewed {
		t.Fatalf("the renewal was not recorded: %+v", f)
	}
	l.commitCmd(state.GroupManage{Group: "web", Operator: "root"})
	l.advance(secs/10, "n3")
	if got := l.nodeView("n2"); !got.Is(state.NodeLost) {
		t.Errorf("n2 is %s, want lost", got.State)
	}
}

// TestRenewalDatesOutage checks that the outage of an owner whose heartbeats were blocked begins with its last renewal.
func TestRenewalDatesOutage(t *testing.T) {
	l := newLeaseFixture(t)
	l.holdRounds = false
	for i := range 200 {
		if i < 100 {
			l.k++
			renewal := lease.Renewal{K: l.k, StreakStart: l.k}
			l.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: l.inc, Renewal: renewal, Applied: l.s.Index}}})
		}
		l.advance(secs / 10)
		l.sendBeat("n3", "c", "n2")
		for _, a := range l.takeActions() {
			p, _ := a.(Propose)
			if intent, ok := p.Cmd.(state.FenceIntent); ok {
				got, _ := time.ParseDuration(intent.Reason.Get("renewed"))
				if want := time.Duration(i-98) * secs / 10; (got - want).Abs() > secs/5 {
					t.Errorf("got the reason %+v, want renewed=%v", intent.Reason, want)
				}
				return
			}
		}
	}
	t.Error("n2 was not fenced")
}

// TestRepeatedReportsAreProposedOnce checks that the repetitions of a report add no work to a log that is slow to commit it.
func TestRepeatedReportsAreProposedOnce(t *testing.T) {
	l := newLeaseFixture(t)
	epoch, unannounced := l.s.Group("web").Epoch, ids.Incarnation{Node: l.inc.Node, Boot: l.inc.Boot}
	for down := secs; down < 5*secs; down += secs {
		for _, cmd := range []state.Command{
			state.StopFailed{Group: "web", Inc: l.inc, Epoch: epoch, Why: "busy", Down: down},
			state.Released{Group: "web", Inc: l.inc, Epoch: epoch, Down: down},
			state.StopFailed{Group: "web", Inc: unannounced, Epoch: epoch, Why: "busy"},
			state.Released{Group: "web", Inc: unannounced, Epoch: epoch},
		} {
			entry, err := state.Encode(state.Entry{Cmd: cmd})
			if err != nil {
				t.Fatal(err)
			}
			l.step(Received{From: "n2", Msg: Message{Report: &Report{entry}}})
		}
	}
	proposed := 0
	for _, a := range l.takeActions() {
		if p, ok := a.(Propose); ok && l.s.Reporter(p.Cmd) == "n2" {
			proposed++
		}
	}
	wantCount(t, "proposed reports", proposed, 2)
}
