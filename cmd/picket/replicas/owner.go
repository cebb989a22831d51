package replicas

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Resource is a replica as the core runs it, in turn with its keeper.
func (r *Replicas) Resource(c state.ResourceConfig, name string) resources.Resource {
	return ownerResource{r.reconcilerFor(c.ID), c, name}
}

type ownerResource struct {
	rec  *reconciler
	conf state.ResourceConfig
	name string
}

func (o ownerResource) withReplica(ctx context.Context, call func(resources.Replica) error) error {
	unlock, err := o.rec.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	x, err := o.rec.ensureReplica(ctx, o.conf)
	if err != nil {
		return err
	}
	return call(x)
}

// Start promotes the replica.
func (o ownerResource) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	if o.conf.RunsEverywhere() {
		return nil
	}
	defer o.rec.Wake()
	promotes := o.conf.Copies == state.Promoted && !adopt
	if promotes {
		if err := o.awaitDemotions(ctx); err != nil {
			return err
		}
	}
	return o.withReplica(ctx, func(x resources.Replica) error {
		if s := o.rec.opts.Cluster.State(); promotes {
			if err := o.rec.plan(&s, o.conf.ID).CheckPromotion(o.name); err != nil {
				return err
			}
			if err := o.rec.cancelIncludes(ctx); err != nil {
				return err
			}
		}
		o.rec.update(func(m *localReplica) { m.halted = false })
		return x.Start(ctx, epoch, adopt)
	})
}

// awaitDemotions returns when no other node reports that it is a primary, or if this replica is a primary already.
func (o ownerResource) awaitDemotions(ctx context.Context) error {
	var other ids.Node
	err := o.rec.awaitState(ctx, func(s *state.State) bool {
		other = o.rec.plan(s, o.conf.ID).OtherPrimary()
		return other == "" || o.rec.snapshot().lastStatus.Primary
	})
	if err != nil {
		return fmt.Errorf("%s still reports that its replica of %s is a primary: %w", other, o.name, err)
	}
	return nil
}

// Stop demotes. It does not wait for what the keeper is at: a stop that is late costs the machine its power.
func (o ownerResource) Stop(ctx context.Context) error {
	return o.demote(ctx, func(ctx context.Context, x resources.Replica) error { return x.Stop(ctx) })
}

// CleanUp demotes a primary that somebody else has started on this boot.
func (o ownerResource) CleanUp(ctx context.Context) error { return o.demote(ctx, cleanUp) }

// cleanUp demotes the copy on a node that does not own the group.
func cleanUp(ctx context.Context, x resources.Replica) error {
	if c, ok := x.(resources.Cleaner); ok {
		return c.CleanUp(ctx)
	}
	return x.Stop(ctx)
}

func (o ownerResource) demote(ctx context.Context, stop func(context.Context, resources.Replica) error) error {
	s := o.rec.opts.Cluster.State()
	if o.rec.plan(&s, o.conf.ID).EndsClone(o.conf) {
		return o.withReplica(ctx, func(x resources.Replica) error { return x.Halt(ctx) })
	}
	if o.conf.Copies != state.Promoted {
		return nil
	}
	defer o.rec.Wake()
	o.rec.mu.Lock()
	o.rec.pendingDemotions++
	o.rec.mu.Unlock()
	defer func() {
		o.rec.mu.Lock()
		o.rec.pendingDemotions--
		o.rec.mu.Unlock()
	}()
	o.rec.interruptStep()
	return o.withReplica(ctx, func(x resources.Replica) error {
		o.rec.update(func(m *localReplica) { m.lastStatus.Primary = false })
		// The stop must not wait for a leader. The core pursues these requests, and releases the group only after them.
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_ = o.rec.cancelIncludes(ended)
		return stop(ctx, x)
	})
}

// Monitor checks a primary. How other copies are their keeper tells the log, and the group follows that.
func (o ownerResource) Monitor(ctx context.Context) error {
	if o.conf.Copies != state.Promoted {
		return nil
	}
	called := false
	err := o.withReplica(ctx, func(x resources.Replica) error { called = true; return x.Monitor(ctx) })
	if err != nil && !called {
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	}
	return err
}

// Checks are the times that the author of the replica asks for.
func (o ownerResource) Checks(ctx context.Context) (interval, timeout time.Duration) {
	if p, ok := o.rec.snapshot().Replica.(resources.MonitorAdvisor); ok {
		return p.Checks(ctx)
	}
	return 0, 0
}

func (o ownerResource) Describe() string { return o.name }
