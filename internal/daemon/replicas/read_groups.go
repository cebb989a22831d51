package replicas

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/health"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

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
