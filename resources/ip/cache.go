package ip

import (
	"net/netip"
	"sync"
	"time"
)

// addressCache shares the list of all addresses of the node between those who ask for one of them. The kernel gives
// only the whole list: a thousand addresses that each ask for it would read a million entries.
type addressCache struct {
	sharedQuery[map[netip.Addr][]ifAddr]
}

// sharedQuery shares one answer of the kernel between those who ask the same.
type sharedQuery[T any] struct {
	read func() (T, error)
	// isExpensive, if set, reports whether another answer like the newest will be expensive. Then the query waits a
	// little for others who want it, too.
	isExpensive func(T) bool

	mu       sync.Mutex
	last     *queryResult[T] // the newest that succeeded
	inFlight *queryResult[T] // under way
}

// A list of longListThreshold is shared by monitors for sharedResultMaxAge: each of a thousand monitors would otherwise read it anew,
// which takes milliseconds of a processor. A shorter one is read for everybody who asks.
const (
	longListThreshold  = 100
	sharedResultMaxAge = 50 * time.Millisecond
	// batchDelay is how long a query for a long list waits for others who want it.
	batchDelay = 3 * time.Millisecond
	// startLinkMaxAge is how old the state of an interface may be for a start.
	startLinkMaxAge = 5 * time.Millisecond
)

// monitorMaxAge is how old a list a monitor may use; 0 where it is cheap to ask again.
func (c *addressCache) monitorMaxAge() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || !isLongList(c.last.value) {
		return 0
	}
	return sharedResultMaxAge
}

func isLongList(list map[netip.Addr][]ifAddr) bool { return len(list) >= longListThreshold }

// queryResult is one answer. It is never changed.
type queryResult[T any] struct {
	startedAt time.Time
	done      chan struct{}
	value     T
	err       error
}

// get returns an answer that the kernel began to give after the call, or at most age before it. Callers that come while
// another answer is being given wait for that, and then share the next one.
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

// run asks the kernel and wakes those who wait for the answer.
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
