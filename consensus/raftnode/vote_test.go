package raftnode

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/integration/wait"
)

var (
	someVote = vote.Vote{Epoch: vote.NewEpoch(2, 1), Place: "nfs:filer:/with a blank"}
	nextVote = vote.Vote{Epoch: vote.NewEpoch(2, 2), Place: vote.InBMC("node1")}
)

// pair makes two nodes with someVote, and one entry.
func pair(t *testing.T) (c *cluster, a, b *member) {
	t.Helper()
	c = newCluster(t, 2, 1)
	c.up()
	c.change(vote.Vote{}, someVote)
	c.propose("together")
	c.agree(1)
	return c, c.members[0], c.members[1]
}

func (c *cluster) change(from, to vote.Vote) {
	c.t.Helper()
	wait.Until(c.t, 15*time.Second, "the vote is changed", func() bool {
		n := c.leader().node
		return n.Vote() == to || n.ChangeVote(wait.Context(c.t, 3*time.Second), from, to) == nil
	})
}

// decidesNothing lets a node try for some elections' time.
func (c *cluster) decidesNothing(m *member, why string) {
	c.t.Helper()
	for range 3 {
		m.node.Stand(0)
		_, _, err := m.node.Propose(wait.Context(c.t, c.timing.RaftElection), []byte("never"))
		if err == nil || m.node.VerifyLeader(wait.Context(c.t, c.timing.RaftElection)) == nil {
			c.t.Fatalf("%s decides %s", m.name, why)
		}
		time.Sleep(c.timing.RaftElection)
	}
}

// TestThirdVote: either of two nodes goes on alone with the vote of its configuration, and with no other (rule 25).
func TestThirdVote(t *testing.T) {
	for _, survivor := range []string{"leader", "follower"} {
		t.Run(survivor, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, stays, goes := pair(t)
				if (c.leader() == stays) != (survivor == "leader") {
					stays, goes = goes, stays
				}
				if list, _, _ := stays.node.Servers(); len(list) != 2 || stays.node.Vote() != someVote {
					t.Fatalf("servers %v, vote %v", list, stays.node.Vote())
				}
				c.stop(goes)
				stays.node.Hold([]vote.Vote{nextVote}, 0)
				c.decidesNothing(stays, "by another vote than its configuration's")
				stays.node.Hold([]vote.Vote{someVote}, 0)
				c.propose("alone")
				if err := stays.node.Snapshot(wait.Context(t, 10*time.Second)); err != nil {
					t.Fatal(err)
				}
				c.stop(stays)
				c.start(stays)
				stays.node.Hold([]vote.Vote{someVote}, 0)
				c.propose("alone again")
				c.start(goes)
				c.agree(3)
				c.change(someVote, nextVote)
				c.stop(goes)
				c.decidesNothing(stays, "by a vote that was replaced")
			})
		})
	}
}

func TestThirdVoteMovesInTwoSteps(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _, _ := pair(t)
		if err := c.leader().node.ChangeVote(wait.Context(t, 5*time.Second), someVote, nextVote); !errors.Is(err, ErrBusy) {
			t.Fatalf("a vote that is free was replaced in one step: %v", err)
		}
		nowhere := vote.Vote{Epoch: vote.NewEpoch(2, 3)}
		c.change(someVote, nowhere)
		c.change(nowhere, nextVote)
		c.change(nextVote, vote.Vote{})
		c.propose("two voters")
	})
}

// TestOverruled: one node went on alone, and a person gave the other one the vote all the same. The first one forgets
// what it decided, or, where a snapshot has that, ends.
func TestOverruled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for _, snapshot := range []bool{false, true} {
			c, a, b := pair(t)
			c.stop(b)
			a.node.Hold([]vote.Vote{someVote}, 0)
			c.propose("forgotten")
			if snapshot {
				if err := a.node.Snapshot(wait.Context(t, 10*time.Second)); err != nil {
					t.Fatal(err)
				}
			}
			c.stop(a)
			c.start(b)
			b.node.Hold([]vote.Vote{someVote}, b.node.Term()+1000)
			c.propose("by word")
			c.propose("by word, too")
			if term := b.node.Term(); term < 1000 {
				t.Fatalf("it leads in term %d, which the other one may have had", term)
			}
			c.start(a)
			if snapshot {
				wait.Until(t, 30*time.Second, "it ends", func() bool { return len(a.fatals()) > 0 })
				if err := a.fatals()[0]; !errors.Is(err, ErrDamaged) {
					t.Fatal(err)
				}
				a.mu.Lock()
				a.fatal = nil
				a.mu.Unlock()
			} else if got := c.agree(3); slices.Contains(got, "forgotten") {
				t.Fatalf("both have %q", got)
			}
			c.stop(a)
			c.stop(b)
		}
	})
}

// Each node is overruled once, starting from the same term. The later overrule counts, whichever has the higher term.
func TestOverruledInTurn(t *testing.T) {
	for _, later := range []string{"first", "second"} {
		t.Run("the "+later+" node stays", func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, a, b := pair(t)
				c.stop(a)
				c.stop(b)
				overrule := func(m *member, entries ...string) {
					c.start(m)
					m.node.Hold([]vote.Vote{someVote}, vote.OverruleTerm(m.node.Term(), m == a))
					for _, e := range entries {
						c.propose(e)
					}
				}
				goes, stays := a, b
				if later == "first" {
					goes, stays = b, a
				}
				overrule(goes, "forgotten", "forgotten, too")
				c.stop(goes)
				overrule(stays, "kept", "kept, too", "kept as well")
				c.start(goes)
				c.propose("both are back")
				if got := c.agree(5); slices.Contains(got, "forgotten") || !slices.Contains(got, "kept") {
					t.Errorf("both have %q", got)
				}
			})
		})
	}
}
