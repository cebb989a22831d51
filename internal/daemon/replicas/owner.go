package replicas

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// OwnerResource returns the resource through which the core starts, stops and monitors the owner's replica. Its
// calls are serialized with those of the reconciler. name is the resource's description.
func (r *Replicas) OwnerResource(c state.ResourceConfig, name string) resources.Resource {
	return ownerResource{r.ensureReconciler(c.ID), c, name}
}

// ownerResource adapts a replica to the resources.Resource that the core runs on the group's owner.
type ownerResource struct {
	rec  *reconciler
	conf state.ResourceConfig
	name string
}

// withReplica passes the replica to call while holding the reconciler's callLock.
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

// Start promotes the replica. Unless it adopts a running primary, it first waits for other primaries to be
// demoted, verifies that this node is in the in-sync set, and cancels unresolved Includes. Start does nothing
// for a resource that runs in the same way on every node.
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

// awaitDemotions waits until no other node reports that it is a primary. It does not wait if this replica is
// already a primary.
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

// Stop demotes the replica. It interrupts the reconciler's current step instead of waiting for it, because a
// stop that takes too long gets the machine fenced.
func (o ownerResource) Stop(ctx context.Context) error {
	return o.demote(ctx, func(ctx context.Context, x resources.Replica) error { return x.Stop(ctx) })
}

// CleanUp demotes a primary that was started outside picket during this boot.
func (o ownerResource) CleanUp(ctx context.Context) error { return o.demote(ctx, demoteOnNonOwner) }

// demoteOnNonOwner demotes a replica on a node that does not own its group.
func demoteOnNonOwner(ctx context.Context, x resources.Replica) error {
	if c, ok := x.(resources.Cleaner); ok {
		return c.CleanUp(ctx)
	}
	return x.Stop(ctx)
}

// demote calls stop to demote a promotable replica, ahead of the reconciler's own work. For a clone that is
// becoming an ordinary resource, it halts the replica instead.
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
		o.rec.update(func(m *localReplica) { m.lastStatus.Primary, m.checkedUntil = false, 0 })
		// The stop must not wait for a leader, so submit the exclusions with a cancelled context. The core
		// keeps retrying them, and releases the group only after they are done.
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_ = o.rec.cancelIncludes(ended)
		if err := stop(ctx, x); err != nil {
			return err
		}
		if reporter, ok := x.(resources.StopReporter); ok {
			o.rec.recordStop(ended, reporter.StopPosition())
		}
		return nil
	})
}

// Monitor checks the primary. It does nothing for a resource that is not promoted, because the reconciler
// reports the status of such replicas to the Raft log, and the group's placement follows that status. If the
// call never reached the replica, the error wraps resources.ErrNotAsked.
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

// Checks returns the health check interval and timeout that the replica advises, or zeros if it advises none.
func (o ownerResource) Checks(ctx context.Context) (interval, timeout time.Duration) {
	if p, ok := o.rec.snapshot().Replica.(resources.MonitorAdvisor); ok {
		return p.Checks(ctx)
	}
	return 0, 0
}

// Describe returns the description that was passed to Replicas.OwnerResource.
func (o ownerResource) Describe() string { return o.name }

// Confine implements resources.Confiner.
func (o ownerResource) Confine(ctx context.Context) (string, error) {
	return o.withConfiner(ctx, resources.Confiner.Confine)
}

// Escape implements resources.Confiner.
func (o ownerResource) Escape(ctx context.Context) (string, error) {
	return o.withConfiner(ctx, resources.Confiner.Escape)
}

func (o ownerResource) withConfiner(ctx context.Context, call func(resources.Confiner, context.Context) (string, error)) (out string, err error) {
	err = o.withReplica(ctx, func(x resources.Replica) error {
		c, ok := x.(resources.Confiner)
		if !ok {
			return errors.New("this type of replica has no cgroup")
		}
		out, err = call(c, ctx)
		return err
	})
	return out, err
}

// ClientPort returns the TCP port of this node's replica of a resource, or 0. It never waits for the replica.
func (r *Replicas) ClientPort(id ids.Resource) uint16 {
	if s, ok := r.ensureReconciler(id).snapshot().Replica.(resources.ClientServer); ok {
		return s.ClientPort()
	}
	return 0
}
