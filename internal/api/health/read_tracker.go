package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// readFall is how long a replica that still answers queries must fail the rule before it is disqualified.
	readFall = 3 * time.Second
	// A disqualified replica qualifies again after readRise within half of the lag limit, or after readSlowRise within the limit.
	readRise     = 5 * time.Second
	readSlowRise = time.Minute
	// readSettle is how long measurements are distrusted after the daemon or a primary has started. Until a standby has
	// connected, a primary knows only the position of its replication slot, which may be a whole checkpoint old.
	readSettle = 10 * time.Second
)

// ReadFacts is everything that a node's report for a read group depends on.
type ReadFacts struct {
	Now     time.Duration
	Self    ids.Node
	State   *state.State
	Replica func(ids.Resource) Replica
}

// ReadTracker damps the results of judgeReplica for one read group, as a load balancer does with its rise and fall counts. It
// is pure, and its zero value is ready for use. The current verdict is in the Raft log, so it survives a reload.
type ReadTracker struct {
	failing, passing, passingWell streak
	tracking, primaryRunning      streak
	epoch                         ids.Epoch
	// mayFlap is true if the replica has qualified or lagged since it was last undecided. Otherwise it qualifies at once.
	mayFlap bool
}

// streak measures for how long a condition has held without interruption.
type streak struct {
	holds bool
	since time.Duration
}

// observe records whether the condition holds, and returns for how long it has, or -1 if it does not.
func (s *streak) observe(now time.Duration, holds bool) time.Duration {
	if holds != s.holds {
		*s = streak{holds, now}
	}
	if !holds {
		return -1
	}
	return now - s.since
}

// Next returns what the Raft log should say about this node for read group gc. Call it after every measurement. It ignores
// Replica.Withdrawn, because the planner knows about standby, drains and shutdowns from the log.
func (t *ReadTracker) Next(f ReadFacts, gc *state.GroupConfig) state.ReadState {
	s, of := f.State, gc.ReplicaOf
	source, conf := s.Group(of.Group), s.Config.Group(of.Group)
	if source.Owner.Node == f.Self || source.Stopped {
		*t = ReadTracker{}
		return state.ReadUndecided
	}
	is := judgeReplica(f.Now, conf, f.Replica, cmp.Or(of.MaxLag, noLagLimit))
	nearLimit := judgeReplica(f.Now, conf, f.Replica, cmp.Or(of.MaxLag/2, noLagLimit)) == state.ReadLagging
	// No primary reports during a failover, but the in-sync set shows that the replica is not being left behind. The health
	// endpoint cannot argue so, because its node may be cut off from the log. Such a node loses a read group with its lease.
	_, lacks := s.OutOfSyncResource(conf, f.Self)
	passes := is == state.ReadFit || is == state.ReadUnmeasured && lacks == nil

	if source.Epoch != t.epoch {
		t.epoch, t.primaryRunning = source.Epoch, streak{}
	}
	primaryAge := t.primaryRunning.observe(f.Now, s.IsRunning(source))
	settling := t.tracking.observe(f.Now, true) < readSettle || is != state.ReadUnready && primaryAge >= 0 && primaryAge < readSettle
	failedFor, passedFor := t.failing.observe(f.Now, !passes), t.passing.observe(f.Now, passes)
	passedWellFor := t.passingWell.observe(f.Now, passes && !nearLimit)

	was := s.ReadState(s.Group(gc.Name), f.Self)
	t.mayFlap = was == state.ReadFit || was == state.ReadLagging || t.mayFlap && was != state.ReadUndecided
	switch {
	case is == state.ReadFit && !t.mayFlap, passedWellFor >= readRise, passedFor >= readSlowRise:
		return state.ReadFit
	case was == state.ReadFit && slices.ContainsFunc(conf.Resources, func(r state.ResourceConfig) bool { return isPromotable(r) && f.Replica(r.ID).Down }):
		return state.ReadUnready
	case failedFor < readFall, was == state.ReadFit && settling:
		return was
	}
	t.failing = streak{true, f.Now} // A cause that keeps changing must not fill the log.
	return is
}
