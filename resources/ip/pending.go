package ip

import (
	"sync"
	"time"
)

// The kernel sets, removes and lists addresses under one lock (rtnl_lock in net/core/rtnetlink.c), which a network
// driver may hold for minutes. Under the same lock it removes those whose lifetime is over (check_lifetime in
// net/ipv4/devinet.c, addrconf_verify_work in net/ipv6/addrconf.c): until it is free they stay, and are answered for.

// pendingQueries are the questions that the kernel has not answered yet, and when each was asked.
type pendingQueries struct {
	mu        sync.Mutex
	lastID    uint64
	startedAt map[uint64]time.Time
}

// pending are those about addresses and interfaces.
var pending pendingQueries

// begin notes that the kernel is asked, until the returned function is called.
func (d *pendingQueries) begin(now time.Time) (answered func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.startedAt == nil {
		d.startedAt = map[uint64]time.Time{}
	}
	d.lastID++
	n := d.lastID
	d.startedAt[n] = now
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.startedAt, n)
	}
}

// oldestAge is the age of the oldest question, 0 if there is none.
func (d *pendingQueries) oldestAge(now time.Time) (maxAge time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, at := range d.startedAt {
		maxAge = max(maxAge, now.Sub(at))
	}
	return maxAge
}

// NetlinkStallLimit is how long an answer may take before it is reported: the kernel gives it within microseconds.
const NetlinkStallLimit = netlinkTimeout

// NetlinkStall is for how long the kernel has not answered the oldest question about addresses and interfaces.
func NetlinkStall() time.Duration { return pending.oldestAge(time.Now()) }
