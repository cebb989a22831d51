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
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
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
}

// made is a replica and what is known of it.
type made struct {
	resources.Replica // nil: none
	conf              state.ResourceConfig
	last              resources.Copy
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
	return k.viewOf(&s)
}

func (k *keeper) viewOf(s *state.State) resources.View {
	v := view(s, k.o.Cluster.Self(), k.id, k.o.Silent())
	v.Passive = v.Passive || k.o.Shadow
	return v
}

// Wake has the copy tended soon.
func (k *keeper) Wake() { cluster.Poke(k.woken) }

// wakeIfChanged wakes the keeper for news of others, and for another configuration or order. What agents write while
// they are tended is no news, or they would wake each other for ever.
func (k *keeper) wakeIfChanged() {
	s := k.o.Cluster.State()
	v := k.viewOf(&s)
	v.Attributes = nil
	for i := range v.Nodes {
		if p := &v.Nodes[i]; p.Name == v.Self {
			p.Copy = state.Copy{}
		} else {
			p.Copy.Score, p.Behind = 0, state.Behind{}
		}
	}
	conf, ok := wanted(&s, v.Self, k.id)
	stopped := ok && ordersStop(&s, v)
	k.mu.Lock()
	defer k.mu.Unlock()
	if !reflect.DeepEqual(v, k.seen) || ok != (k.now.Replica != nil) || ok && (!reflect.DeepEqual(conf, k.now.conf) || stopped != k.now.halted) {
		k.seen = v
		k.Wake()
	}
}

// ordersStop reports whether the copy is to be stopped although the cluster file has it.
func ordersStop(s *state.State, v resources.View) bool {
	g := s.Group(v.Group)
	switch {
	case g == nil || v.Passive:
		return false
	case v.Config.Copies == state.Cloned:
		return (g.Stopped || v.Standby) && !needed(s, v.Self, v.Group)
	}
	return g.Stopped && v.Owner == ""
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
	s, self := k.o.Cluster.State(), k.o.Cluster.Self() // read in its turn: no promotion comes between this and the look
	conf, ok := wanted(&s, self, k.id)
	if !ok || !k.announced(&s) {
		defer unlock()
		return k.retire(ctx, &s)
	}
	work, cancel := context.WithTimeout(ctx, patience(&s, conf))
	k.mu.Lock()
	k.cancel = cancel
	wait := k.stops > 0
	k.mu.Unlock()
	if wait {
		cancel()
		unlock()
		return sayAgain
	}
	c := k.step(work, &s, conf)
	interrupted := errors.Is(work.Err(), context.Canceled)
	cancel()
	unlock()
	if interrupted {
		return sayAgain
	}
	k.change(func(m *made) { m.last = c })
	if err := k.report(ctx, &s, conf, c); err != nil {
		k.o.Log.Debug("the log does not know yet how a copy is", "resource", k.id, "err", err)
		return sayAgain
	}
	k.noteLag(ctx, c)
	return cmp.Or(conf.Monitor, time.Second)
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
func (k *keeper) step(ctx context.Context, s *state.State, conf state.ResourceConfig) resources.Copy {
	failed := func(err error) resources.Copy { return resources.Copy{Is: state.CopyFailed, Why: err.Error()} }
	v := k.viewOf(s)
	if old := k.current(); v.Passive && old.Replica != nil {
		conf = old.conf // another configuration would restart it
	}
	x, err := k.replica(ctx, conf)
	if err != nil {
		return failed(err)
	}
	if gc := s.Config.Group(v.Group); gc != nil && gc.Resource(k.id) != nil && conf.Copies == state.Cloned {
		k.change(func(m *made) { _, m.after = neighbours(gc, k.id) })
	}
	k.Replicas.mu.Lock()
	leaving := k.leaving && !v.Passive && v.Owner != v.Self
	k.Replicas.mu.Unlock()
	// Before the first grant a copy may be the primary that the cluster is to take over.
	if ordersStop(s, v) || leaving && (v.Founded || conf.Copies != state.Promoted) {
		if err := k.halt(ctx); err != nil {
			return failed(err)
		}
		return resources.Copy{Is: state.CopyStopped}
	}
	k.change(func(m *made) { m.halted, m.passive = false, v.Passive })
	c := x.Tend(ctx, v)
	if c.Primary && conf.Copies == state.Promoted && v.Founded && v.Owner != v.Self && !v.Passive && !adopts(s, v) {
		k.Tell(reason.New(reason.SecondPrimary, "node", string(v.Self), "resource", string(k.id), "group", string(v.Group)))
		if err := cleanUp(ctx, x); err != nil {
			return resources.Copy{Is: state.CopyFailed, Why: "it is a primary, and cannot be demoted: " + err.Error(), Primary: true}
		}
		c = x.Tend(ctx, v)
	}
	return c
}

// adopts reports whether a node's primary is about to be taken over as it runs: an operator has chosen its data, or it
// ran there while nobody was to touch it.
func adopts(s *state.State, v resources.View) bool {
	g := s.Group(v.Group)
	return v.Owner == "" && v.Node(v.Self).Complete && (g.LastEpoch == 0 || g.MoveTo == v.Self)
}

// replica returns that of a configuration, in the place of one of another. It has the keeper's turn.
func (k *keeper) replica(ctx context.Context, conf state.ResourceConfig) (resources.Replica, error) {
	old := k.current()
	if old.Replica != nil && kinds.Same(old.conf, conf) {
		k.change(func(m *made) { m.conf = conf })
		return old.Replica, nil
	}
	if kind, _ := kinds.Of(conf.Kind()); old.Replica != nil && !kind.Adjusts && !state.SameParameters(old.conf, conf) {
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
		return fmt.Errorf("it does not stop: %w", err)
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
	g, _ := holder(s, k.id)
	if owns := g != nil && g.Owner.Node == k.o.Cluster.Self(); !owns && m.last.Is != "" && !m.passive {
		if err := k.halt(ctx); err != nil {
			k.o.Log.Warn("a copy that has left the cluster file runs on", "resource", k.id, "err", err)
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

// report tells the log how the copy was when it was looked at in a state, and people what has changed.
func (k *keeper) report(ctx context.Context, seen *state.State, conf state.ResourceConfig, c resources.Copy) error {
	w, now := word(seen, k.o.Cluster.Self(), conf, c), k.o.Cluster.State()
	was := now.Copy(k.id, w.Node)
	// A node may have been put into the set after it said that it has nothing.
	if was != nil && *was == w && (w.Is != state.CopyLost || !removable(now.Replica(k.id), w.Node)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sayTimeout)
	defer cancel()
	if err := k.say(ctx, state.ReplicaReport{Resource: k.id, Copy: w}); err != nil {
		return err
	}
	switch {
	case was != nil && was.Is == w.Is && was.Why == w.Why:
	case w.Is != state.CopyReady || w.Why != "":
		k.Tell(plan.CopyReason(&conf, w))
	case conf.Copies == state.Followed:
		k.Tell(reason.New(reason.Leads, "node", string(w.Node), "resource", string(k.id)))
	default:
		k.Tell(reason.New(reason.CopyReady, "node", string(w.Node), "resource", string(k.id)))
	}
	return nil
}

// Tell makes an event.
func (k *keeper) Tell(why reason.Reason) {
	s := k.o.Cluster.State()
	k.o.Tell(s.GroupOf(k.id), why)
}
