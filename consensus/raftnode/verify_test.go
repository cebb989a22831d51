package raftnode

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestTermTally checks that each voter's confirmation counts once, and that a higher term ends the tally.
func TestTermTally(t *testing.T) {
	isDone := func(c *termTally) bool {
		select {
		case <-c.done:
			return true
		default:
			return false
		}
	}
	c := newTermTally(7, 2, "a", "b", "c", "d")
	for _, x := range []struct {
		from ids.Node
		term uint64
		over bool
	}{
		{"a", 6, false}, // not yet in the leader's term
		{"a", 7, false},
		{"a", 7, false}, // duplicate
		{"x", 7, false}, // not a voter
		{"b", 7, true},
		{"c", 9, true}, // after the tally has ended
	} {
		c.record(x.from, x.term)
		if isDone(c) != x.over {
			t.Errorf("%+v: over %t", x, !x.over)
		}
	}
	if c.higherTermSeen() != 0 {
		t.Error("a higher term was recorded after the tally ended")
	}
	c = newTermTally(7, 2, "a", "b")
	c.record("a", 8)
	if !isDone(c) || c.higherTermSeen() != 8 {
		t.Error("a higher term did not end the tally, or was not recorded")
	}
	if !isDone(newTermTally(7, 0)) {
		t.Error("a tally that needs no replies is not done immediately")
	}
}

// TestRoundsAreShared checks that all callers that arrive during a round share the next one.
func TestRoundsAreShared(t *testing.T) {
	var r roundQueue
	a, first := r.join()
	if !first {
		t.Fatal("the first caller was not chosen to run the round")
	}
	if b, first := r.join(); b != a || first {
		t.Error("two callers that joined before the round began do not share it")
	}
	if r.takeNext() != a {
		t.Fatal("takeNext returned a different round than the one joined")
	}
	b, first := r.join()
	if b == a || first {
		t.Error("a later caller joined the round in progress, or started a concurrent one")
	}
	if c, _ := r.join(); c != b {
		t.Error("later callers do not share the next round")
	}
	if r.takeNext() != b || r.takeNext() != nil {
		t.Error("takeNext did not return the queued round and then nil")
	}
	if _, first := r.join(); !first {
		t.Error("the first caller after all rounds ended was not chosen to run a new one")
	}
}

// TestVerifyLeader checks that verification succeeds without heartbeats, with the heartbeats that detect a
// rollback, and while those heartbeats are lost. It also checks that nodes whose votes are held do not count.
func TestVerifyLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		verifyOnce := func() error { return lead.node.VerifyLeader(wait.Context(t, 5*time.Second)) }
		verify := func(what string) {
			t.Helper()
			t.Logf("%s: %v", what, wait.Until(t, 10*time.Second, what, func() bool { return verifyOnce() == nil }))
		}
		verify("without heartbeats")
		e := c.startHeartbeats(c.timing.Interval)
		time.Sleep(2 * c.timing.Interval)
		verify("with heartbeats")
		verify("with heartbeats, again")
		e.setDropFilter(func(ids.Node, ids.Node) bool { return true })
		verify("while all heartbeats are lost")
		e.setDropFilter(nil)
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				if err := verifyOnce(); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, m := range c.members {
			if m == lead {
				continue
			}
			if err := m.node.VerifyLeader(wait.Context(t, time.Second)); !errors.Is(err, ErrNotLeader) {
				t.Errorf("VerifyLeader on follower %s returned %v, want ErrNotLeader", m.name, err)
			}
			m.node.trans.votes.held.Store(true)
		}
		if err := lead.node.VerifyLeader(wait.Context(t, 300*time.Millisecond)); err == nil {
			t.Error("VerifyLeader counted replies from nodes whose votes are withheld")
		}
	})
}

// TestDeposedCannotVerify checks that a partitioned leader that does not know about its successor cannot
// complete a round that began after the election. This must hold during the partition, after it has healed, and
// with messages that were delayed by it.
func TestDeposedCannotVerify(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		testDeposedCannotVerify(t, c, c.net)
	})
}

func testDeposedCannotVerify(t *testing.T, c *cluster, network packetDropper) {
	old := c.members[0]
	c.tuneOptions = func(o *Options) {
		o.Timing.DiskStall = 0
		setRaftTimeouts(o, time.Hour) // Followers start an election only when the test tells them to.
		if o.Name == old.name {
			setRaftTimeouts(o, 15*time.Second) // The old leader keeps its role for as long as the test needs.
		}
	}
	c.bootstrap()
	wait.Until(t, 30*time.Second, "both followers have the whole log", func() bool {
		last := old.node.LastIndex()
		return c.members[1].node.LastIndex() == last && c.members[2].node.LastIndex() == last
	})
	if !old.node.IsLeader() {
		t.Fatal("node1 lost the leadership before the cut")
	}
	network.Cut(old.addrs[0])
	before := make(chan error, 1) // A round that begins before the election may succeed or fail.
	go func() { before <- old.node.VerifyLeader(wait.Context(t, 30*time.Second)) }()
	wait.Until(t, 30*time.Second, "another leads", func() bool {
		c.members[1].node.Stand(0) // This does nothing once the node is a candidate or the leader.
		for _, m := range c.members[1:] {
			if m.node.IsLeader() && m.node.VerifyLeader(wait.Context(t, time.Second)) == nil {
				return true
			}
		}
		return false
	})
	if !old.node.IsLeader() {
		t.Fatal("invalid scenario: the old leader already knows that it was deposed")
	}
	tries := make(chan error, 50)
	for range cap(tries) / 2 {
		go func() { tries <- old.node.VerifyLeader(wait.Context(t, 10*time.Second)) }()
	}
	network.Restore()
	for range cap(tries) / 2 {
		go func() { tries <- old.node.VerifyLeader(wait.Context(t, 10*time.Second)) }()
	}
	for range cap(tries) {
		if err := <-tries; err == nil {
			t.Error("a deposed leader has completed a round that began after the election")
		}
	}
	t.Logf("a round from before the election ended with %v", <-before)
	c.waitForAgreement(0)
}
