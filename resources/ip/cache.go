package ip

import (
	"net/netip"
	"sync"
	"time"
)

// addressCache shares the list of all of the node's addresses among callers that each need only one. The kernel
// returns only the whole list, so a thousand addresses that each requested it would read a million entries.
type addressCache struct {
	sharedQuery[map[netip.Addr][]ifAddr]
}

// sharedQuery shares the result of a kernel query among concurrent callers and caches it.
type sharedQuery[T any] struct {
	read func() (T, error)
	// isExpensive, if set, reports from the latest result whether the next query will be expensive. Such a
	// query is delayed by batchDelay so that more callers can share it.
	isExpensive func(T) bool

	mu       sync.Mutex
	last     *queryResult[T] // latest successful query
	inFlight *queryResult[T] // query in progress, or nil
}

// Health checks share a list of at least longListThreshold addresses for up to sharedResultMaxAge. Otherwise
// each of a thousand health checks would read it again, at a cost of milliseconds of CPU time. A shorter list
// is read for every caller.
const (
	longListThreshold  = 100
	sharedResultMaxAge = 50 * time.Millisecond
	// batchDelay is how long a query for a long list waits for more callers.
	batchDelay = 3 * time.Millisecond
	// startLinkMaxAge is the maximum age of the interface state that a start uses.
	startLinkMaxAge = 5 * time.Millisecond
)

// monitorMaxAge returns the maximum age of the address list that a health check may use. It is 0 if the list is
// cheap to read again.
func (c *addressCache) monitorMaxAge() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || !isLongList(c.last.value) {
		return 0
	}
	return sharedResultMaxAge
}

func isLongList(list map[netip.Addr][]ifAddr) bool { return len(list) >= longListThreshold }

// queryResult is the result of one query. It is immutable once done is closed.
type queryResult[T any] struct {
	startedAt time.Time
	done      chan struct{}
	value     T
	err       error
}

// get returns the result of a query that began after the call, or at most maxAge before it. Callers that arrive
// during a query that began too early wait for it to finish, and then share the next one.
func (c *sharedQuery[T]) get(maxAge time.Duration) (T, error) {
	calledAt := time.Now()
	isFresh := func(n *queryResult[T]) bool {
		return n.startedAt.After(calledAt) || maxAge > 0 && calledAt.Sub(n.startedAt) <= maxAge
	}
	for {
		c.mu.Lock()
		if c.last != nil && isFresh(c.last) {
			defer c.mu.Unlock()
			return c.last.value, nil
		}
		n := c.inFlight
		if n == nil {
			n = &queryResult[T]{done: make(chan struct{})}
			c.inFlight = n
			expensive := c.isExpensive != nil && c.last != nil && c.isExpensive(c.last.value)
			c.mu.Unlock()
			if expensive {
				time.Sleep(batchDelay)
			}
			c.run(n)
			return n.value, n.err
		}
		c.mu.Unlock()
		if <-n.done; isFresh(n) {
			return n.value, n.err
		}
	}
}

// run executes the query and wakes the callers that wait for n.
func (c *sharedQuery[T]) run(n *queryResult[T]) {
	n.startedAt = time.Now()
	n.value, n.err = c.read()
	c.mu.Lock()
	if c.inFlight = nil; n.err == nil {
		c.last = n
	}
	c.mu.Unlock()
	close(n.done)
}
