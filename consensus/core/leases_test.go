package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// leasing is a leader, n1, whose rounds the test answers; n2 owns web and asks for leases.
type leasing struct {
	*bench
	inc ids.Incarnation
	k   uint64
}

func newLeasing(t *testing.T) *leasing {
	b := newBench(t, "n1", cluster(t, "up n3 boot=c", "up n2 boot=b", "grant web n2"), Options{HasRecord: true})
	b.lead()
	b.wait(secs, "n2", "n3")
	b.holdRounds = true
	b.take()
	return &leasing{bench: b, inc: b.s.Node("n2").Up}
}

// renew asks for a lease, as n2 does.
func (l *leasing) renew() uint64 {
	l.k++
	l.step(Received{From: "n2", Msg: Message{Renew: &Renew{Inc: l.inc, Renewal: lease.Renewal{K: l.k, StreakStart: 1}, Applied: l.s.Index}}})
	return l.k
}

// told returns what was asked of raft and granted to n2 since the last call.
func (l *leasing) told() (rounds []Verify, granted []Renewed) {
	for _, a := range l.take() {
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
	l := newLeasing(t)
	index, first := l.s.Index, l.renew()
	rounds, granted := l.told()
	if len(rounds) != 1 || len(granted) != 0 {
		t.Fatalf("rounds %+v, granted %+v: want one round, and no grant before it is over", rounds, granted)
	}
	second := l.renew()
	if more, _ := l.told(); len(more) != 0 {
		t.Errorf("a second round beside the first: %+v", more)
	}
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index})
	next, granted := l.told()
	if len(granted) != 1 || granted[0] != (Renewed{Inc: l.inc, K: first, Index: l.s.Index}) || len(next) != 1 {
		t.Fatalf("granted %+v, next rounds %+v: want the first renewal, and a round for the second", granted, next)
	}
	l.step(Verified{Nonce: next[0].Nonce})
	if rounds, granted = l.told(); len(rounds)+len(granted) != 0 {
		t.Errorf("after a round that failed: rounds %+v, granted %+v", rounds, granted)
	}
	l.renew()
	rounds, _ = l.told()
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index})
	if _, granted = l.told(); len(granted) != 1 || granted[0].K != second+1 {
		t.Errorf("granted %+v, want renewal %d", granted, second+1)
	}
	l.renew()
	l.told()
	l.now += l.c.timing.Retry
	l.renew()
	if rounds, _ = l.told(); len(rounds) != 1 {
		t.Errorf("rounds %+v after one that nobody answers: want another", rounds)
	}
	if l.s.Index != index {
		t.Errorf("leases wrote %d entries", l.s.Index-index)
	}
}

// TestLeaseKnowsWhatIsCommitted: a leader grants nothing before it has applied what was committed when the round began,
// so a boot whose intent anybody knows of gets nothing (rule 10).
func TestLeaseKnowsWhatIsCommitted(t *testing.T) {
	l := newLeasing(t)
	l.renew()
	rounds, _ := l.told()
	l.step(Verified{Nonce: rounds[0].Nonce, OK: true, Commit: l.s.Index + 100})
	if _, granted := l.told(); len(granted) != 0 {
		t.Fatalf("granted %+v behind an entry that the leader has not applied", granted)
	}
	l.hold = true
	l.commit("intent n2 why=LOST_SILENT")
	l.renew()
	if rounds, granted := l.told(); len(rounds)+len(granted) != 0 {
		t.Errorf("a condemned boot: rounds %+v, granted %+v", rounds, granted)
	}
}

// TestBoundCountsFromNewestRenewal: a leader that took the renewals itself knows that nothing newer was granted; one that
// came later counts from when it applied the intent.
func TestBoundCountsFromNewestRenewal(t *testing.T) {
	l := newLeasing(t)
	l.hold = true
	since := func() time.Duration {
		l.commit("intent n2 why=LOST_SILENT")
		return l.c.lead.stamps.Since(l.c.clock(), "n2", l.inc.Boot, l.s.Index)
	}
	l.now += time.Second
	l.renew()
	l.now += 3 * time.Second
	if got := since(); got != 3*time.Second {
		t.Errorf("the leader waits for %v already, want 3s", got)
	}
	l = newLeasing(t)
	l.hold = true
	l.renew()
	l.now += 3 * time.Second
	l.step(Leadership{Leader: "n3", Term: 3})
	if got := since(); got != 0 {
		t.Errorf("a follower waits for %v already, want 0", got)
	}
	l = newLeasing(t)
	l.hold, l.older = true, 1
	l.renew()
	l.now += 3 * time.Second
	if got := since(); got != 0 {
		t.Errorf("for an intent of another leader it waits for %v already, want 0", got)
	}
}

// TestBoundCountsFromDeclaration: a watchdog that an owner arms after its newest lease was granted may have been fed then.
func TestBoundCountsFromDeclaration(t *testing.T) {
	l := newLeasing(t)
	l.renew()
	l.now += 3 * time.Second
	l.commit("watchdog n2 tw=3s armed")
	l.now += time.Second
	l.hold = true
	l.commit("intent n2 why=LOST_SILENT")
	if got := l.c.lead.stamps.Since(l.c.clock(), "n2", l.inc.Boot, l.s.Index); got != time.Second {
		t.Errorf("the leader waits for %v already, want 1s", got)
	}
}
