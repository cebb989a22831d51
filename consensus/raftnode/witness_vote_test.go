package raftnode

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/integration/wait"
)

var (
	someVote = vote.Vote{Epoch: vote.NewEpoch(2, 1), Place: "nfs:filer:/with a blank"}
	nextVote = vote.Vote{Epoch: vote.NewEpoch(2, 2), Place: vote.PlaceInBMC("node1")}
)

// newTwoNodeCluster starts two nodes with someVote as their witness vote, and commits one entry.
func newTwoNodeCluster(t *testing.T) (c *cluster, a, b *member) {
	t.Helper()
	c = newCluster(t, 2, 1)
	c.bootstrap()
	c.changeVote(vote.Vote{}, someVote)
	c.propose("together")
	c.waitForAgreement(1)
	return c, c.members[0], c.members[1]
}

func (c *cluster) changeVote(from, to vote.Vote) {
	c.t.Helper()
	wait.Until(c.t, 15*time.Second, "the vote is changed", func() bool {
		n := c.waitForLeader().node
		return n.Vote() == to || n.ChangeVote(wait.Context(c.t, 3*time.Second), from, to) == nil
	})
}

// expectNoQuorum checks, over several election timeouts, that m can neither commit an entry nor verify its
// leadership.
func (c *cluster) expectNoQuorum(m *member, why string) {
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

// TestWitnessVote checks that either of two nodes can continue without its peer if it holds the witness vote of
// its configuration, but not with any other vote (rule 25).
func TestWitnessVote(t *testing.T) {
	for _, survivor := range []string{"leader", "follower"} {
		t.Run(survivor, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, remaining, leaving := newTwoNodeCluster(t)
				if (c.waitForLeader() == remaining) != (survivor == "leader") {
					remaining, leaving = leaving, remaining
				}
				if list, _, _ := remaining.node.Servers(); len(list) != 2 || remaining.node.Vote() != someVote {
					t.Fatalf("got servers %v and witness vote %v, want 2 servers and someVote", list, remaining.node.Vote())
				}
				c.stop(leaving)
				remaining.node.SetWitnessVotes([]vote.Vote{nextVote}, 0)
				c.expectNoQuorum(remaining, "by another vote than its configuration's")
				remaining.node.SetWitnessVotes([]vote.Vote{someVote}, 0)
				c.propose("alone")
				if err := remaining.node.Snapshot(wait.Context(t, 10*time.Second)); err != nil {
					t.Fatal(err)
				}
				c.stop(remaining)
				c.start(remaining)
				remaining.node.SetWitnessVotes([]vote.Vote{someVote}, 0)
				c.propose("alone again")
				c.start(leaving)
				c.waitForAgreement(3)
				c.changeVote(someVote, nextVote)
				c.stop(leaving)
				c.expectNoQuorum(remaining, "by a vote that was replaced")
			})
		})
	}
}

func TestWitnessVoteMovesInTwoSteps(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _, _ := newTwoNodeCluster(t)
		if err := c.waitForLeader().node.ChangeVote(wait.Context(t, 5*time.Second), someVote, nextVote); !errors.Is(err, ErrBusy) {
			t.Fatalf("replacing an unclaimed witness vote in one step returned %v, want ErrBusy", err)
		}
		nowhere := vote.Vote{Epoch: vote.NewEpoch(2, 3)}
		c.changeVote(someVote, nowhere)
		c.changeVote(nowhere, nextVote)
		c.changeVote(nextVote, vote.Vote{})
		c.propose("two voters")
	})
}

// TestOverruled checks what happens when one node has continued without its peer and an operator nevertheless
// gives the witness vote to the other. The first node discards the entries that it committed alone or, if they
// are already in a snapshot, ends with a fatal error.
func TestOverruled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for _, snapshot := range []bool{false, true} {
			c, a, b := newTwoNodeCluster(t)
			c.stop(b)
			a.node.SetWitnessVotes([]vote.Vote{someVote}, 0)
			c.propose("forgotten")
			if snapshot {
				if err := a.node.Snapshot(wait.Context(t, 10*time.Second)); err != nil {
					t.Fatal(err)
				}
			}
			c.stop(a)
			c.start(b)
			b.node.SetWitnessVotes([]vote.Vote{someVote}, b.node.Term()+1000)
			c.propose("by word")
			c.propose("by word, too")
			if term := b.node.Term(); term < 1000 {
				t.Fatalf("the node leads in term %d, which its peer may have used; want at least 1000", term)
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
			} else if got := c.waitForAgreement(3); slices.Contains(got, "forgotten") {
				t.Fatalf("the nodes agree on %q, want only the entries of the history that was kept", got)
			}
			c.stop(a)
			c.stop(b)
		}
	})
}

// TestOverruledInTurn checks that if each node is overruled once, starting from the same term, the later
// overrule prevails regardless of which has the higher term.
func TestOverruledInTurn(t *testing.T) {
	for _, later := range []string{"first", "second"} {
		t.Run("the "+later+" node stays", func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, a, b := newTwoNodeCluster(t)
				c.stop(a)
				c.stop(b)
				overrule := func(m *member, entries ...string) {
					c.start(m)
					m.node.SetWitnessVotes([]vote.Vote{someVote}, vote.MinOverruleTerm(m.node.Term(), m == a))
					for _, e := range entries {
						c.propose(e)
					}
				}
				leaving, remaining := a, b
				if later == "first" {
					leaving, remaining = b, a
				}
				overrule(leaving, "forgotten", "forgotten, too")
				c.stop(leaving)
				overrule(remaining, "kept", "kept, too", "kept as well")
				c.start(leaving)
				c.propose("both are back")
				if got := c.waitForAgreement(5); slices.Contains(got, "forgotten") || !slices.Contains(got, "kept") {
					t.Errorf("the nodes agree on %q, want only the entries of the history that was kept", got)
				}
			})
		})
	}
}

// TestOverruledAfterCompaction checks that an overruled node ends with a fatal error even if it ran alone for
// so long that it no longer stores the entries that the leader contradicts.
func TestOverruledAfterCompaction(t *testing.T) {
	for _, sent := range []string{"entries", "snapshot"} {
		t.Run(sent, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, a, b := newTwoNodeCluster(t)
				c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 }
				c.stop(a)
				c.stop(b)
				runAlone := func(m *member, minTerm uint64, entries int, compact bool) {
					c.start(m)
					m.node.SetWitnessVotes([]vote.Vote{someVote}, minTerm)
					for range entries {
						c.propose(string(m.name))
					}
					if compact {
						if err := m.node.Snapshot(wait.Context(t, 10*time.Second)); err != nil {
							t.Fatal(err)
						}
					}
				}
				runAlone(a, 0, 20, true)
				minTerm := vote.MinOverruleTerm(a.node.Term(), false)
				c.stop(a)
				runAlone(b, minTerm, 3, sent == "snapshot")
				c.start(a)
				wait.Until(t, 30*time.Second, "the overruled node ends", func() bool { return len(a.fatals()) > 0 })
				if err := a.fatals()[0]; !errors.Is(err, ErrDamaged) {
					t.Fatal(err)
				}
				c.stop(a)
				a.mu.Lock()
				a.fatal = nil
				a.mu.Unlock()
			})
		})
	}
}

// TestOverruledInTurnAfterCompaction checks that an overruled node whose snapshot contains discarded entries
// either ends with a fatal error or adopts the leader's state permanently. Raft orders snapshots by term, so a
// restart would prefer the node's own snapshot to a later one with a lower term.
func TestOverruledInTurnAfterCompaction(t *testing.T) {
	const discarded = 10
	for stays := range 2 {
		for _, kept := range []int{3, discarded - 1, discarded, discarded + 1, 20} {
			t.Run(fmt.Sprintf("node%d keeps %d entries", stays+1, kept), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					c, a, b := newTwoNodeCluster(t)
					c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 }
					c.stop(a)
					c.stop(b)
					overrule := func(m *member, entry string, count int) {
						c.start(m)
						m.node.SetWitnessVotes([]vote.Vote{someVote}, vote.MinOverruleTerm(m.node.Term(), m == a))
						for range count {
							c.propose(entry)
						}
						if err := m.node.Snapshot(wait.Context(t, 10*time.Second)); err != nil {
							t.Fatal(err)
						}
					}
					remaining, leaving := c.members[stays], c.members[1-stays]
					overrule(leaving, "forgotten", discarded)
					c.stop(leaving)
					overrule(remaining, "kept", kept)
					c.start(leaving)
					wait.Until(t, 30*time.Second, "the overruled node ends or catches up", func() bool {
						return len(leaving.fatals()) > 0 || leaving.fsm.digest() == remaining.fsm.digest()
					})
					if got := remaining.fsm.list(); slices.Contains(got, "forgotten") {
						t.Fatalf("the remaining node has adopted the discarded entries: %q", got)
					}
					if fatals := leaving.fatals(); len(fatals) > 0 {
						if !errors.Is(fatals[0], ErrDamaged) {
							t.Fatal(fatals[0])
						}
						return
					}
					c.propose("both are back")
					c.waitForAgreement(kept + 2)
					c.stop(remaining)
					c.stop(leaving)
					c.start(leaving)
					if got := leaving.fsm.list(); slices.Contains(got, "forgotten") {
						t.Errorf("a restart has restored the discarded entries: %q", got)
					}
				})
			})
		}
	}
}

// TestWitnessRequestKeepsWaiting checks that Raft sees no failure while nobody holds the vote. It would sleep after each one,
// eventually for 10 s, and commit nothing during that time even if this node had claimed the vote.
func TestWitnessRequestKeepsWaiting(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _, _ := newTwoNodeCluster(t)
		n := c.waitForLeader().node
		result := make(chan error)
		go func() {
			result <- n.trans.appendToWitness(&raft.AppendEntriesRequest{Term: n.Term()}, new(raft.AppendEntriesResponse), false)
		}()
		time.Sleep(11 * time.Minute)
		n.SetWitnessVotes([]vote.Vote{someVote}, 0)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
