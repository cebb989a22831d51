package raftnode

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestTransferToTheDead: the leadership is not handed to a follower that has just gone, however often, and proposals go
// on.
func TestTransferToTheDead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		late := c.members[0]
		if late == lead {
			late = c.members[1]
		}
		c.propose("zero")
		c.stop(late)
		for i := range 3 {
			if err := lead.node.Transfer(wait.Context(t, 5*time.Second), late.name); !errors.Is(err, ErrStays) {
				t.Errorf("hand-over %d: %v", i+1, err)
			}
			if _, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), fmt.Append(nil, i)); err != nil {
				t.Errorf("an entry after hand-over %d: %v", i+1, err)
			}
		}
		c.start(late)
		wait.Until(t, 30*time.Second, "the leadership goes to who is back", func() bool {
			lead := c.leader()
			return lead == late || lead.node.Transfer(wait.Context(t, 5*time.Second), late.name) == nil
		})
	})
}

// TestElections: a leadership that was handed over is no election, and one that was taken after a loss is.
func TestElections(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) { // they stand only when told to
			if o.Name != "node1" {
				setRaftTimeouts(o, time.Hour)
			}
		}
		c.up()
		heir, last := c.members[1], c.members[2]
		if err := c.leader().node.Transfer(wait.Context(t, 30*time.Second), heir.name); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 30*time.Second, "the heir leads", heir.node.IsLeader)
		c.propose("one")
		c.agree(1)
		if n := heir.node.Elections(); n != 0 {
			t.Errorf("%d elections by a hand-over", n)
		}
		c.stop(heir)
		last.node.Stand(0)
		wait.Until(t, 30*time.Second, "an election is counted", func() bool { return last.node.Elections() == 1 })
	})
}

// TestHandover: one at a time, to who has answered since it was asked for, and, after one that failed, stored an entry
// since.
func TestHandover(t *testing.T) {
	now := time.Unix(100, 0)
	at := func(s int, last uint64) contact { return contact{now.Add(time.Duration(s) * time.Second), last} }
	var h handover
	begin := func(c contact, want error) {
		t.Helper()
		if err := h.begin("n2", c, now, now.Add(time.Second)); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	begin(at(-1, 9), errNoAnswer)
	begin(at(1, 9), nil)
	begin(at(1, 9), errHanding)
	h.done("n2", errNotTaken, 9)
	begin(at(2, 9), errNoEntry)
	begin(at(3, 10), nil)
	h.done("n2", nil, 10)
	begin(at(4, 10), nil)
	h.done("n2", nil, 10)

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
		if got := h.hangs(x.err, now.Add(x.after), time.Second); got != x.hangs {
			t.Errorf("after %v: %t", x.after, got)
		}
	}
}

// TestTransferEnds: a follower that says yes and does not take over holds entries up for one election timeout, and no
// longer.
func TestTransferEnds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		c.propose("zero")
		to := c.members[0]
		if to == lead {
			to = c.members[1]
		}
		to.node.trans.votes.held.Store(true) // it asks nobody for a vote
		err := lead.node.Transfer(wait.Context(t, 10*time.Second), to.name)
		if err == nil {
			t.Fatalf("%s took over without a vote", to.name)
		}
		wait.Until(t, 10*time.Second, "entries are taken again", func() bool {
			_, _, err := lead.node.Propose(wait.Context(t, time.Second), []byte("one"))
			return err == nil || !lead.node.IsLeader()
		})
		to.node.trans.votes.held.Store(false)
	})
}

// TestHangingHandover: a process whose raft goes on refusing entries after a hand-over ends: no election would free it.
func TestHangingHandover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.up()
		m := c.leader()
		c.propose("zero")
		if len(m.fatals()) != 0 {
			t.Fatal(m.fatals())
		}
		wait.Until(t, 30*time.Second, "the process is told to end", func() bool {
			m.node.took(fmt.Errorf("%w: %w", ErrNotLeader, raft.ErrLeadershipTransferInProgress))
			return len(m.fatals()) == 1 && errors.Is(m.fatals()[0], errHandsOver)
		})
	})
}
