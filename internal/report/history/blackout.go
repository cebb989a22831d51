package history

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// AliveInterval is how often a daemon records that it is running. The downtime that a node reports can be too long by this much.
const AliveInterval = 10 * time.Second

// blackout tracks the most recent period in which two nodes were down at the same time, so that no node could
// detect other failures.
type blackout struct {
	node                 string    // the node that rejoined last
	nodeDownAt, nodeUpAt time.Time // the bounds of that node's downtime
	// began and ended bound the blackout.
	began, ended time.Time
	firstUpAt    time.Time // when the first of the two rejoined; with a witness vote, it serves immediately
	// absences lists the downtimes that ended within blackoutDetectionWindow before the latest one. earliest is the first time at which
	// two of them may have overlapped, which precedes began if quorum returned too briefly to notice a failure.
	absences []absence
	earliest time.Time
}

// absence is a time during which a node may have been down.
type absence struct {
	node     string
	from, to time.Time
}

// maxAbsences bounds the work for a daemon that keeps restarting.
const maxAbsences = 32

// firstOverlap returns the earliest time, up to limit, at which two nodes were absent.
func firstOverlap(list []absence, limit time.Time) time.Time {
	for _, a := range list {
		if slices.ContainsFunc(list, func(o absence) bool { return o.node != a.node && !o.from.After(a.from) && o.to.After(a.from) }) {
			limit = earlier(limit, a.from)
		}
	}
	return limit
}

// blackoutDetectionWindow is the time after a blackout within which the cluster detects the nodes that have not
// returned from it.
const blackoutDetectionWindow = 5 * time.Minute

// recordIfRejoin updates b if e reports that a node has rejoined after a known downtime.
func (b *blackout) recordIfRejoin(e *control.Event) {
	downtime, err := time.ParseDuration(e.Arg("away"))
	if err != nil || e.Index == 0 {
		return
	}
	from := e.Time.Add(-downtime)
	recent := slices.DeleteFunc(b.absences, func(a absence) bool { return e.Time.Sub(a.to) >= blackoutDetectionWindow })
	b.absences = append(recent[max(0, len(recent)-maxAbsences):], absence{e.Node, from, e.Time})
	if e.Node != b.node && from.Add(AliveInterval).Before(b.nodeUpAt) && e.Time.Sub(b.nodeUpAt) < blackoutDetectionWindow {
		b.began, b.firstUpAt, b.ended = from, b.nodeUpAt, e.Time
		if b.nodeDownAt.After(from) {
			b.began = b.nodeDownAt
		}
		b.earliest = firstOverlap(b.absences, b.began)
	}
	b.node, b.nodeDownAt, b.nodeUpAt = e.Node, from, e.Time
}

// backdateOutage moves the start of an outage that was detected just after the blackout to the start of the blackout.
// started is when the group last started; a group that has started since the blackout is not affected.
func (b *blackout) backdateOutage(o outage, started time.Time) outage {
	if began := b.began.Add(AliveInterval); started.Before(b.firstUpAt) && o.latest.Sub(b.ended) < blackoutDetectionWindow && began.Before(o.latest) {
		o.earliest, o.latest = b.earliest, began
	}
	return o
}
