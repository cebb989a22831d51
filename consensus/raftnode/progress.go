package raftnode

import (
	"sync"
	"time"
)

// firstPause and maxPause bound the pause after a silence before there may be another one. A leader whose
// entries do not come through because the followers' disks are slow would not be helped by an election,
// and must not cause one after the other.
const (
	firstPause = 5 * time.Second
	maxPause   = 2 * time.Minute
)

// progress knows how long the oldest entry that this node handed to raft has been waiting for its
// outcome. A leader whose entries do not come through falls silent for a while, so that the others may
// elect one whose do. It is not the disk alone: each write may end in time and the queue grow all the same.
type progress struct {
	mu    sync.Mutex
	clock func() time.Time

	open       map[uint64]time.Time
	head, next uint64 // ids of the oldest that may be open, and of the next

	over   uint64    // the oldest entry, when it was first seen to be too old
	overAt time.Time // and when that was
	until  time.Time // silent until then
	again  time.Time // not silent again before
	pause  time.Duration
	told   int // silences so far
}

func newProgress(clock func() time.Time) *progress {
	return &progress{clock: clock, open: map[uint64]time.Time{}, head: 1, next: 1}
}

// begin notes an entry that is handed over, and returns what ends it.
func (p *progress) begin() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := p.next
	p.next++
	p.open[id] = p.clock()
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.open, id)
	}
}

// silences counts the times at which the leader fell silent.
func (p *progress) silences() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.told
}

// silent reports whether the leader is to be silent now. limit is the age from which an entry is too old,
// quiet how long a silence lasts. An entry that is too old at the first look only is not: this process may
// have stood still, and the answer be in a socket. needed reports whether the others would elect nobody without this
// node: then a silence only uses up the leases.
func (p *progress) silent(limit, quiet time.Duration, needed func() bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.clock()
	if now.Before(p.until) {
		return true
	}
	for ; p.head < p.next; p.head++ {
		if _, ok := p.open[p.head]; ok {
			break
		}
	}
	at, ok := p.open[p.head]
	if !ok || now.Sub(at) <= limit {
		p.over = 0
		return false
	}
	if p.over != p.head {
		p.over, p.overAt = p.head, now
		return false
	}
	if now.Sub(p.overAt) < limit/4 || now.Before(p.again) || needed() {
		return false
	}
	if p.pause *= 2; p.pause == 0 || now.Sub(p.again) > maxPause {
		p.pause = firstPause
	}
	p.pause = min(p.pause, maxPause)
	p.until = now.Add(quiet)
	p.again = p.until.Add(p.pause)
	p.over = 0
	p.told++
	return true
}
