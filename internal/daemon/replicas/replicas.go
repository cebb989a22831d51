// Package replicas manages this node's replicas of replicated resources, which have an instance on every node
// of their group. It reconciles each replica, reports its status to the Raft log, and presents the owner's
// replica to the core as a resource whose start is a promotion. DESIGN.md describes the design and its
// pitfalls.
package replicas

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
)

// Options holds the parameters of New.
type Options struct {
	Cluster cluster.Cluster
	Log     *slog.Logger
	// Session identifies this process. Until the Raft log contains it, the applied state may be far out of
	// date.
	Session uint64
	// Commit commits a command on behalf of a replica, and returns when this node has applied it.
	Commit func(context.Context, state.Command) error
	// TryCommit, if not nil, is like Commit, but stops trying when the context ends.
	TryCommit func(context.Context, state.Command) error
	// Restart requests a planned restart of a resource on its owner, as an operator would.
	Restart func(ctx context.Context, g ids.Group, r ids.Resource, why string) error
	// Make creates the replica for a configuration, without running anything.
	Make func(state.ResourceConfig, resources.Cluster) (resources.Replica, error)
	// Watch, if not nil, returns the context for one call of Tend, and a function that receives its result.
	Watch func(context.Context, state.ResourceConfig) (context.Context, func(failed bool))
	// Silent returns the nodes from which this node receives no heartbeats.
	Silent func() []ids.Node
	// Tell emits an event for a group.
	Tell func(ids.Group, reason.Reason)
	// Command is the command line that runs this program against this daemon's socket.
	Command []string
	// Shadow is true in shadow mode, in which replicas are only observed.
	Shadow bool
	// Clock reads CLOCK_BOOTTIME, and Serving returns the core's latest statement of this node's leases. If they are nil, the
	// node tells no other node its lag.
	Clock   func() time.Duration
	Serving func() *core.Serving
}

// Replicas manages all replicas on this node.
type Replicas struct {
	opts    Options
	wakeCh  chan struct{}
	leaving atomic.Bool

	mu          sync.Mutex
	reconcilers map[ids.Resource]*reconciler
	applied     chan struct{} // closed and replaced by each call of Changed

	drainMu     sync.Mutex
	withdrawnAt map[ids.Group]time.Duration // when each group's connection drain began
}

// These are the methods of the remote calls between nodes.
const (
	rpcQuery    = "replica-ask"  // calls resources.Answerer on another node
	rpcProgress = "replica-look" // requests the data for CollectProgress
	rpcLag      = "replica-lag"  // requests a lagReport from a primary
)

// New returns a Replicas that has no replicas yet, and registers its remote call handlers in calls.
func New(o Options, calls cluster.CallMux) *Replicas {
	r := &Replicas{opts: o, wakeCh: make(chan struct{}, 1), reconcilers: map[ids.Resource]*reconciler{}, applied: make(chan struct{})}
	r.withdrawnAt = map[ids.Group]time.Duration{}
	if o.Clock == nil {
		began := time.Now()
		r.opts.Clock = func() time.Duration { return time.Since(began) }
	}
	if o.Serving != nil {
		calls.Handle(rpcLag, r.handleLag)
	}
	calls.Handle(rpcQuery, r.handleQuery)
	calls.Handle(rpcProgress, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.localProgress()) })
	return r
}

// NotifyClusterChanged notifies r that a Raft log entry was applied, or that a node has become unreachable or reachable
// again. It never blocks.
func (r *Replicas) NotifyClusterChanged() {
	r.mu.Lock()
	close(r.applied)
	r.applied = make(chan struct{})
	r.mu.Unlock()
	cluster.Wake(r.wakeCh)
}

// RunReconcilers starts a reconciler for every replica that this node should have, and wakes the reconcilers whose view
// has changed, until ctx is done. It then closes the replicas, which leaves their services running.
func (r *Replicas) RunReconcilers(ctx context.Context) error {
	var wg sync.WaitGroup
	defer r.closeAll()
	defer wg.Wait()
	for {
		if s := r.opts.Cluster.State(); r.isAnnounced(&s) {
			for _, x := range s.Replicas {
				if r.plan(&s, x.Resource).Wanted {
					r.ensureReconciler(x.Resource)
				}
			}
			for _, rec := range r.allReconcilers() {
				rec.startOnce.Do(func() { wg.Go(func() { rec.run(ctx) }) })
				rec.wakeIfChanged()
				r.drainTimeLeft(s.GroupOf(rec.id)) // A replica drains while its node's primary does.
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.wakeCh:
		}
	}
}

// plan returns what the state s requires of this node's replica of a resource.
func (r *Replicas) plan(s *state.State, id ids.Resource) core.ReplicaPlan {
	return core.PlanReplica(s, id, core.ReplicaFacts{
		Self: r.opts.Cluster.Self(), Silent: r.opts.Silent(), Shadow: r.opts.Shadow, Leaving: r.leaving.Load(),
	})
}

// isAnnounced reports whether s contains this process's announcement, and therefore every decision that was
// made before the process started.
func (r *Replicas) isAnnounced(s *state.State) bool {
	n := s.Node(r.opts.Cluster.Self())
	return n != nil && n.Session == r.opts.Session
}

// ensureReconciler returns the reconciler of a resource, and creates it if necessary. A reconciler whose replica
// is no longer wanted stays idle and is not deleted, because the core may still stop the resource that Resource
// returned.
func (r *Replicas) ensureReconciler(id ids.Resource) *reconciler {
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

// StopForShutdown stops this node's replicas for a clean shutdown. Call it after the node has released its groups.
func (r *Replicas) StopForShutdown(ctx context.Context) {
	r.leaving.Store(true)
	var wg sync.WaitGroup
	for _, rec := range r.allReconcilers() {
		wg.Go(func() {
			s := r.opts.Cluster.State()
			bounded.Sleep(ctx, rec.stopDelay(s.GroupOf(rec.id)))
			rec.interruptStep()
			rec.reconcile(ctx)
		})
	}
	wg.Wait()
}

// AnswerLocalQuery passes a query from a local program to this node's replica of a resource. It returns the output and
// the exit code for that program.
func (r *Replicas) AnswerLocalQuery(ctx context.Context, id ids.Resource, args []string) (string, int, error) {
	return r.queryReplica(ctx, id, "", args)
}

// queryReplica passes a query to the local replica. from is the requesting node, or is empty for a local
// program.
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

// handleQuery serves rpcQuery.
func (r *Replicas) handleQuery(ctx context.Context, c cluster.Call) ([]byte, error) {
	m, err := r.decodeQueryAndAwaitIndex(ctx, c.Body)
	if err != nil {
		return nil, err
	}
	from := c.From
	if m.Operator {
		from = ""
	}
	out, _, err := r.queryReplica(ctx, m.Resource, from, m.Args)
	if err != nil {
		return nil, err
	}
	return json.Marshal(queryMessage{Index: r.opts.Cluster.State().Index, Out: []byte(out)})
}

// Conditions returns the conditions that this node's replicas reported at their latest check.
func (r *Replicas) Conditions() (out []reason.Reason) {
	all := r.allReconcilers()
	slices.SortFunc(all, func(a, b *reconciler) int { return cmp.Compare(a.id, b.id) })
	for _, rec := range all {
		out = append(out, rec.snapshot().lastStatus.Conditions...)
	}
	return out
}

// localProgress returns the last known progress of each replica on this node.
func (r *Replicas) localProgress() map[ids.Resource]resources.ReplicaProgress {
	out := map[ids.Resource]resources.ReplicaProgress{}
	for _, rec := range r.allReconcilers() {
		c := rec.snapshot().lastStatus
		out[rec.id] = resources.ReplicaProgress{Progress: c.Progress, Lag: c.Lag, Unapplied: c.Unapplied}
	}
	return out
}

// progressTimeout is how long a status request waits for other nodes to report the progress of their replicas.
const progressTimeout = 300 * time.Millisecond

// CollectProgress returns the progress of the replicas on this node and on every node that is sending
// heartbeats. It omits nodes that do not respond in time.
func (r *Replicas) CollectProgress(ctx context.Context) map[ids.Node]map[ids.Resource]resources.ReplicaProgress {
	s, self := r.opts.Cluster.State(), r.opts.Cluster.Self()
	if len(s.Replicas) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	out := map[ids.Node]map[ids.Resource]resources.ReplicaProgress{self: r.localProgress()}
	others := cluster.AnnouncedNodesExcept(s, append([]ids.Node{self}, r.opts.Silent()...)...)
	for _, a := range cluster.CallAll(ctx, others, r.opts.Cluster.CallIdempotent, rpcProgress, nil) {
		var progress map[ids.Resource]resources.ReplicaProgress
		if a.Err == nil && json.Unmarshal(a.Body, &progress) == nil {
			out[a.From] = progress
		}
	}
	return out
}
