package machine

import (
	"context"
	"maps"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
)

// forgetRemovedInterval is how often resources that have left the cluster file are looked for.
const forgetRemovedInterval = 10 * time.Second

// ForgetRemoved releases what is kept of resources that have left the cluster file, until ctx ends.
func (r *Resources) ForgetRemoved(ctx context.Context) error {
	if r == nil {
		return nil // a shadow node keeps none
	}
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		r.forgetRemoved()
		return forgetRemovedInterval
	})
}

// forgetRemoved spares a resource until it has stopped: its next stop may need what its instance knows.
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
		if req := x.lastStart.Load(); req != nil {
			granted[req.Group] = true
		}
	}
	r.mu.Unlock()
	for _, x := range removed {
		_ = x.close() // nothing of it runs
	}
	r.programs.retain(keep)

	r.grants.mu.Lock()
	defer r.grants.mu.Unlock()
	maps.DeleteFunc(r.grants.expiry, func(g ids.Group, _ time.Duration) bool { return !granted[g] && conf.Group(g) == nil })
}
