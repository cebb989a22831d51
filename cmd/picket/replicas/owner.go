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
	return owned{r.keeper(c.ID), c, name}
}

type owned struct {
	k    *keeper
	conf state.ResourceConfig
	name string
}

func (o owned) do(ctx context.Context, call func(resources.Replica) error) error {
	unlock, err := o.k.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	x, err := o.k.replica(ctx, o.conf)
	if err != nil {
		return err
	}
	return call(x)
}

// Start promotes the replica.
func (o owned) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	if o.conf.RunsEverywhere() {
		return nil
	}
	defer o.k.Wake()
	promotes := o.conf.Copies == state.Promoted && !adopt
	if promotes {
		if err := o.awaitDemotions(ctx); err != nil {
			return err
		}
	}
	return o.do(ctx, func(x resources.Replica) error {
		if s := o.k.o.Cluster.State(); promotes {
			if err := o.k.plan(&s, o.conf.ID).CheckPromotion(o.name); err != nil {
				return err
			}
			if err := o.k.cancelIncludes(ctx); err != nil {
				return err
			}
		}
		o.k.change(func(m *made) { m.halted = false })
		return x.Start(ctx, epoch, adopt)
	})
}

// awaitDemotions returns when no other node reports that it is a primary, or if this replica is a primary already.
func (o owned) awaitDemotions(ctx context.Context) error {
	var other ids.Node
	err := o.k.awaitState(ctx, func(s *state.State) bool {
		other = o.k.plan(s, o.conf.ID).OtherPrimary()
		return other == "" || o.k.current().last.Primary
	})
	if err != nil {
		return fmt.Errorf("%s still reports that its replica of %s is a primary: %w", other, o.name, err)
	}
	return nil
}

// Stop demotes. It does not wait for what the keeper is at: a stop that is late costs the machine its power.
func (o owned) Stop(ctx context.Context) error {
	return o.demote(ctx, func(ctx context.Context, x resources.Replica) error { return x.Stop(ctx) })
}

// CleanUp demotes a primary that somebody else has started on this boot.
func (o owned) CleanUp(ctx context.Context) error { return o.demote(ctx, cleanUp) }

// cleanUp demotes the copy on a node that does not own the group.
func cleanUp(ctx context.Context, x resources.Replica) error {
	if c, ok := x.(resources.Cleaner); ok {
		return c.CleanUp(ctx)
	}
	return x.Stop(ctx)
}

func (o owned) demote(ctx context.Context, stop func(context.Context, resources.Replica) error) error {
	s := o.k.o.Cluster.State()
	if o.k.plan(&s, o.conf.ID).EndsClone(o.conf) {
		return o.do(ctx, func(x resources.Replica) error { return x.Halt(ctx) })
	}
	if o.conf.Copies != state.Promoted {
		return nil
	}
	defer o.k.Wake()
	o.k.mu.Lock()
	o.k.stops++
	o.k.mu.Unlock()
	defer func() {
		o.k.mu.Lock()
		o.k.stops--
		o.k.mu.Unlock()
	}()
	o.k.interrupt()
	return o.do(ctx, func(x resources.Replica) error {
		o.k.change(func(m *made) { m.last.Primary = false })
		// The stop must not wait for a leader. The core pursues these requests, and releases the group only after them.
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_ = o.k.cancelIncludes(ended)
		return stop(ctx, x)
	})
}

// Monitor checks a primary. How other copies are their keeper tells the log, and the group follows that.
func (o owned) Monitor(ctx context.Context) error {
	if o.conf.Copies != state.Promoted {
		return nil
	}
	asked := false
	err := o.do(ctx, func(x resources.Replica) error { asked = true; return x.Monitor(ctx) })
	if err != nil && !asked {
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	}
	return err
}

// Checks are the times that the author of the replica asks for.
func (o owned) Checks(ctx context.Context) (interval, timeout time.Duration) {
	if p, ok := o.k.current().Replica.(resources.MonitorAdvisor); ok {
		return p.Checks(ctx)
	}
	return 0, 0
}

func (o owned) Describe() string { return o.name }
