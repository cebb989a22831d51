package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// clients records the acknowledgements that the clients of the database have received. The checks in this file
// compare them with the disks, and never rely on the in-sync set.
type clients struct {
	written int
	// mustSurvive lists the acknowledged writes that must survive, oldest first.
	mustSurvive []acknowledgement
	// lastAcknowledgedAt is the time of the newest acknowledgement.
	lastAcknowledgedAt time.Duration
	// switchover is the epoch of a primary that demotedBy has demoted gracefully. drained is set if the release
	// of that epoch was committed while the primary's disk was intact. Even asynchronous replication may then
	// lose no write until the next promotion.
	switchover ids.Epoch
	demotedBy  *process
	drained    bool
	wasDeposed bool // before that release, so that the log may have refused its stop position
	// writtenAtLapse holds the value of written at the moment at which each epoch lapsed.
	writtenAtLapse map[ids.Epoch]int
	peakStandbys   int // see notePeakStandbys
}

type acknowledgement struct {
	write
	at time.Duration
}

func (w *World) recordAcknowledgement(x write) {
	w.stats.Acknowledged++
	w.checkFormerPrimaryAcknowledgement(x)
	w.clients.mustSurvive, w.clients.lastAcknowledgedAt = append(w.clients.mustSurvive, acknowledgement{x, w.now}), w.now
}

// checkCopies checks that a write that is being acknowledged is on the disks of enough standbys.
func (p *primary) checkCopies(x write) {
	copies := 0
	for _, m := range p.m.w.machines {
		if m != p.m && m.db.data.contains(x) {
			copies++
		}
	}
	if copies < p.promised {
		p.m.w.violationf("UNPROTECTED WRITE: %s acknowledges a write that %d standbys have, and min_standbys is %d", p.m.name, copies, p.promised)
	}
}

// missingWrites returns the acknowledged writes that a machine's disk lacks.
func (w *World) missingWrites(m *machine) []acknowledgement {
	return slices.DeleteFunc(slices.Clone(w.clients.mustSurvive), func(a acknowledgement) bool { return m.db.data.contains(a.write) })
}

// forgiveMissingWrites stops requiring the acknowledged writes that m lacks to survive.
func (w *World) forgiveMissingWrites(m *machine) {
	w.clients.mustSurvive = slices.DeleteFunc(w.clients.mustSurvive, func(a acknowledgement) bool { return !m.db.data.contains(a.write) })
}

// checkDatabasePromotion checks a promotion at the moment at which it takes effect. There must be no other primary, and
// no acknowledged write may be missing, except after a failover with asynchronous replication.
func (w *World) checkDatabasePromotion(p *process) {
	m := p.m
	w.stats.Promotions++
	for _, o := range w.machines {
		switch other := o.db.primary; {
		case o == m || other == nil || w.hasLapsed(other.epoch):
		case !other.byHand:
			w.violationf("TWO PRIMARIES: %s is promoted while %s is the primary", m.name, o.name)
		case m.db.primary == nil && reportsPrimary(&p.raft.st, o):
			w.violationf("TWO PRIMARIES: %s is promoted although %s has reported that it is a primary", m.name, o.name)
		}
	}
	switch lost := w.missingWrites(m); {
	case len(lost) == 0:
	case !w.opt.Async:
		w.violationf("LOST WRITES: %s is promoted without %d acknowledged writes", m.name, len(lost))
	case w.clients.drained:
		w.violationf("LOST WRITES: a switchover to %s loses %d acknowledged writes", m.name, len(lost))
	}
	w.forgiveMissingWrites(m)
	w.clients.switchover, w.clients.drained = 0, false
}

// reportsPrimary reports whether a state shows a machine's current primary, rather than none or an earlier one.
func reportsPrimary(s *state.State, m *machine) bool {
	c, at := s.LatestReplicaReport(dataResource, m.name), m.db.primary.reportedAt
	return c != nil && c.Boot == m.boot && c.Primary && at != 0 && at <= s.Index
}

// checkReplicaEntry checks a committed entry that was not refused, and updates the records on which the other
// database checks depend.
func (w *World) checkReplicaEntry(old state.State, index uint64, cmd state.Command) {
	if x := old.Replica(dataResource); x != nil {
		for _, n := range x.Complete {
			w.machine(n).db.lastInSyncAt = w.now
		}
	}
	w.notePeakStandbys(&old)
	switch cmd := cmd.(type) {
	case state.Released:
		if cmd.Epoch == w.clients.switchover && !old.IsMarkedForFencing(cmd.Inc.Node, cmd.Inc.Boot) &&
			old.Node(cmd.Inc.Node).Session == w.clients.demotedBy.session && w.clients.demotedBy.m.db.damage == "" {
			w.stats.Switchovers++
			w.clients.drained = true
			w.clients.wasDeposed = old.Group(cmd.Group).LapseAt != 0
		}
	case state.ReplicaReport:
		if p := w.machine(cmd.Copy.Node).db.primary; p != nil && cmd.Copy.Primary && p.reportedAt == 0 {
			p.reportedAt = index
		}
	case state.ReplicaAccept:
		w.stats.Accepted++
		w.clients.peakStandbys = min(w.clients.peakStandbys, old.Config.Group(cmd.Group).Resource(dataResource).MinStandbys)
		w.checkLossWithinStated(old, index, w.machine(cmd.Node))
		w.forgiveMissingWrites(w.machine(cmd.Node))
	}
}

// checkLossWithinStated checks that an accept-loss discards no write that is older than the loss that picket
// described to the operator.
func (w *World) checkLossWithinStated(old state.State, index uint64, m *machine) {
	named, lost := old.Replica(dataResource).OutOfSyncRecord(m.name), w.missingWrites(m)
	_, cost := old.DataLoss(dataResource, m.name)
	if !strings.Contains(cost, "written since") || len(lost) == 0 || w.opt.Async {
		return // The description names no point in time, or that point does not cover the permitted lag.
	}
	if c := old.LatestReplicaReport(dataResource, m.name); m.db.damage != "" && (c == nil || c.Is != state.CopyLost) {
		return // The node has not reported the damage yet, so nobody could have known.
	}
	if left := w.ledger.committedAt[named.Since-1]; lost[0].at < left {
		w.violationf("[%d] LOSS MISNAMED: %s was said to lack %s, and lacks a write that was acknowledged %v earlier",
			index, m.name, cost, left-lost[0].at)
	}
}

// checkAcceptLossAdvice checks the node that status recommends for accept-loss. If the replica on another node
// lacks fewer acknowledged writes, status must at least name that node, and must recommend it if the log shows
// that it is better.
func (w *World) checkAcceptLossAdvice(p *process, why reason.Reason, advised *machine) {
	s := &p.raft.st
	reported := func(m *machine) bool {
		c := s.LatestReplicaReport(dataResource, m.name)
		return m.proc != nil && c != nil && c.Boot == m.boot && c.After == s.Group(dataGroup).LastEpoch &&
			(c.Is == state.CopyLost) == (m.db.damage != "") && c.Is != state.CopyFailed && c.Is != state.CopyStopped
	}
	if s.Index != w.ledger.head.Index || advised.db.damage != "" && !reported(advised) {
		return // Status does not have the information to give better advice.
	}
	for _, o := range w.machines {
		if o.role != state.Member || o.db.damage != "" || !reported(o) || slices.Contains(s.Replica(dataResource).Complete, o.name) ||
			len(w.missingWrites(o)) >= len(w.missingWrites(advised)) {
			continue
		}
		online := slices.ContainsFunc(p.core.View().Plan.Nodes, func(n plan.NodeView) bool { return n.Name == o.name && n.Is(state.NodeOnline) })
		if !strings.Contains(why.Text(), string(o.name)) || online && o.db.lastInSyncAt > advised.db.lastInSyncAt {
			w.violationf("BAD ADVICE: status recommends the data of %s, which lacks %d acknowledged writes, and %s lacks only %d",
				advised.name, len(w.missingWrites(advised)), o.name, len(w.missingWrites(o)))
		}
	}
}

// isDatabaseServed reports whether a write was acknowledged within the last two seconds.
func (w *World) isDatabaseServed() bool {
	return w.clients.lastAcknowledgedAt != 0 && w.now-w.clients.lastAcknowledgedAt < 2*time.Second
}

// databaseProblem returns an empty string if the database is served and all of its replicas are in sync.
// Otherwise it describes the problem.
func (w *World) databaseProblem() string {
	if !w.opt.Replicas {
		return ""
	}
	if !w.isDatabaseServed() {
		return "no write is acknowledged"
	}
	for _, m := range w.machines {
		if m.role == state.Member && !slices.Contains(w.ledger.head.Replica(dataResource).Complete, m.name) {
			return string(m.name) + " is not in the in-sync set"
		}
	}
	return ""
}
