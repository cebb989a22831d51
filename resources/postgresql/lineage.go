package postgresql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// Before the first grant, no record says which replica is the newest, so the replicas compare their files.

const (
	// requestLineage asks a node for its lineage, which is nil until it has been read.
	requestLineage = "lineage"
	// lineageInterval is the time between two comparisons.
	lineageInterval = time.Second
)

// lineage identifies the WAL that a data directory contains.
type lineage struct {
	System   string `json:"system"`
	Timeline int64  `json:"timeline"`
	// Ends holds the position at which each ancestor of Timeline ended.
	Ends map[int64]int64 `json:"ends"`
	// Last is where the last WAL record begins, or 0 if that is unknown. Digest identifies that record.
	Last   int64  `json:"last"`
	Digest string `json:"digest"`
	// WasPrimary is set if the server wrote that record itself.
	WasPrimary bool `json:"was_primary"`
}

// includes reports whether l has all the WAL that o has.
func (l lineage) includes(o lineage) bool {
	if l.System != o.System || l.Last == 0 || o.Last == 0 {
		return false
	}
	if l.Timeline == o.Timeline {
		// A primary is never behind its standbys, so one that is behind has been copied, and both copies may have been written to.
		return maps.Equal(l.Ends, o.Ends) && (o.Last == l.Last && o.Digest == l.Digest || o.Last < l.Last && !o.WasPrimary)
	}
	return maps.Equal(ancestorsOf(o.Timeline, l.Ends), o.Ends) && o.Last < l.Ends[o.Timeline]
}

func (l lineage) String() string {
	if l.Last == 0 {
		return "its WAL cannot be read"
	}
	return fmt.Sprintf("timeline %d, last WAL record at %s", l.Timeline, formatLSN(l.Last))
}

func ancestorsOf(timeline int64, ends map[int64]int64) map[int64]int64 {
	ancestors := maps.Clone(ends)
	maps.DeleteFunc(ancestors, func(t, _ int64) bool { return t >= timeline })
	return ancestors
}

// lastRecordScript runs pg_waldump, which always ends with an error, and prints its last record.
const lastRecordScript = `"$@" 2>/dev/null | grep -a '^rmgr: ' | tail -n 1`

var recordPosition = lazyregexp.New(` lsn: ([0-9A-F]+/[0-9A-F]+),`)

// readLineage finds the end of the WAL, which pg_control does not show after a crash or on a standby.
func (s *diskState) readLineage(ctx context.Context) lineage {
	l := lineage{System: s.control.system, WasPrimary: s.control.isShutDown() || s.control.state == "in production"}
	newest, ends := s.readTimelineHistory()
	// A standby can have the history file of a timeline before it has any of its WAL.
	for _, timeline := range slices.Backward(append(slices.Sorted(maps.Keys(ends)), newest)) {
		if timeline < s.control.timeline {
			break
		}
		l.Timeline, l.Ends = timeline, ancestorsOf(timeline, ends)
		start := slices.Max(append(slices.Collect(maps.Values(l.Ends)), s.control.checkpoint))
		record, err := s.runAsPostgres(ctx, s.id+"/lineage", "/bin/sh", "-c", lastRecordScript, "sh", s.programPath("pg_waldump"),
			"--path="+s.dataDir+"/pg_wal", fmt.Sprint("--timeline=", timeline), "--start="+formatLSN(start))
		if err != nil {
			break
		}
		if m := recordPosition.FindStringSubmatch(record); m != nil {
			l.Last, l.Digest = parseLSN(m[1]), digest(record)
			break
		}
	}
	return l
}

// lineageComparison is the result of one comparison with the other replicas that have data.
type lineageComparison struct {
	own lineage
	// control is the content of pg_control when own was read.
	control string
	// isOrdered is set if each other replica has a part of this one's WAL, or all of it.
	isOrdered bool
}

// lineageKeeper compares the replicas in the background, because reading the WAL can take long.
type lineageKeeper struct {
	comparison periodic[lineageComparison]
	own        atomic.Pointer[lineage]
}

func (k *lineageKeeper) stop() {
	k.comparison.stop()
	k.own.Store(nil)
}

// addLineage adds to the status of a replica with data what an operator needs to choose between it and others.
func (d *Database) addLineage(c *resources.ReplicaStatus, v resources.View) {
	v.Nodes = slices.DeleteFunc(otherNodes(v), func(p resources.Peer) bool { return p.Copy.Origin == "" })
	if len(v.Nodes) == 0 || c.Primary || d.node.Shadow {
		d.lineage.stop()
		return
	}
	disk := d.diskState
	result := d.lineage.comparison.poll(d.cluster, lineageInterval, func(ctx context.Context, previous lineageComparison) lineageComparison {
		next := lineageComparison{own: previous.own, control: string(disk.control.raw)}
		if next.control != previous.control || next.own.Last == 0 || len(disk.processes()) > 0 {
			next.own = disk.readLineage(ctx)
		}
		own := next.own
		d.lineage.own.Store(&own)
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		next.isOrdered = !slices.ContainsFunc(askOtherNodes[lineage](ctx, d.cluster, v, requestLineage), func(o lineage) bool {
			return !own.includes(o) && !o.includes(own)
		})
		return next
	})
	if result.control != string(d.control.raw) {
		return
	}
	c.Origin += " (" + result.own.String() + ")"
	if result.isOrdered {
		c.Position = state.Position{Offset: result.own.Last}
	}
}

func (d *Database) answerLineage(context.Context, request) (any, error) {
	return d.lineage.own.Load(), nil
}
