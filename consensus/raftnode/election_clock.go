package raftnode

import (
	"cmp"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// After maxRecentElections within recentElectionTimeouts leaderless timeouts, further elections are left to Raft's
// own timers. Machines that were too busy for so many leaders are too busy for the next.
const (
	maxRecentElections     = 4
	recentElectionTimeouts = 8
)

// leaderlessTimeout returns how long a voter goes without a leader before it polls the others. By then, both Raft
// and the failure detector are entitled to give up on a leader.
func leaderlessTimeout(t *state.Timing) time.Duration { return max(t.Dead, t.RaftHeartbeat) }

// electionGrace returns how long a candidate is left undisturbed. It is four times the longest supported
// round-trip time.
func electionGrace(t *state.Timing) time.Duration { return t.RaftElection / 2 }

// contender is a node that wants to lead, and the end of its log.
type contender struct {
	name ids.Node
	last logPosition
}

// compareLogs returns a positive number if c has a newer log than o, and a negative number if it has an older one.
func (c contender) compareLogs(o contender) int {
	return cmp.Or(cmp.Compare(c.last.term, o.last.term), cmp.Compare(c.last.index, o.last.index))
}

// electionClock records the signs of a leader and of elections, and decides from them whether it is time for
// another election. It is safe for concurrent use.
type electionClock struct {
	mu         sync.Mutex
	leaderAt   time.Time                     // latest request from a leader, which may be this node
	term       uint64                        // highest term in which votes were requested
	elections  [maxRecentElections]time.Time // when the latest such terms were first seen, newest first
	favorite   ids.Node                      // node that this one last supported, which may be itself
	favoriteAt time.Time
	polling    bool
	restarted  bool // the process began with a log, and has seen no leader since
}

func (e *electionClock) recordLeader(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leaderAt, e.polling, e.restarted = now, false, false
}

func (e *electionClock) sinceLeader(now time.Time) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return now.Sub(e.leaderAt)
}

// untilPoll returns how long this node must still go without a leader before it polls. A restarted process does not
// wait, because it cannot know for how long the leader has been missing.
func (e *electionClock) untilPoll(now time.Time, t *state.Timing) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.untilPollLocked(now, t)
}

func (e *electionClock) untilPollLocked(now time.Time, t *state.Timing) time.Duration {
	if e.restarted {
		return 0
	}
	return leaderlessTimeout(t) - now.Sub(e.leaderAt)
}

// recordElection records that this node or another is requesting votes in term.
func (e *electionClock) recordElection(now time.Time, term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term > e.term {
		copy(e.elections[1:], e.elections[:])
		e.term, e.elections[0] = term, now
	}
}

// isOpenLocked reports whether there is neither an election that needs more time nor a series of elections.
func (e *electionClock) isOpenLocked(now time.Time, t *state.Timing) bool {
	return now.Sub(e.elections[0]) >= electionGrace(t) &&
		now.Sub(e.elections[maxRecentElections-1]) >= recentElectionTimeouts*leaderlessTimeout(t)
}

// favoriteLocked returns the node that has this node's support, or "".
func (e *electionClock) favoriteLocked(now time.Time, t *state.Timing) ids.Node {
	if now.Sub(e.favoriteAt) >= electionGrace(t) {
		return ""
	}
	return e.favorite
}

// isFavorite reports whether the named node has this node's support.
func (e *electionClock) isFavorite(now time.Time, t *state.Timing, name ids.Node) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.favoriteLocked(now, t) == name
}

// updatePolling decides and reports whether this node polls the others. eligible is whether it could campaign.
func (e *electionClock) updatePolling(now time.Time, t *state.Timing, eligible bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.polling = eligible && e.untilPollLocked(now, t) <= 0 && e.isOpenLocked(now, t) && e.favoriteLocked(now, t) == ""
	return e.polling
}

// trySupport gives this node's support to other if it can, and reports whether other has it. If both nodes are
// polling and their logs are equal, the first by name prevails.
func (e *electionClock) trySupport(now time.Time, t *state.Timing, self, other contender) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if order := other.compareLogs(self); !e.isOpenLocked(now, t) || order < 0 || order == 0 && e.polling && self.name < other.name {
		return false
	}
	// A favorite that has not requested votes by now has probably given its own support to another node.
	abandoned := e.favorite != self.name && e.favorite != other.name && now.Sub(e.favoriteAt) >= electionGrace(t)/3
	if abandoned || e.favoriteLocked(now, t) == "" {
		e.favorite, e.favoriteAt, e.polling = other.name, now, false
	}
	return e.favorite == other.name
}

// tryCampaign reports whether this node may begin an election. If so, it supports no other node for a while.
func (e *electionClock) tryCampaign(now time.Time, t *state.Timing, self ids.Node) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isOpenLocked(now, t) || e.favoriteLocked(now, t) != "" {
		return false
	}
	e.favorite, e.favoriteAt, e.polling = self, now, false
	return true
}
