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
	opts    Options
	wakeCh  chan struct{}
	leaving atomic.Bool

	mu          sync.Mutex
	reconcilers map[ids.Resource]*reconciler
	applied     chan struct{} // closed by the next entry
}

// The calls between nodes.
const (
	rpcReport   = "replica-say"  // an entry for the leader, until log format 9 is in force
	rpcQuery    = "replica-ask"  // resources.Answerer
	rpcProgress = "replica-look" // Looks
)

// New makes an empty set, and enters its calls.
func New(o Options, calls cluster.CallMux) *Replicas {
	r := &Replicas{opts: o, wakeCh: make(chan struct{}, 1), reconcilers: map[ids.Resource]*reconciler{}, applied: make(chan struct{})}
	calls.Handle(rpcReport, r.handleReport)
	calls.Handle(rpcQuery, r.handleQuery)
	calls.Handle(rpcProgress, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.localProgress()) })
	return r
}

// Changed says that an entry was applied, or that a node has fallen silent or is back. It never blocks.
func (r *Replicas) Changed() {
	r.mu.Lock()
	close(r.applied)
	r.applied = make(chan struct{})
	r.mu.Unlock()
	cluster.Wake(r.wakeCh)
}

// Follow gives every copy that this node is to have a keeper, and wakes those whose view has changed, until ctx ends.
func (r *Replicas) Follow(ctx context.Context) error {
	var wg sync.WaitGroup
	defer r.closeAll()
	defer wg.Wait()
	for {
		if s := r.opts.Cluster.State(); r.isAnnounced(&s) {
			for _, x := range s.Replicas {
				if r.plan(&s, x.Resource).Wanted {
					r.reconcilerFor(x.Resource)
				}
			}
			for _, rec := range r.allReconcilers() {
				rec.startOnce.Do(func() { wg.Go(func() { rec.run(ctx) }) })
				rec.wakeIfChanged()
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.wakeCh:
		}
	}
}

// plan returns what a state requires of this node's replica of a resource.
func (r *Replicas) plan(s *state.State, id ids.Resource) core.ReplicaPlan {
	return core.PlanReplica(s, id, core.ReplicaFacts{
		Self: r.opts.Cluster.Self(), Silent: r.opts.Silent(), Shadow: r.opts.Shadow, Leaving: r.leaving.Load(),
	})
}

// isAnnounced reports whether the state has this process, and so all that was decided before it.
func (r *Replicas) isAnnounced(s *state.State) bool {
	n := s.Node(r.opts.Cluster.Self())
	return n != nil && n.Session == r.opts.Session
}

// reconcilerFor returns that of a resource. One that is no longer wanted stays, idle: the core may still stop what it lent.
func (r *Replicas) reconcilerFor(id ids.Resource) *reconciler {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reconcilers[id] == nil {
		r.reconcilers[id] = &reconciler{Replicas: r, id: id, callLock: make(chan struct{}, 1), wakeCh: make(chan struct{}, 1)}
	}
	return r.reconcilers[id]
}

func (r *Replicas) allReconcilers() (out []*reconciler) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range r.reconcilers {
		out = append(out, rec)
	}
	return out
}

func (r *Replicas) closeAll() {
	for _, rec := range r.allReconcilers() {
		rec.closeReplica()
	}
}

// Leave stops the copies of a node that has given up its groups for a clean stop.
func (r *Replicas) Leave(ctx context.Context) {
	r.leaving.Store(true)
	var wg sync.WaitGroup
	for _, rec := range r.allReconcilers() {
		wg.Go(func() {
			rec.interruptStep()
			rec.reconcile(ctx)
		})
	}
	wg.Wait()
}

// Answer has a copy of this node answer a program that it runs.
func (r *Replicas) Answer(ctx context.Context, id ids.Resource, args []string) (string, int, error) {
	return r.queryReplica(ctx, id, "", args)
}

func (r *Replicas) queryReplica(ctx context.Context, id ids.Resource, from ids.Node, args []string) (string, int, error) {
	r.mu.Lock()
	rec := r.reconcilers[id]
	r.mu.Unlock()
	if rec != nil {
		if a, ok := rec.snapshot().Replica.(resources.Answerer); ok {
			return a.Answer(ctx, from, args)
		}
	}
	return "", 0, fmt.Errorf("%s has no replica of %s to query", r.opts.Cluster.Self(), id)
}

func (r *Replicas) handleQuery(ctx context.Context, c cluster.Call) ([]byte, error) {
	m, err := r.receiveMessage(ctx, c.Body)
	if err != nil {
		return nil, err
	}
	out, _, err := r.queryReplica(ctx, m.Resource, c.From, m.Args)
	if err != nil {
		return nil, err
	}
	return json.Marshal(queryMessage{Index: r.opts.Cluster.State().Index, Out: []byte(out)})
}

func (r *Replicas) localProgress() map[ids.Resource]resources.ReplicaProgress {
	out := map[ids.Resource]resources.ReplicaProgress{}
	for _, rec := range r.allReconcilers() {
		c := rec.snapshot().lastStatus
		out[rec.id] = resources.ReplicaProgress{Progress: c.Progress, Lag: c.Lag}
	}
	return out
}

// progressTimeout is how long a status waits for what other nodes know of their copies.
const progressTimeout = 300 * time.Millisecond

// CollectProgress asks every node that is heard. One that does not answer is left out.
func (r *Replicas) CollectProgress(ctx context.Context) map[ids.Node]map[ids.Resource]resources.ReplicaProgress {
	s, self := r.opts.Cluster.State(), r.opts.Cluster.Self()
	if len(s.Replicas) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	out := map[ids.Node]map[ids.Resource]resources.ReplicaProgress{self: r.localProgress()}
	others := cluster.OtherNodes(s, append([]ids.Node{self}, r.opts.Silent()...)...)
	for _, a := range cluster.CallAll(ctx, others, r.opts.Cluster.CallIdempotent, rpcProgress, nil) {
		var progress map[ids.Resource]resources.ReplicaProgress
		if a.Err == nil && json.Unmarshal(a.Body, &progress) == nil {
			out[a.From] = progress
		}
	}
	return out
}
