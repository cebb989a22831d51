package machine

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// leaseGrants records, for each group, the time until which its expiring resources may be extended.
type leaseGrants struct {
	mu     sync.Mutex
	expiry map[ids.Group]time.Duration // CLOCK_BOOTTIME values
}

// extender is a resource that expires unless it is extended, such as an address with a lifetime.
type extender interface{ Extend() }

// Extend passes a new lease grant, which is valid until the given time, to the expiring resources of the given
// groups.
func (r *Resources) Extend(until time.Duration, groups []ids.Group) {
	r.grants.mu.Lock()
	if r.grants.expiry == nil {
		r.grants.expiry = map[ids.Group]time.Duration{}
	}
	extended := map[ids.Group]bool{}
	for _, g := range groups {
		r.grants.expiry[g], extended[g] = until, true
	}
	r.grants.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.instances {
		if t, ok := x.resource.(extender); ok {
			if req := x.lastStart.Load(); req != nil && extended[req.Group] {
				t.Extend()
			}
		}
	}
}

// grantedUntil returns the time at which the latest lease grant for a resource ends, or zero if there is none.
func (r *Resources) grantedUntil(x *instance) time.Duration {
	req := x.lastStart.Load()
	if req == nil {
		return 0
	}
	r.grants.mu.Lock()
	defer r.grants.mu.Unlock()
	return r.grants.expiry[req.Group]
}
