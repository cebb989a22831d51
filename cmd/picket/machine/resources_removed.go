package machine

import (
	"context"
	"maps"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
)

// forgetEvery is how often resources that have left the cluster file are looked for.
const forgetEvery = 10 * time.Second

// ForgetRemoved releases what is kept of resources that have left the cluster file, until ctx ends.
func (r *Resources) ForgetRemoved(ctx context.Context) error {
	if r == nil {
		return nil // a shadow node keeps none
	}
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		r.forgetRemoved()
		return forgetEvery
	})
}

// forgetRemoved spares a resource until it has stopped: its next stop may need what its instance knows.
func (r *Resources) forgetRemoved() {
	conf := r.o.State().Config
	keep := map[ids.Resource]bool{}
	for _, g := range conf.Groups {
		for _, c := range g.Resources {
			keep[c.ID] = true
		}
	}
	granted := map[ids.Group]bool{}
	var gone []*instance
	r.mu.Lock()
	for id, x := range r.m {
		if !keep[id] && x.users == 0 && !x.mayRun.Load() {
			delete(r.m, id)
			gone = append(gone, x)
			continue
		}
		keep[id] = true
		if req := x.starting.Load(); req != nil {
			granted[req.Group] = true
		}
	}
	r.mu.Unlock()
	for _, x := range gone {
		_ = x.close() // nothing of it runs
	}
	r.programs.retain(keep)

	r.grants.mu.Lock()
	defer r.grants.mu.Unlock()
	maps.DeleteFunc(r.grants.m, func(g ids.Group, _ time.Duration) bool { return !granted[g] && conf.Group(g) == nil })
}
