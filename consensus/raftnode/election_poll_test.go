package raftnode

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// newProfileCluster returns a running cluster with the named timing profile, in which node1 leads. Its event loop
// counts as stalled while the returned flag is set.
func newProfileCluster(t *testing.T, profile string, nodes int) (*cluster, *atomic.Bool) {
	c, stalled := newCluster(t, nodes, 1), new(atomic.Bool)
	var err error
	if c.timing, err = state.Profile(profile); err != nil {
		t.Fatal(err)
	}
	c.tuneOptions = func(o *Options) {
		if o.Name == "node1" {
			o.StandsStill = func(state.Timing) bool { return stalled.Load() }
		}
	}
	c.bootstrap()
	c.propose("first")
	c.waitForAgreement(1)
	return c, stalled
}

// awaitLeaderAfter returns the first member that commits an entry in a term after the given one.
func (c *cluster) awaitLeaderAfter(term uint64) *member {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		for _, m := range c.members {
			if m.node != nil && m.node.leaderTerm() > term && m.node.Barrier(ctx) == nil {
				return m
			}
		}
	}
	c.t.Fatal("no leader was elected")
	return nil
}

func (c *cluster) cut(m *member) { c.net.Cut(m.addrs[0]) }

// leaderLosses are the ways in which a cluster loses its leader. Each function returns the time of the loss.
var leaderLosses = []struct {
	name  string
	nodes []int
	cause func(c *cluster, stalled *atomic.Bool) time.Time
}{
	{"power cut", []int{3, 5}, func(c *cluster, _ *atomic.Bool) time.Time {
		c.cut(c.members[0])
		return time.Now()
	}},
	{"restart", []int{2, 3}, func(c *cluster, _ *atomic.Bool) time.Time {
		at := time.Now()
		c.stop(c.members[0])
		time.Sleep(time.Until(at.Add(100 * time.Millisecond)))
		c.start(c.members[0])
		return at
	}},
	{"stall", []int{3}, func(_ *cluster, stalled *atomic.Bool) time.Time {
		stalled.Store(true)
		return time.Now()
	}},
	{"split vote", []int{3, 5}, func(c *cluster, _ *atomic.Bool) time.Time {
		at := time.Now()
		c.cut(c.members[0])
		time.Sleep(c.timing.RaftHeartbeat / 2)
		for _, m := range c.members[1:] {
			m.node.Stand(0)
		}
		return at
	}},
	{"first candidate is behind", []int{3}, func(c *cluster, _ *atomic.Bool) time.Time {
		c.stop(c.members[1])
		c.propose("second")
		c.cut(c.members[0])
		at := time.Now()
		c.start(c.members[1])
		time.Sleep(c.timing.RaftHeartbeat / 2)
		c.members[1].node.Stand(0)
		return at
	}},
	{"successor fails at once", []int{5}, func(c *cluster, _ *atomic.Bool) time.Time {
		c.cut(c.members[0])
		c.cut(c.awaitLeaderAfter(c.members[0].node.Term()))
		return time.Now()
	}},
}

// TestLeaderlessTime checks, in virtual time, that a cluster has a working leader soon after the leaderless timeout.
// Raft's own random timers can still interfere, so the limit for a single run allows for repeated elections.
func TestLeaderlessTime(t *testing.T) {
	profiles, runs := []string{"fastest"}, 3
	if tier.Slow {
		profiles, runs = []string{"fastest", "fast", "default"}, 15
	}
	for _, profile := range profiles {
		for _, loss := range leaderLosses {
			for _, nodes := range loss.nodes {
				if !tier.Slow && nodes != 3 {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/%d nodes", profile, loss.name, nodes), func(t *testing.T) {
					var gaps []time.Duration
					var timing *state.Timing
					for run := range runs {
						inBubble(t, func(t *testing.T) {
							c, stalled := newProfileCluster(t, profile, nodes)
							timing = &c.timing
							time.Sleep(time.Duration(run) * 37 * time.Millisecond)
							term := c.members[0].node.Term()
							lostAt := loss.cause(c, stalled)
							for _, m := range c.members {
								if time.Since(lostAt) == 0 {
									term = max(term, m.node.leaderTerm())
								}
							}
							c.awaitLeaderAfter(term)
							gaps = append(gaps, time.Since(lostAt).Round(time.Millisecond))
						})
					}
					slices.Sort(gaps)
					median, worst := gaps[runs/2], gaps[runs-1]
					t.Logf("median %v, maximum %v", median, worst)
					if timeout, grace := leaderlessTimeout(timing), electionGrace(timing); median > timeout+grace/2 || worst > timeout+2*grace {
						t.Errorf("the cluster had no leader for %v", gaps)
					}
				})
			}
		}
	}
}

// TestPollSparesWorkingLeader checks that a follower that is cut off causes no election, either then or when it
// returns, and that nobody supports a poll while the leader works.
func TestPollSparesWorkingLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _ := newProfileCluster(t, "fastest", 3)
		term, follower := c.members[0].node.Term(), c.members[1]
		for _, d := range []time.Duration{320 * time.Millisecond, time.Second, 5 * time.Second} {
			c.cut(follower)
			time.Sleep(d)
			c.net.Restore()
			time.Sleep(3 * time.Second)
		}
		replies := make(chan pollReply, 1)
		for _, m := range []*member{c.members[0], c.members[2]} {
			if follower.node.poll(m.name, replies); (<-replies).supports {
				t.Errorf("%s supports a poll", m.name)
			}
		}
		if got := follower.node.Term(); got != term {
			t.Errorf("the term went from %d to %d", term, got)
		}
	})
}

// TestElectionAfterRestartOfAll checks that restarted voters elect a leader before Raft's timers can expire, but not
// while their votes are held.
func TestElectionAfterRestartOfAll(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		inBubble(t, func(t *testing.T) {
			c, _ := newProfileCluster(t, "default", nodes)
			term := c.members[0].node.Term()
			for _, m := range c.members {
				c.stop(m)
			}
			c.tuneOptions = func(o *Options) { o.HoldVotes = true }
			start := time.Now()
			for _, m := range c.members {
				c.start(m)
			}
			time.Sleep(c.timing.RaftHeartbeat / 8)
			for _, m := range c.members {
				if m.node.Term() != term {
					t.Errorf("%s began an election while its votes were held", m.name)
				}
				m.node.ReleaseVotes()
			}
			c.awaitLeaderAfter(term)
			if gap := time.Since(start); gap >= c.timing.RaftHeartbeat {
				t.Errorf("%d nodes had no leader for %v", nodes, gap)
			}
		})
	}
}

// TestEarlyPollSparesLeader checks that even a quorum of restarted voters gives a leader time to reach them.
func TestEarlyPollSparesLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _ := newProfileCluster(t, "default", 3)
		term, followers := c.members[0].node.Term(), c.members[1:]
		for _, m := range followers {
			c.stop(m)
		}
		c.cut(c.members[0])
		for _, m := range followers {
			c.start(m)
		}
		time.Sleep(c.timing.RaftHeartbeat * 9 / 10)
		for _, m := range followers {
			if got := m.node.Term(); got != term {
				t.Errorf("the term of %s went from %d to %d", m.name, term, got)
			}
		}
		c.awaitLeaderAfter(term)
	})
}

// TestElectionAfterVoterRestart checks that a connection to a voter's former process does not cost an election.
func TestElectionAfterVoterRestart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _ := newProfileCluster(t, "default", 3)
		candidate, voter := c.members[1].node, c.members[2]
		candidate.poll(voter.name, make(chan pollReply, 1))
		c.stop(voter)
		c.start(voter)
		time.Sleep(3 * time.Second)
		c.cut(c.members[0])
		term := candidate.Term()
		candidate.Stand(0)
		if time.Sleep(electionGrace(&c.timing)); candidate.leaderTerm() != term+1 {
			t.Error("the candidate did not win its first election")
		}
	})
}

// TestFormerLeaderCommitsAtOnce checks that what a node remembers from an earlier term as the leader does not hold its
// first entry back until its first heartbeat: neither failed calls, nor connections to a process that has exited.
func TestFormerLeaderCommitsAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		c.bootstrap()
		former, other, voter := c.members[0].node, c.members[1], c.members[2]
		if err := former.TransferLeadership(t.Context(), other.name); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		former.trans.recordCallResult(voter.name, errFollowerUnreachable)
		c.stop(voter)
		c.start(voter)
		time.Sleep(3 * time.Second)
		c.stop(other)
		term, start := former.Term(), time.Now()
		former.Stand(0)
		if c.awaitLeaderAfter(term); time.Since(start) >= former.trans.heartbeatDelay {
			t.Errorf("the first entry was committed after %v", time.Since(start))
		}
	})
}

// TestElectionClock checks that a node backs one contender at a time, and that a series of elections ends.
func TestElectionClock(t *testing.T) {
	timing := &state.Timing{Dead: time.Second, RaftElection: 400 * time.Millisecond}
	now := time.Unix(1000, 0)
	e := electionClock{leaderAt: now}
	a, self, c := contender{"a", logPosition{9, 2}}, contender{"b", logPosition{9, 2}}, contender{"c", logPosition{9, 2}}
	expect := func(what string, got, want bool) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %v", what, got)
		}
	}
	expect("poll before the timeout", e.updatePolling(now.Add(timing.Dead-1), timing, true), false)
	now = now.Add(timing.Dead)
	expect("poll at the timeout", e.updatePolling(now, timing, true), true)
	expect("support a longer log of an older term", e.trySupport(now, timing, self, contender{"a", logPosition{10, 1}}), false)
	expect("support a later name while polling", e.trySupport(now, timing, self, c), false)
	expect("support an earlier name", e.trySupport(now, timing, self, a), true)
	expect("support a second node", e.trySupport(now, timing, self, c), false)
	expect("campaign against the favorite", e.tryCampaign(now, timing, self.name), false)
	expect("replace a favorite that does not campaign", e.trySupport(now.Add(electionGrace(timing)/2), timing, self, c), true)
	for term := range uint64(maxRecentElections) {
		now = now.Add(timing.Dead)
		expect("campaign after few elections", e.tryCampaign(now, timing, self.name), true)
		now = now.Add(electionGrace(timing))
		e.recordElection(now, term+3)
		expect("support during an election", e.trySupport(now, timing, self, a), false)
	}
	expect("campaign after many elections", e.tryCampaign(now.Add(timing.Dead), timing, self.name), false)
	expect("campaign after a calm period", e.tryCampaign(now.Add(recentElectionTimeouts*timing.Dead), timing, self.name), true)
}
