package machine

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
)

// leaseGrants records, for each group, the time until which its expiring resources may be extended.
type leaseGrants struct {
	mu     sync.Mutex
	expiry map[ids.Group]time.Duration // CLOCK_BOOTTIME values
}

// extender is a resource that expires unless it is extended, such as an address with a lifetime.
type extender interface{ Extend() }

// inheritor is an extender that can be extended before it is started, if an earlier process has left it running.
type inheritor interface{ Inherit() }

// Inherit lets lease grants extend the expiring addresses in the record of an earlier process, however long they have to wait
// for their start. It must be called before the core runs. The core passes on grants for such a group only while this node
// owns it under the recorded epoch, and stops the addresses before it accepts another epoch.
func (r *Resources) Inherit(record []core.RunEntry) {
	for _, e := range record {
		for _, c := range e.InheritedAddresses() {
			x, err := r.acquireInstanceToPrepare(c)
			if err != nil {
				continue // The start reports the error.
			}
			if h, ok := x.resource.(inheritor); ok && x.group.Load() == "" {
				x.group.Store(string(e.Group))
				x.mayBeRunning.Store(true)
				h.Inherit()
			}
			r.releaseInstance(x)
		}
	}
}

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
		if t, ok := x.resource.(extender); ok && extended[ids.Group(x.group.Load())] {
			t.Extend()
		}
	}
}

// grantedUntil returns the time at which the latest lease grant for a resource ends, or zero if there is none.
func (r *Resources) grantedUntil(x *instance) time.Duration {
	r.grants.mu.Lock()
	defer r.grants.mu.Unlock()
	return r.grants.expiry[ids.Group(x.group.Load())]
}
