package raftnode

import (
	"sync"
	"time"
)

// minSuspensionCooldown and maxSuspensionCooldown bound the time between the end of one suspension and the
// start of the next. If entries do not commit because the followers' disks are slow, an election does not help,
// so the leader must not cause one election after another.
const (
	minSuspensionCooldown = 5 * time.Second
	maxSuspensionCooldown = 2 * time.Minute
)

// commitMonitor tracks how long the oldest entry that this node submitted to Raft has been waiting for its
// outcome. A leader whose entries do not commit suspends its Raft traffic for a while, so that the other nodes
// can elect a leader that makes progress. Timing individual disk writes is not enough, because the queue can
// grow even if every write finishes in time.
type commitMonitor struct {
	mu    sync.Mutex
	clock func() time.Time

	pending    map[uint64]time.Time
	head, next uint64 // oldest ID that may be pending; next ID to assign

	overdueID      uint64    // oldest entry, once it has been seen to be overdue
	overdueSince   time.Time // when that entry was first seen to be overdue
	suspendedUntil time.Time // end of the latest suspension
	cooldownUntil  time.Time // earliest start of the next suspension
	cooldown       time.Duration
	suspensions    int // number of suspensions so far
}

func newCommitMonitor(clock func() time.Time) *commitMonitor {
	return &commitMonitor{clock: clock, pending: map[uint64]time.Time{}, head: 1, next: 1}
}

// trackEntry records that an entry is being submitted. The caller must call the returned function when the
// outcome is known.
func (p *commitMonitor) trackEntry() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := p.next
	p.next++
	p.pending[id] = p.clock()
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.pending, id)
	}
}

// suspensionCount returns how many times the leader has suspended its Raft traffic.
func (p *commitMonitor) suspensionCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.suspensions
}

// shouldSuspendTraffic reports whether the leader's Raft traffic should be suspended now. An entry is overdue when it
// is older than limit, and a suspension lasts for duration.
//
// An entry must still be overdue at a second check, at least limit/4 after the first, because this process may
// have been paused while the response was waiting in a socket. isNeededForQuorum reports whether the other
// nodes could not elect a leader without this node. No suspension starts in that case, since it would only let
// the leases run down.
func (p *commitMonitor) shouldSuspendTraffic(limit, duration time.Duration, isNeededForQuorum func() bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.clock()
	if now.Before(p.suspendedUntil) {
		return true
	}
	for ; p.head < p.next; p.head++ {
		if _, ok := p.pending[p.head]; ok {
			break
		}
	}
	at, ok := p.pending[p.head]
	if !ok || now.Sub(at) <= limit {
		p.overdueID = 0
		return false
	}
	if p.overdueID != p.head {
		p.overdueID, p.overdueSince = p.head, now
		return false
	}
	if now.Sub(p.overdueSince) < limit/4 || now.Before(p.cooldownUntil) || isNeededForQuorum() {
		return false
	}
	if p.cooldown *= 2; p.cooldown == 0 || now.Sub(p.cooldownUntil) > maxSuspensionCooldown {
		p.cooldown = minSuspensionCooldown
	}
	p.cooldown = min(p.cooldown, maxSuspensionCooldown)
	p.suspendedUntil = now.Add(duration)
	p.cooldownUntil = p.suspendedUntil.Add(p.cooldown)
	p.overdueID = 0
	p.suspensions++
	return true
}
