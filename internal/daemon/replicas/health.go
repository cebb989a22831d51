package replicas

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/health"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
)

const (
	// lagPollInterval is the time between two requests for a replica's lag, and lagPollTimeout limits each of them.
	lagPollInterval = 500 * time.Millisecond
	lagPollTimeout  = time.Second
	// minCheckLifetime is the shortest time for which the result of a replica's check remains valid.
	minCheckLifetime = 3 * time.Second
	// maxLagAge is how long a primary repeats its latest measurement if it cannot take another. A health check that hangs
	// keeps the reconciler from the replica, and the healthy standbys must not drop out each time.
	maxLagAge = 30 * time.Second
)

// checkLifetime returns how long the result of a check describes the replica. It allows for two checks that are late.
func checkLifetime(c state.ResourceConfig) time.Duration { return max(3*c.Monitor, minCheckLifetime) }

// lagReport is the response to rpcLag, in which a primary describes the replica of the requesting node.
type lagReport struct {
	Bytes       int64 `json:"bytes"`
	Synchronous bool  `json:"synchronous,omitempty"`
	// ValidFor is how long the report may be used. The requester counts it from when it sent the request, so that a delayed
	// response does not last longer.
	ValidFor time.Duration `json:"valid_for"`
}

// lagMeasurement is what a primary knew about the other replicas at a check that began at the time at.
type lagMeasurement struct {
	at          time.Duration
	epoch       ids.Epoch
	bytes       map[ids.Node]int64
	synchronous bool
}

// recordCheck stores the result of a check. It keeps the previous measurement if the check could not take one.
func (m *localReplica) recordCheck(status resources.ReplicaStatus, epoch ids.Epoch, began, until time.Duration) {
	m.lastStatus, m.checkedUntil = status, until
	if status.Primary && (status.Lag != nil || status.Is == state.CopyReady) {
		m.measured = lagMeasurement{began, epoch, status.Lag, status.Synchronous}
	}
}

// Health describes this node's replica of a resource for the health endpoint. It never waits for the replica.
func (r *Replicas) Health(id ids.Resource) health.Replica {
	r.mu.Lock()
	rec := r.reconcilers[id]
	r.mu.Unlock()
	if rec == nil {
		return health.Replica{}
	}
	m, s := rec.snapshot(), r.opts.Cluster.State()
	return health.Replica{
		Ready:         m.isServing(),
		Primary:       m.lastStatus.Primary,
		CheckedUntil:  m.checkedUntil,
		Down:          m.isDown(),
		Withdrawn:     r.isWithdrawn(&s, s.GroupOf(id)),
		Lag:           m.lag.Bytes + m.lastStatus.Unapplied,
		Synchronous:   m.lag.Synchronous,
		ReportedUntil: m.lagUntil,
	}
}

// isServing reports whether the latest check found the replica fit for clients, and nothing has been done to it since.
func (m localReplica) isServing() bool {
	return m.checkedUntil != 0 && m.lastStatus.Is == state.CopyReady && !m.lastStatus.RefusesClients
}

// isDown reports whether the latest check found the replica unable to answer clients. A busy replica may only be reconnecting.
func (m localReplica) isDown() bool {
	is := m.lastStatus.Is
	return m.lastStatus.RefusesClients || is == state.CopyFailed || is == state.CopyLost || is == state.CopyStopped
}

func (r *Replicas) isWithdrawn(s *state.State, group ids.Group) bool {
	return r.leaving.Load() || core.WithdrawsReplicas(s, r.opts.Cluster.Self(), group)
}

// drainTimeLeft returns how long the group's replicas on this node must keep running before a planned stop. The connection
// drain begins at the first call that finds them withdrawn. It is shared by the whole group, so that its clones still stop
// in order.
func (r *Replicas) drainTimeLeft(group ids.Group) time.Duration {
	r.drainMu.Lock()
	defer r.drainMu.Unlock()
	s := r.opts.Cluster.State() // Read under the lock, so that an older state cannot restart the drain.
	conf := s.Config.Group(group)
	if conf == nil || conf.ConnectionDrain == 0 || !r.isWithdrawn(&s, group) {
		delete(r.withdrawnAt, group)
		return 0
	}
	if _, ok := r.withdrawnAt[group]; !ok {
		r.withdrawnAt[group] = r.opts.Clock()
	}
	return max(0, r.withdrawnAt[group]+conf.ConnectionDrain-r.opts.Clock())
}

// stopDelay returns how long a planned stop of the replica must still wait for connections to drain.
func (rec *reconciler) stopDelay(group ids.Group) time.Duration {
	if !rec.snapshot().isServing() {
		return 0
	}
	return rec.drainTimeLeft(group)
}

// handleLag serves rpcLag. A node answers only while it holds the lease for the group, and the report ends with that
// lease. Otherwise a deposed primary could assure a replica that is cut off together with it that it lacks nothing.
func (r *Replicas) handleLag(_ context.Context, c cluster.Call) ([]byte, error) {
	id, s := ids.Resource(c.Body), r.opts.Cluster.State()
	r.mu.Lock()
	rec := r.reconcilers[id]
	r.mu.Unlock()
	if g := s.Group(s.GroupOf(id)); rec != nil && g != nil {
		m := rec.snapshot()
		until := min(m.measured.at+max(maxLagAge, checkLifetime(m.conf)), r.opts.Serving().Group(g.Name).Until)
		bytes, known := m.measured.bytes[c.From]
		// Nothing is written while the primary restarts, unless an operator has promoted another replica by hand.
		applies := m.measured.epoch == g.Epoch && (m.lastStatus.Primary || !s.IsUnmanaged(g))
		if left := until - r.opts.Clock(); known && left > 0 && applies {
			x := s.Replica(id)
			return json.Marshal(lagReport{bytes, m.measured.synchronous && x != nil && slices.Contains(x.Complete, c.From), left})
		}
	}
	return nil, fmt.Errorf("%s does not know the lag of %s", r.opts.Cluster.Self(), c.From)
}

// RunLagPolls keeps asking the primaries how far this node's replicas lag, until ctx is done. Unless the node has a
// health endpoint, it asks only while it has read groups.
func (r *Replicas) RunLagPolls(ctx context.Context, hasEndpoint bool) error {
	began := r.opts.Clock()
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		if !hasEndpoint && r.awaitState(ctx, r.hasReadGroups) != nil {
			return lagPollInterval
		}
		var wg sync.WaitGroup
		for _, rec := range r.allReconcilers() {
			wg.Go(func() { rec.pollLag(ctx) })
		}
		wg.Wait()
		if r.opts.Clock()-began < minCheckLifetime { // After a reload, checks are waiting for the first report.
			return lagPollInterval / 10
		}
		return lagPollInterval
	})
}

// pollLag requests a lagReport. After a failure, the previous report remains until it expires, which bridges a switchover.
func (rec *reconciler) pollLag(ctx context.Context) {
	s, conf := rec.opts.Cluster.State(), rec.snapshot().conf
	g := s.Group(s.GroupOf(rec.id))
	if conf.Copies != state.Promoted || g == nil || g.Epoch == 0 || g.Owner.Node == rec.opts.Cluster.Self() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lagPollTimeout)
	defer cancel()
	askedAt := rec.opts.Clock()
	body, err := rec.opts.Cluster.CallIdempotent(ctx, g.Owner.Node, rpcLag, []byte(rec.id))
	var report lagReport
	if err == nil && json.Unmarshal(body, &report) == nil {
		rec.update(func(m *localReplica) { m.lag, m.lagUntil = report, askedAt+min(report.ValidFor, checkLifetime(conf)) })
	}
}

// readReportInterval is the time between two evaluations of the read groups.
const readReportInterval = lagPollInterval / 2

// mayRunReadGroup reports whether gc is a read group that lists this node.
func (r *Replicas) mayRunReadGroup(gc state.GroupConfig) bool {
	return gc.ReplicaOf != nil && slices.Contains(gc.Nodes, r.opts.Cluster.Self())
}

func (r *Replicas) hasReadGroups(s *state.State) bool {
	return r.isAnnounced(s) && slices.ContainsFunc(s.Config.Groups, r.mayRunReadGroup)
}

// RunReadReports keeps the Raft log informed of whether this node's replicas qualify for the read groups, until ctx is done.
// It is separate from the reconcilers, because it must also report a replica whose check hangs.
func (r *Replicas) RunReadReports(ctx context.Context) error {
	var trackers map[ids.Group]health.ReadTracker
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		if trackers = r.reportReads(ctx, trackers); len(trackers) == 0 {
			_ = r.awaitState(ctx, r.hasReadGroups) // It fails only when the loop ends.
		}
		return readReportInterval
	})
}

// reportReads evaluates each read group once, commits the verdicts that have changed, and returns the updated trackers.
func (r *Replicas) reportReads(ctx context.Context, previous map[ids.Group]health.ReadTracker) map[ids.Group]health.ReadTracker {
	s, self := r.opts.Cluster.State(), r.opts.Cluster.Self()
	if !r.hasReadGroups(&s) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	trackers := map[ids.Group]health.ReadTracker{}
	for _, gc := range s.Config.Groups {
		if !r.mayRunReadGroup(gc) {
			continue
		}
		t := previous[gc.Name]
		is := t.Next(health.ReadFacts{Now: r.opts.Clock(), Self: self, State: &s, Replica: r.Health}, &gc)
		if trackers[gc.Name] = t; is != s.ReadState(s.Group(gc.Name), self) {
			wg.Go(func() { _ = r.opts.Commit(ctx, state.NewReadReport(&gc, s.Node(self).Up, is)) }) // A later evaluation tries again.
		}
	}
	return trackers
}
