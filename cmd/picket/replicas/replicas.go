// Package replicas keeps this node's copies of resources that every node of a group has: it tends them, tells the log
// how they are, and lends the owner's to the core, whose start is a promotion. DESIGN.md has the traps.
package replicas

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Options is what New needs.
type Options struct {
	Cluster cluster.Cluster
	Log     *slog.Logger
	// Session is the mark of this process: until the log has it, the state may be of long ago.
	Session uint64
	// Commit commits a command of a replica, and returns when this node has applied it.
	Commit func(context.Context, state.Command) error
	// Make makes the replica of a configuration. Nothing is run yet.
	Make func(state.ResourceConfig, resources.Cluster) (resources.Replica, error)
	// Silent are the nodes that this one does not hear.
	Silent func() []ids.Node
	// Tell makes an event of a group.
	Tell func(ids.Group, reason.Reason)
	// Command is the command line of this program with its socket.
	Command []string
	// Shadow says that copies are only looked at.
	Shadow bool
}

// Replicas are the copies of this node.
type Replicas struct {
	o       Options
	woken   chan struct{}
	leaving atomic.Bool

	mu      sync.Mutex
	keepers map[ids.Resource]*keeper
	applied chan struct{} // closed by the next entry
}

// The calls between nodes.
const (
	callSay  = "replica-say"  // an entry for the leader, until log format 9 is in force
	callAsk  = "replica-ask"  // resources.Answerer
	callLook = "replica-look" // Looks
)

// New makes an empty set, and enters its calls.
func New(o Options, calls cluster.CallMux) *Replicas {
	r := &Replicas{o: o, woken: make(chan struct{}, 1), keepers: map[ids.Resource]*keeper{}, applied: make(chan struct{})}
	calls.Handle(callSay, r.answerSay)
	calls.Handle(callAsk, r.answerAsk)
	calls.Handle(callLook, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.looks()) })
	return r
}

// Changed says that an entry was applied, or that a node has fallen silent or is back. It never blocks.
func (r *Replicas) Changed() {
	r.mu.Lock()
	close(r.applied)
	r.applied = make(chan struct{})
	r.mu.Unlock()
	cluster.Wake(r.woken)
}

// Follow gives every copy that this node is to have a keeper, and wakes those whose view has changed, until ctx ends.
func (r *Replicas) Follow(ctx context.Context) error {
	var wg sync.WaitGroup
	defer r.close()
	defer wg.Wait()
	for {
		if s := r.o.Cluster.State(); r.announced(&s) {
			for _, x := range s.Replicas {
				if r.plan(&s, x.Resource).Wanted {
					r.keeper(x.Resource)
				}
			}
			for _, k := range r.all() {
				k.once.Do(func() { wg.Go(func() { k.keep(ctx) }) })
				k.wakeIfChanged()
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.woken:
		}
	}
}

// plan returns what a state requires of this node's replica of a resource.
func (r *Replicas) plan(s *state.State, id ids.Resource) core.ReplicaPlan {
	return core.PlanReplica(s, id, core.ReplicaFacts{
		Self: r.o.Cluster.Self(), Silent: r.o.Silent(), Shadow: r.o.Shadow, Leaving: r.leaving.Load(),
	})
}

// announced reports whether the state has this process, and so all that was decided before it.
func (r *Replicas) announced(s *state.State) bool {
	n := s.Node(r.o.Cluster.Self())
	return n != nil && n.Session == r.o.Session
}

// keeper returns that of a resource. One that is no longer wanted stays, idle: the core may still stop what it lent.
func (r *Replicas) keeper(id ids.Resource) *keeper {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keepers[id] == nil {
		r.keepers[id] = &keeper{Replicas: r, id: id, turn: make(chan struct{}, 1), woken: make(chan struct{}, 1)}
	}
	return r.keepers[id]
}

func (r *Replicas) all() (out []*keeper) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range r.keepers {
		out = append(out, k)
	}
	return out
}

func (r *Replicas) close() {
	for _, k := range r.all() {
		k.drop()
	}
}

// Leave stops the copies of a node that has given up its groups for a clean stop.
func (r *Replicas) Leave(ctx context.Context) {
	r.leaving.Store(true)
	var wg sync.WaitGroup
	for _, k := range r.all() {
		wg.Go(func() {
			k.interrupt()
			k.tend(ctx)
		})
	}
	wg.Wait()
}

// Answer has a copy of this node answer a program that it runs.
func (r *Replicas) Answer(ctx context.Context, id ids.Resource, args []string) (string, int, error) {
	return r.answer(ctx, id, "", args)
}

func (r *Replicas) answer(ctx context.Context, id ids.Resource, from ids.Node, args []string) (string, int, error) {
	r.mu.Lock()
	k := r.keepers[id]
	r.mu.Unlock()
	if k != nil {
		if a, ok := k.current().Replica.(resources.Answerer); ok {
			return a.Answer(ctx, from, args)
		}
	}
	return "", 0, fmt.Errorf("%s has no replica of %s to query", r.o.Cluster.Self(), id)
}

func (r *Replicas) answerAsk(ctx context.Context, c cluster.Call) ([]byte, error) {
	m, err := r.receive(ctx, c.Body)
	if err != nil {
		return nil, err
	}
	out, _, err := r.answer(ctx, m.Resource, c.From, m.Args)
	if err != nil {
		return nil, err
	}
	return json.Marshal(message{Index: r.o.Cluster.State().Index, Out: []byte(out)})
}

func (r *Replicas) looks() map[ids.Resource]resources.ReplicaProgress {
	out := map[ids.Resource]resources.ReplicaProgress{}
	for _, k := range r.all() {
		c := k.current().last
		out[k.id] = resources.ReplicaProgress{Progress: c.Progress, Lag: c.Lag}
	}
	return out
}

// lookTimeout is how long a status waits for what other nodes know of their copies.
const lookTimeout = 300 * time.Millisecond

// Looks asks every node that is heard. One that does not answer is left out.
func (r *Replicas) Looks(ctx context.Context) map[ids.Node]map[ids.Resource]resources.ReplicaProgress {
	s, self := r.o.Cluster.State(), r.o.Cluster.Self()
	if len(s.Replicas) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	out := map[ids.Node]map[ids.Resource]resources.ReplicaProgress{self: r.looks()}
	others := cluster.OtherNodes(s, append([]ids.Node{self}, r.o.Silent()...)...)
	for _, a := range cluster.CallAll(ctx, others, r.o.Cluster.CallIdempotent, callLook, nil) {
		var looks map[ids.Resource]resources.ReplicaProgress
		if a.Err == nil && json.Unmarshal(a.Body, &looks) == nil {
			out[a.From] = looks
		}
	}
	return out
}
