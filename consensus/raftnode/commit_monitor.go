package raftnode

import (
	"sync"
	"time"
)

// minSuspensionCooldown and maxSuspensionCooldown bound the pause after a silence before there may be another one. A leader whose
// entries do not come through because the followers' disks are slow would not be helped by an election,
// and must not cause one after the other.
const (
	minSuspensionCooldown = 5 * time.Second
	maxSuspensionCooldown = 2 * time.Minute
)

// commitMonitor knows how long the oldest entry that this node handed to raft has been waiting for its
// outcome. A leader whose entries do not come through falls silent for a while, so that the others may
// elect one whose do. It is not the disk alone: each write may end in time and the queue grow all the same.
type commitMonitor struct {
	mu    sync.Mutex
	clock func() time.Time

	pending    map[uint64]time.Time
	head, next uint64 // ids of the oldest that may be open, and of the next

	overdueID      uint64    // the oldest entry, when it was first seen to be too old
	overdueSince   time.Time // and when that was
	suspendedUntil time.Time // silent until then
	cooldownUntil  time.Time // not silent again before
	cooldown       time.Duration
	suspensions    int // silences so far
}

func newCommitMonitor(clock func() time.Time) *commitMonitor {
	return &commitMonitor{clock: clock, pending: map[uint64]time.Time{}, head: 1, next: 1}
}

// trackEntry notes an entry that is handed over, and returns what ends it.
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

// suspensionCount counts the times at which the leader fell silent.
func (p *commitMonitor) suspensionCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.suspensions
}

// shouldSuspend reports whether the leader is to be silent now. limit is the age from which an entry is too old,
// quiet how long a silence lasts. An entry that is too old at the first look only is not: this process may
// have stood still, and the answer be in a socket. needed reports whether the others would elect nobody without this
// node: then a silence only uses up the leases.
func (p *commitMonitor) shouldSuspend(limit, duration time.Duration, isNeededForQuorum func() bool) bool {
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
