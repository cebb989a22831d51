package ip

import (
	"sync"
	"time"
)

// The kernel adds, removes and lists addresses under a single lock (rtnl_lock in net/core/rtnetlink.c), which a
// network driver may hold for minutes. It removes expired addresses under the same lock (check_lifetime in
// net/ipv4/devinet.c, addrconf_verify_work in net/ipv6/addrconf.c). Until the lock is released, those addresses
// remain and the kernel keeps answering for them.

// pendingQueries tracks the start times of the requests that the kernel has not answered yet.
type pendingQueries struct {
	mu        sync.Mutex
	lastID    uint64
	startedAt map[uint64]time.Time
}

// pending tracks this process's netlink requests about addresses and interfaces.
var pending pendingQueries

// begin records a request that started at now. The request is pending until the returned function is called.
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

// oldestAge returns the age of the oldest pending request, or 0 if there is none.
func (d *pendingQueries) oldestAge(now time.Time) (maxAge time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, at := range d.startedAt {
		maxAge = max(maxAge, now.Sub(at))
	}
	return maxAge
}

// NetlinkStallLimit is the value of NetlinkStall at which the stall should be reported. The kernel normally
// responds within microseconds.
const NetlinkStallLimit = netlinkTimeout

// NetlinkStall returns how long the oldest pending netlink request about addresses or interfaces has been
// waiting for the kernel, or 0 if there is none.
func NetlinkStall() time.Duration { return pending.oldestAge(time.Now()) }
