package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// leaseFixture is a leader, n1, whose rounds the test answers; n2 owns web and asks for leases.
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

// renew asks for a lease, as n2 does.
func (l *leaseFixture) renew() uint64 {
	l.k++
	l.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: l.inc, Renewal: lease.Renewal{K: l.k, StreakStart: 1}, Applied: l.s.Index}}})
	return l.k
}

// takeRoundsAndGrants returns what was asked of raft and granted to n2 since the last call.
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

// TestLeasesByRounds: a renewal is granted by a round that began after it came, and by no entry.
func TestLeasesByRounds(t *testing.T) {
	l := newLeaseFixture(t)
	index, first := l.s.Index, l.renew()
	rounds, granted := l.takeRoundsAndGrants()
	if len(rounds) != 1 || len(granted) != 0 {
		t.Fatalf("rounds %+v, granted %+v: want one round, and no grant before it is over", rounds, granted)
	}
	second := l.renew()
	if more, _ := l.takeRoundsAndGrants(); len(more) != 0 {
		t.Errorf("a second round beside the first: %+v", more)
	}
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index})
	next, granted := l.takeRoundsAndGrants()
	if len(granted) != 1 || granted[0] != (Renewed{Inc: l.inc, K: first, Index: l.s.Index}) || len(next) != 1 {
		t.Fatalf("granted %+v, next rounds %+v: want the first renewal, and a round for the second", granted, next)
	}
	l.step(Verified{Nonce: next[0].Nonce})
	if rounds, granted = l.takeRoundsAndGrants(); len(rounds)+len(granted) != 0 {
		t.Errorf("after a round that failed: rounds %+v, granted %+v", rounds, granted)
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
		t.Errorf("rounds %+v after one that nobody answers: want another", rounds)
	}
	if l.s.Index != index {
		t.Errorf("leases wrote %d entries", l.s.Index-index)
	}
}

// TestLeaseWaitsForCommittedEntries: a leader grants nothing before it has applied what was committed when the round began,
// so a boot whose intent anybody knows of gets nothing (rule 10).
func TestLeaseWaitsForCommittedEntries(t *testing.T) {
	l := newLeaseFixture(t)
	l.renew()
	rounds, _ := l.takeRoundsAndGrants()
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index + 100})
	if _, granted := l.takeRoundsAndGrants(); len(granted) != 0 {
		t.Fatalf("granted %+v behind an entry that the leader has not applied", granted)
	}
	l.holdProposals = true
	l.commit("intent n2 why=LOST_SILENT")
	l.renew()
	if rounds, granted := l.takeRoundsAndGrants(); len(rounds)+len(granted) != 0 {
		t.Errorf("a condemned boot: rounds %+v, granted %+v", rounds, granted)
	}
}

// TestBoundCountsFromNewestRenewal: a leader that took the renewals itself knows that nothing newer was granted; one that
// came later counts from when it applied the intent.
func TestBoundCountsFromNewestRenewal(t *testing.T) {
	l := newLeaseFixture(t)
	l.holdProposals = true
	since := func() time.Duration {
		l.commit("intent n2 why=LOST_SILENT")
		return l.c.lead.leaseStamps.Since(l.c.clock(), "n2", l.inc.Boot, l.s.Index)
	}
	l.now += time.Second
	l.renew()
	l.now += 3 * time.Second
	if got := since(); got != 3*time.Second {
		t.Errorf("the leader waits for %v already, want 3s", got)
	}
	l = newLeaseFixture(t)
	l.holdProposals = true
	l.renew()
	l.now += 3 * time.Second
	l.step(Leadership{Leader: "n3", Term: 3})
	if got := since(); got != 0 {
		t.Errorf("a follower waits for %v already, want 0", got)
	}
	l = newLeaseFixture(t)
	l.holdProposals, l.termLag = true, 1
	l.renew()
	l.now += 3 * time.Second
	if got := since(); got != 0 {
		t.Errorf("for an intent of another leader it waits for %v already, want 0", got)
	}
}

// TestBoundCountsFromDeclaration: a watchdog that an owner arms after its newest lease was granted may have been fed then.
func TestBoundCountsFromDeclaration(t *testing.T) {
	l := newLeaseFixture(t)
	l.renew()
	l.now += 3 * time.Second
	l.commit("watchdog n2 tw=3s armed")
	l.now += time.Second
	l.holdProposals = true
	l.commit("intent n2 why=LOST_SILENT")
	if got := l.c.lead.leaseStamps.Since(l.c.clock(), "n2", l.inc.Boot, l.s.Index); got != time.Second {
		t.Errorf("the leader waits for %v already, want 1s", got)
	}
}
