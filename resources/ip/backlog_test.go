package ip

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// admit counts a request if the grant allows it, and reports whether it does.
func (p *grantPacer) admit(now, until time.Duration) bool {
	u := p.use(now, until)
	if !u.allows(now) {
		return false
	}
	u.requests++
	return true
}

// TestBacklogEndsEarly checks that a continuous stream of requests leaves half of each grant's time unused, however late the
// grant arrives.
func TestBacklogEndsEarly(t *testing.T) {
	const ms, until = time.Millisecond, time.Second
	for _, remaining := range []time.Duration{450 * ms, 150 * ms} {
		var p grantPacer
		var last time.Duration
		for now := until - remaining; now < until; now += ms {
			if p.admit(now, until) {
				last = now
			}
		}
		if unused := until - last; unused != remaining/2 {
			t.Errorf("with %v remaining, the last request was admitted %v before the end, want %v", remaining, unused, remaining/2)
		}
		if !p.admit(last+ms, 2*until) || p.admit(last+ms, until) {
			t.Error("a newer grant must be usable, and must not revive the older one")
		}
		if p.admit(until, 2*until); len(p) != 1 {
			t.Errorf("%d grants are remembered, want only the one that has not ended", len(p))
		}
	}
}

// TestFewRequestsUseTheWholeGrant checks that pacing does not delay a node that has few addresses.
func TestFewRequestsUseTheWholeGrant(t *testing.T) {
	var p grantPacer
	p.admit(0, time.Second)
	for i := 1; i < unpacedRequests; i++ {
		if !p.admit(900*time.Millisecond, time.Second) {
			t.Fatalf("request %d was refused", i+1)
		}
	}
}

func TestOldestWaiterComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m oldestFirstMutex
		var order []int
		now := time.Now()
		m.lock(now)
		for i, age := range []time.Duration{0, time.Second, 0, time.Minute, time.Second} {
			go func() {
				m.lock(now.Add(-age))
				defer m.unlock()
				order = append(order, i)
			}()
			synctest.Wait()
		}
		if len(order) > 0 {
			t.Fatalf("waiters %v acquired a locked mutex", order)
		}
		m.unlock()
		synctest.Wait()
		m.lock(now)
		if want := []int{3, 1, 4, 0, 2}; !slices.Equal(order, want) {
			t.Errorf("the waiters ran in the order %v, want %v", order, want)
		}
	})
}
