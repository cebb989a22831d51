package ip

import (
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/picket-ha/picket/resources/deadline"
)

// Every lease grant causes a request for each expiring address, and a request that is still in the kernel when the grant ends
// cannot be canceled (see deadline.Write). The types in this file keep a backlog of requests away from that time.

// unpacedRequests is the number of requests for which a lease grant can be used until its end.
const unpacedRequests = 32

// grantPacer ends a burst of requests early. Otherwise a backlog would use every grant up to its last permitted
// moment, and delay the requests of the next one. It is not safe for concurrent use.
type grantPacer []grantUse

// grantUse records the use of one lease grant. Its times are CLOCK_BOOTTIME readings.
type grantUse struct {
	until    time.Duration // the end of the grant
	halfway  time.Duration // the middle of the time between its first use and its end
	requests int
}

// use returns the record of the grant that ends at until, and creates it at the grant's first use. The result is valid until the
// next call.
func (p *grantPacer) use(now, until time.Duration) *grantUse {
	*p = slices.DeleteFunc(*p, func(u grantUse) bool { return u.until <= now })
	i := slices.IndexFunc(*p, func(u grantUse) bool { return u.until == until })
	if i < 0 {
		i, *p = len(*p), append(*p, grantUse{until: until, halfway: now + (until-now)/2})
	}
	return &(*p)[i]
}

// allows reports whether another request may be sent under the grant.
func (u *grantUse) allows(now time.Duration) bool {
	return now+deadline.Margin < u.until && (u.requests < unpacedRequests || now <= u.halfway)
}

// oldestFirstMutex is a mutex that is handed to the waiter with the earliest time. If a grant does not suffice to extend all
// addresses, those that were left out thus come first under the next one. The zero value is unlocked.
type oldestFirstMutex struct {
	mu      sync.Mutex
	locked  bool
	waiters []mutexWaiter // sorted by since
}

type mutexWaiter struct {
	since time.Time
	ready chan struct{}
}

// lock acquires the mutex. since is the time from which the caller counts as waiting.
func (m *oldestFirstMutex) lock(since time.Time) {
	m.mu.Lock()
	if !m.locked {
		m.locked = true
		m.mu.Unlock()
		return
	}
	w := mutexWaiter{since, make(chan struct{})}
	i := sort.Search(len(m.waiters), func(i int) bool { return m.waiters[i].since.After(since) })
	m.waiters = slices.Insert(m.waiters, i, w)
	m.mu.Unlock()
	<-w.ready
}

func (m *oldestFirstMutex) unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locked = len(m.waiters) > 0; m.locked {
		close(m.waiters[0].ready)
		m.waiters = m.waiters[1:]
	}
}
