package machine

import (
	"context"
	"maps"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// forgetRemovedInterval is the time between two searches for resources that were removed from the cluster
// configuration.
const forgetRemovedInterval = 10 * time.Second

// RunRemovedResourceCleanup periodically releases the state of resources that were removed from the cluster configuration,
// until ctx is done. On a nil receiver it returns immediately.
func (r *Resources) RunRemovedResourceCleanup(ctx context.Context) error {
	if r == nil {
		return nil // A node in shadow mode keeps no resources.
	}
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		r.forgetRemoved()
		return forgetRemovedInterval
	})
}

// forgetRemoved makes one pass for RunRemovedResourceCleanup. It keeps a removed resource until that resource has stopped,
// because the next stop may need the state of its instance.
func (r *Resources) forgetRemoved() {
	conf := r.opts.State().Config
	keep := map[ids.Resource]bool{}
	for _, g := range conf.Groups {
		for _, c := range g.Resources {
			keep[c.ID] = true
		}
	}
	granted := map[ids.Group]bool{}
	var removed []*instance
	r.mu.Lock()
	for id, x := range r.instances {
		if !keep[id] && x.activeOps == 0 && !x.mayBeRunning.Load() {
			delete(r.instances, id)
			removed = append(removed, x)
			continue
		}
		keep[id] = true
		granted[ids.Group(x.group.Load())] = true
	}
	r.mu.Unlock()
	for _, x := range removed {
		_ = x.close() // The resource is no longer running.
	}
	r.programs.retain(keep)

	r.grants.mu.Lock()
	defer r.grants.mu.Unlock()
	maps.DeleteFunc(r.grants.expiry, func(g ids.Group, _ time.Duration) bool { return !granted[g] && conf.Group(g) == nil })
}
