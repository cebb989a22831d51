package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	// sayTimeout is how long a word on a copy waits for the log, and sayAgain when it is tried again.
	sayTimeout = 2 * time.Second
	sayAgain   = 200 * time.Millisecond
	// idle is the pause of a keeper whose resource has gone, and haltAgain that after a copy did not stop.
	idle      = time.Hour
	haltAgain = 5 * time.Second
)

// keeper has the copy of one resource. It is the resources.Cluster of that copy.
type keeper struct {
	*Replicas
	id    ids.Resource
	once  sync.Once
	turn  chan struct{} // full during a call on the replica
	woken chan struct{}

	mu     sync.Mutex
	now    made
	seen   resources.View     // the newest for which it was woken
	cancel context.CancelFunc // of a Tend under way
	stops  int                // demotions that wait for their turn
	// unsettled lists the Includes whose outcome was not known when they returned.
	unsettled []state.ReplicaSet
}

// made is a replica and what is known of it.
type made struct {
	resources.Replica // nil: none
	conf              state.ResourceConfig
	last              resources.ReplicaStatus
	halted, passive   bool
	after             []ids.Resource // the clones that start after it
}

func (k *keeper) current() made {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.now
}

func (k *keeper) change(do func(*made)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	do(&k.now)
}

// View is what the log says now.
func (k *keeper) View() resources.View {
	s := k.o.Cluster.State()
	return k.plan(&s, k.id).View
}

// Wake has the copy tended soon.
func (k *keeper) Wake() { cluster.Wake(k.woken) }

// wakeIfChanged wakes the keeper for news of others, and for another configuration or order. What agents write while
// they are tended is no news, or they would wake each other for ever.
func (k *keeper) wakeIfChanged() {
	s := k.o.Cluster.State()
	p := k.plan(&s, k.id)
	v := p.View
	v.Attributes = nil
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Name == v.Self {
			n.Copy = state.Copy{}
		} else {
			n.Copy.Score, n.Copy.Position, n.Behind = 0, state.Position{}, state.OutOfSyncNode{}
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !reflect.DeepEqual(v, k.seen) || p.Wanted != (k.now.Replica != nil) ||
		p.Wanted && (!reflect.DeepEqual(p.Config, k.now.conf) || p.MustStop() != k.now.halted) {
		k.seen = v
		k.Wake()
	}
}

// keep tends the copy until ctx ends.
func (k *keeper) keep(ctx context.Context) {
	for ctx.Err() == nil {
		t := time.NewTimer(k.tend(ctx))
		select {
		case <-ctx.Done():
		case <-k.woken:
		case <-t.C:
		}
		t.Stop()
	}
}

// lock waits for the keeper's turn at its replica.
func (k *keeper) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case k.turn <- struct{}{}:
		return func() { <-k.turn }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s is still busy with an earlier call: %w", k.id, ctx.Err())
	}
}

// interrupt cancels a Tend that is under way.
func (k *keeper) interrupt() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cancel != nil {
		k.cancel()
	}
}

// tend takes the copy one step on, tells the log how it is, and returns the pause before the next time.
func (k *keeper) tend(ctx context.Context) time.Duration {
	unlock, err := k.lock(ctx)
	if err != nil {
		return idle
	}
	s := k.o.Cluster.State() // read in its turn: no promotion comes between this and the look
	p := k.plan(&s, k.id)
	if !p.Wanted || !k.announced(&s) {
		defer unlock()
		return k.retire(ctx, &s)
	}
	work, cancel := context.WithTimeout(ctx, patience(&s, p.Config))
	k.mu.Lock()
	k.cancel = cancel
	wait := k.stops > 0
	k.mu.Unlock()
	if wait {
		cancel()
		unlock()
		return sayAgain
	}
	c := k.step(work, p)
	interrupted := errors.Is(work.Err(), context.Canceled)
	cancel()
	if interrupted {
		unlock()
		return sayAgain
	}
	k.change(func(m *made) { m.last = c })
	unlock()
	if err := k.report(ctx, p, c); err != nil {
		k.o.Log.Debug("failed to record the state of a replica in the Raft log; will retry", "resource", k.id, "err", err)
		return sayAgain
	}
	k.reportLag(ctx, c)
	return cmp.Or(p.Config.Monitor, time.Second)
}

// patience bounds one step of a copy, which may stop it and start it.
func patience(s *state.State, c state.ResourceConfig) time.Duration {
	start, stop := time.Minute, time.Minute
	if g := s.Config.Group(s.GroupOf(c.ID)); g != nil {
		start, stop = g.StartTimeout, g.StopTimeout
	}
	return cmp.Or(c.StartTimeout, start) + cmp.Or(c.StopTimeout, stop)
}

// step does what is due with the copy. It has the keeper's turn.
func (k *keeper) step(ctx context.Context, p core.ReplicaPlan) resources.ReplicaStatus {
	failed := func(err error) resources.ReplicaStatus {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	}
	v, conf := p.View, p.Config
	if old := k.current(); v.Passive && old.Replica != nil {
		conf = old.conf // another configuration would restart it
	}
	x, err := k.replica(ctx, conf)
	if err != nil {
		return failed(err)
	}
	if after, ok := p.LaterClones(); ok {
		k.change(func(m *made) { m.after = after })
	}
	if p.MustStop() {
		if err := k.halt(ctx); err != nil {
			return failed(err)
		}
		return resources.ReplicaStatus{Is: state.CopyStopped}
	}
	k.change(func(m *made) { m.halted, m.passive = false, v.Passive })
	c := x.Tend(ctx, v)
	if p.MustDemote(c) {
		k.Tell(reason.New(reason.SecondPrimary, "node", string(v.Self), "resource", string(k.id), "group", string(v.Group)))
		if err := cleanUp(ctx, x); err != nil {
			return resources.ReplicaStatus{Is: state.CopyFailed, Why: "the replica is a primary and cannot be demoted: " + err.Error(), Primary: true}
		}
		c = x.Tend(ctx, v)
	}
	return c
}

// replica returns that of a configuration, in the place of one of another. It has the keeper's turn.
func (k *keeper) replica(ctx context.Context, conf state.ResourceConfig) (resources.Replica, error) {
	old := k.current()
	if old.Replica != nil && kinds.CanReuse(old.conf, conf) {
		k.change(func(m *made) { m.conf = conf })
		return old.Replica, nil
	}
	if kind, _ := kinds.Lookup(conf.Kind()); old.Replica != nil && !kind.Adjusts && !state.SameParameters(old.conf, conf) {
		if err := k.halt(ctx); err != nil {
			return nil, err
		}
	}
	k.drop()
	x, err := k.o.Make(conf, k)
	if err == nil {
		k.change(func(m *made) { m.Replica, m.conf = x, conf })
	}
	return x, err
}

// halt stops the copy, once. It has the keeper's turn.
func (k *keeper) halt(ctx context.Context) error {
	m := k.current()
	if m.halted {
		return nil
	}
	for _, id := range slices.Backward(m.after) { // where the same order is for them, they stop first
		k.keeper(id).tend(ctx)
	}
	if err := m.Halt(ctx); err != nil {
		return fmt.Errorf("the replica failed to stop: %w", err)
	}
	k.change(func(m *made) { m.halted = true })
	return nil
}

// retire stops the copy of a resource that this node is no longer to have, unless it owns the same as a plain one.
func (k *keeper) retire(ctx context.Context, s *state.State) time.Duration {
	m := k.current()
	if m.Replica == nil || !k.announced(s) {
		return idle
	}
	ctx, cancel := context.WithTimeout(ctx, patience(s, m.conf))
	defer cancel()
	if !k.plan(s, k.id).IsOwner() && m.last.Is != "" && !m.passive {
		if err := k.halt(ctx); err != nil {
			k.o.Log.Warn("failed to stop a replica that was removed from the cluster configuration",
				"code", reason.ReplicaActionFailed, "resource", k.id, "err", err)
			return haltAgain
		}
	}
	k.drop()
	return idle
}

// drop releases what the replica keeps open. The service goes on.
func (k *keeper) drop() {
	x := k.current().Replica
	k.change(func(m *made) { *m = made{} })
	if c, ok := x.(io.Closer); ok {
		_ = c.Close()
	}
}

// report writes the result of a check to the log if it has changed, and emits the event for it.
func (k *keeper) report(ctx context.Context, p core.ReplicaPlan, c resources.ReplicaStatus) error {
	now := k.o.Cluster.State()
	cmd, changed := p.Report(c, &now)
	if !changed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sayTimeout)
	defer cancel()
	if err := k.o.Commit(ctx, cmd); err != nil {
		return err
	}
	if event := p.Event(now.Copy(k.id, cmd.Copy.Node), cmd.Copy); !event.IsZero() {
		k.Tell(event)
	}
	return nil
}

// reportLag writes to the log how much the nodes outside the in-sync set lack.
func (k *keeper) reportLag(ctx context.Context, c resources.ReplicaStatus) {
	if len(c.Lag) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sayTimeout)
	defer cancel()
	s := k.o.Cluster.State()
	for _, cmd := range k.plan(&s, k.id).LagReports(c) {
		_ = k.o.Commit(ctx, cmd) // The next check tries again.
	}
}

// Tell makes an event.
func (k *keeper) Tell(why reason.Reason) {
	s := k.o.Cluster.State()
	k.o.Tell(s.GroupOf(k.id), why)
}
