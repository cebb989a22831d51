package raftnode

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestTransferToStoppedFollower checks that repeated transfers to a follower that has just stopped are refused
// and do not block proposals, and that a transfer succeeds once it is back.
func TestTransferToStoppedFollower(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		lagging := c.members[0]
		if lagging == lead {
			lagging = c.members[1]
		}
		c.propose("zero")
		c.stop(lagging)
		for i := range 3 {
			if err := lead.node.TransferLeadership(wait.Context(t, 5*time.Second), lagging.name); !errors.Is(err, ErrTransferNotStarted) {
				t.Errorf("transfer %d returned %v, want ErrTransferNotStarted", i+1, err)
			}
			if _, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), fmt.Append(nil, i)); err != nil {
				t.Errorf("Propose after transfer %d failed: %v", i+1, err)
			}
		}
		c.start(lagging)
		wait.Until(t, 30*time.Second, "the leadership goes to who is back", func() bool {
			lead := c.waitForLeader()
			return lead == lagging || lead.node.TransferLeadership(wait.Context(t, 5*time.Second), lagging.name) == nil
		})
	})
}

// TestElections checks that Elections counts a leadership won after the leader failed, but not one received by
// transfer.
func TestElections(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) { // The followers start an election only when the test tells them to.
			if o.Name != "node1" {
				setRaftTimeouts(o, time.Hour)
			}
		}
		c.bootstrap()
		successor, last := c.members[1], c.members[2]
		if err := c.waitForLeader().node.TransferLeadership(wait.Context(t, 30*time.Second), successor.name); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 30*time.Second, "the heir leads", successor.node.IsLeader)
		c.propose("one")
		c.waitForAgreement(1)
		if n := successor.node.ElectionsWon(); n != 0 {
			t.Errorf("the leadership transfer counted as %d elections, want 0", n)
		}
		c.stop(successor)
		last.node.Stand(0)
		wait.Until(t, 30*time.Second, "an election is counted", func() bool { return last.node.ElectionsWon() == 1 })
	})
}

// TestTransferState checks that only one transfer runs at a time, that the target must have responded since the
// request, and that after a failure it must also have stored an entry. It also checks the detection of a stuck
// transfer.
func TestTransferState(t *testing.T) {
	now := time.Unix(100, 0)
	at := func(s int, last uint64) contact { return contact{now.Add(time.Duration(s) * time.Second), last} }
	var h transferState
	begin := func(c contact, want error) {
		t.Helper()
		if err := h.begin("n2", c, now, now.Add(time.Second)); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	begin(at(-1, 9), errTargetUnresponsive)
	begin(at(1, 9), nil)
	begin(at(1, 9), errTransferInProgress)
	h.finish("n2", errTransferTimedOut, 9)
	begin(at(2, 9), errTargetNoProgress)
	begin(at(3, 10), nil)
	h.finish("n2", nil, 10)
	begin(at(4, 10), nil)
	h.finish("n2", nil, 10)

	refused := fmt.Errorf("%w: %w", ErrNotLeader, raft.ErrLeadershipTransferInProgress)
	for _, x := range []struct {
		after time.Duration
		err   error
		hangs bool
	}{
		{0, refused, false},
		{time.Second, refused, false},
		{2 * time.Second, nil, false},
		{3 * time.Second, refused, false},
		{5 * time.Second, refused, true},
	} {
		if got := h.recordAndCheckStuck(x.err, now.Add(x.after), time.Second); got != x.hangs {
			t.Errorf("after %v: %t", x.after, got)
		}
	}
}

// TestFailedTransferResumesProposals checks that a transfer to a follower that is reachable but does not take
// over fails, and blocks proposals only temporarily.
func TestFailedTransferResumesProposals(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		c.propose("zero")
		to := c.members[0]
		if to == lead {
			to = c.members[1]
		}
		to.node.trans.votes.held.Store(true) // This prevents the follower from requesting votes.
		err := lead.node.TransferLeadership(wait.Context(t, 10*time.Second), to.name)
		if err == nil {
			t.Fatalf("the leadership transfer to %s succeeded without a vote", to.name)
		}
		wait.Until(t, 10*time.Second, "entries are taken again", func() bool {
			_, _, err := lead.node.Propose(wait.Context(t, time.Second), []byte("one"))
			return err == nil || !lead.node.IsLeader()
		})
		to.node.trans.votes.held.Store(false)
	})
}

// TestStuckTransferIsFatal checks that the process ends if Raft keeps rejecting entries after a transfer,
// because no election would resolve that.
func TestStuckTransferIsFatal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		m := c.waitForLeader()
		c.propose("zero")
		if len(m.fatals()) != 0 {
			t.Fatal(m.fatals())
		}
		wait.Until(t, 30*time.Second, "the process is told to end", func() bool {
			m.node.failIfTransferStuck(fmt.Errorf("%w: %w", ErrNotLeader, raft.ErrLeadershipTransferInProgress))
			return len(m.fatals()) == 1 && errors.Is(m.fatals()[0], errTransferStuck)
		})
	})
}

// TestDelayedTransferRequestIsIgnored checks that the request of a former leader does not depose the current one.
func TestDelayedTransferRequestIsIgnored(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		c.propose("one")
		c.waitForAgreement(1)
		others := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == lead })
		former, target, term := others[0].node.trans, others[1].name, lead.node.Term()
		err := former.NetworkTransport.TimeoutNow(raft.ServerID(target), raft.ServerAddress(target),
			&raft.TimeoutNowRequest{RPCHeader: former.ownHeader()}, new(raft.TimeoutNowResponse))
		time.Sleep(time.Second)
		if err == nil || lead.node.Term() != term {
			t.Errorf("got error %v and term %d, want a refusal and term %d", err, lead.node.Term(), term)
		}
	})
}
