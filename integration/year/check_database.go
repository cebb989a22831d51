package main

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/integration/harness/pgtest"
)

// This file has the checkers for the PostgreSQL group. They report nothing in a week without that group.

const (
	// standbyWait is how long commits wait for a standby that is unreachable or stalls (docs/how-to/postgresql.md).
	standbyWait = 3 * time.Second
	// databaseRecoveryBound is how long the database may reject writes while it could be served. It allows for a failover like that
	// of any other group, one wait for a standby, and one query that the writer has sent to the old primary.
	databaseRecoveryBound = recoveryBound + standbyWait + pgtest.Timeout
)

// databaseFacts is what was observed of the PostgreSQL group. Times are values of check.Now.
type databaseFacts struct {
	// acks holds the acknowledged rows of this week and of earlier weeks, oldest first.
	acks []logEntry
	// samples is the in-sync set during the week, oldest first.
	samples  []syncSample
	accepted []acceptedLoss
	// replicas is the content of each member's server at the end of the week. It was read after readAt.
	replicas []replicaContent
	readAt   int64
}

// A syncSample is the in-sync set that the leader reported at some moment between from and to.
type syncSample struct {
	from, to int64
	inSync   []string
}

// An acceptedLoss is an accept-loss command that was run, with the time at which it returned.
type acceptedLoss struct {
	at int64
	lossOffer
}

// A replicaContent is the role and the rows of one server, or the error that prevented reading them.
type replicaContent struct {
	node    string
	primary bool
	rows    map[int64]bool
	err     error
}

// countMissing returns the number of rows of primary that r lacks.
func (r *replicaContent) countMissing(primary *replicaContent) (count int) {
	for n := range primary.rows {
		if !r.rows[n] {
			count++
		}
	}
	return count
}

// primary returns the first replica that is not in recovery, or nil.
func (d *databaseFacts) primary() *replicaContent {
	if i := slices.IndexFunc(d.replicas, func(r replicaContent) bool { return r.primary }); i >= 0 {
		return &d.replicas[i]
	}
	return nil
}

// partitionAcksByLoss separates the acknowledged rows that the primary is known to lack from all others.
func (d *databaseFacts) partitionAcksByLoss() (missing, others []logEntry) {
	primary := d.primary()
	for _, a := range d.acks {
		if primary != nil && a.T < d.readAt && !primary.rows[a.Row] {
			missing = append(missing, a)
		} else {
			others = append(others, a)
		}
	}
	return missing, others
}

// checkAcknowledgedRows checks that the primary has every acknowledged row, except those that an accepted loss covers.
func (f *weekFacts) checkAcknowledgedRows(report reportFunc) {
	if f.db == nil {
		return
	}
	missing, _ := f.db.partitionAcksByLoss()
	if missing = slices.DeleteFunc(missing, f.isLossAccepted); len(missing) > 0 {
		first := missing[0]
		report(max(f.sinceStart(first.T), 0), "%s lacks %d acknowledged rows; the first is %d, which %s acknowledged at %s",
			f.db.primary().node, len(missing), first.Row, first.Node, f.sinceStart(first.T).Round(time.Millisecond))
	}
}

// isLossAccepted reports whether a row was acknowledged between the time that the cost of an accept-loss command named and
// that command. A cost that names no time covers no row.
func (f *weekFacts) isLossAccepted(ack logEntry) bool {
	return slices.ContainsFunc(f.db.accepted, func(loss acceptedLoss) bool {
		named, ok := parseLossTime(loss.cost)
		if !ok {
			return false
		}
		covered := span{named.Sub(f.wallStart), f.sinceStart(loss.at)}
		// The named time comes from a node's clock. If that may have been wrong, the replica can have left the in-sync set at
		// any time since the clock was changed, but not before the week began.
		for _, flt := range f.faults {
			if flt.impact&nodeClockWrong != 0 && flt.from < covered.to {
				covered.from = max(min(covered.from, flt.from), 0)
			}
		}
		return covered.overlaps(f.sinceStart(ack.T), f.sinceStart(ack.T))
	})
}

// checkSinglePrimary checks that no two servers acknowledge writes at the same time. Two primaries overlap if each of them
// acknowledged a write that was sent after the other's first acknowledgement. Nothing excuses that.
func (f *weekFacts) checkSinglePrimary(report reportFunc) {
	if f.db == nil {
		return
	}
	type tenure struct {
		id, node           string
		firstAck, lastSent int64
	}
	var tenures []tenure
	for _, a := range f.db.acks {
		if a.T < f.start {
			continue
		}
		i := slices.IndexFunc(tenures, func(t tenure) bool { return t.id == a.Life })
		if i < 0 {
			i, tenures = len(tenures), append(tenures, tenure{id: a.Life, node: a.Node, firstAck: a.T})
		}
		tenures[i].lastSent = max(tenures[i].lastSent, a.Sent)
	}
	for i, older := range tenures {
		for _, newer := range tenures[i+1:] {
			if older.node != newer.node && older.lastSent > newer.firstAck && newer.lastSent > older.firstAck {
				report(f.sinceStart(newer.firstAck), "%s acknowledged a write, and %s still acknowledged one that was sent at %s",
					newer.node, older.node, f.sinceStart(older.lastSent).Round(time.Millisecond))
			}
		}
	}
}

// isInSync reports whether the samples before and after t both list a node as in sync. All nodes are in sync
// when a week begins.
func (f *weekFacts) isInSync(node string, t time.Duration) bool {
	listed := true
	for _, s := range f.db.samples {
		switch has := slices.Contains(s.inSync, node); {
		case f.sinceStart(s.to) <= t:
			listed = has
		case f.sinceStart(s.from) >= t:
			return listed && has
		default:
			listed = listed && has
		}
	}
	return listed
}

// databaseWaits is like serviceWaits for the PostgreSQL group. A fault that can interrupt replication also
// restarts the wait.
func (f *weekFacts) databaseWaits(yield func(span) bool) {
	if f.db != nil {
		f.groupWaits(pgGroupName, nodePrivateDown|nodePartitioned|groupCommitsStalled, yield)
	}
}

// checkDatabaseAvailability checks that writes are acknowledged within databaseRecoveryBound while a node that has quorum has an in-sync
// replica.
func (f *weekFacts) checkDatabaseAvailability(report reportFunc) {
	for s := range f.databaseWaits {
		if s.to-s.from > databaseRecoveryBound+f.slowScriptAllowance(s) {
			report(s.to, "%s acknowledged no write for %s, although a node with quorum had an in-sync replica", pgGroupName, s.to-s.from)
		}
	}
}

// longestDatabaseWait is like longestWait for the PostgreSQL group.
func (f *weekFacts) longestDatabaseWait() (longest time.Duration) {
	for s := range f.databaseWaits {
		if f.slowScriptAllowance(s) == 0 {
			longest = max(longest, s.to-s.from)
		}
	}
	return longest
}

// checkFinalReplicas checks that at the end of the week every member is in the in-sync set, one is the primary, and the others
// are standbys that have all of its rows.
func (f *weekFacts) checkFinalReplicas(report reportFunc) {
	if f.db == nil {
		return
	}
	primary := f.db.primary()
	for _, r := range f.db.replicas {
		switch {
		case !f.isInSync(r.node, f.sinceStart(f.db.readAt)):
			report(f.end, "the replica on %s is not in the in-sync set", r.node)
		case r.err != nil:
			report(f.end, "the replica on %s cannot be read: %v", r.node, r.err)
		case primary == nil:
		case r.primary && r.node != primary.node:
			report(f.end, "both %s and %s are primaries", primary.node, r.node)
		case r.countMissing(primary) > 0:
			report(f.end, "the in-sync replica on %s lacks %d rows of the primary on %s", r.node, r.countMissing(primary), primary.node)
		}
	}
	if primary == nil {
		report(f.end, "no node is the primary")
	}
}
