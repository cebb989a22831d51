package postgresql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// How long the oldest file may wait before a warning: if its attempts fail, if the archiver completes nothing, and in any case.
const archiveFailingAfter, archiveStalledAfter, archiveLaggingAfter = 15 * time.Second, time.Minute, 5 * time.Minute

// archiveGapGrace is how long the first attempt to close a gap may take before the gap is reported.
const archiveGapGrace = 15 * time.Second

// RequestAcceptArchiveGap makes the primary forget the files that the archive lacks, and returns their names.
const RequestAcceptArchiveGap = "accept-archive-gap"

func (s *diskState) walDir() string           { return filepath.Join(s.dataDir, "pg_wal") }
func (s *diskState) archiveStatusDir() string { return filepath.Join(s.walDir(), "archive_status") }

func (s *diskState) walHistory() walHistory {
	newest, ends := s.readTimelineHistory()
	return walHistory{newest, ends, s.rec.Made}
}

// readArchiveLedger returns the ledger of this replica's database, or an empty one.
func (s *diskState) readArchiveLedger(v resources.View) archiveLedger {
	if l := readAttribute[archiveLedger](v, s.id, archiveAttribute); l.System == s.rec.System && l.SegmentSize > 0 {
		return l
	}
	return archiveLedger{}
}

// updateArchiveLedger changes the ledger, provided that this node is still the primary that disk describes.
func (k *archiveKeeper) updateArchiveLedger(ctx context.Context, disk *diskState, change func(*archiveLedger) error) error {
	k.ledgerMu.Lock()
	defer k.ledgerMu.Unlock()
	v := k.cluster.View()
	if v.Owner != v.Self || v.Epoch != disk.rec.Epoch || ctx.Err() != nil {
		return errors.New("this node is not the primary")
	}
	l := disk.readArchiveLedger(v)
	if err := change(&l); err != nil || reflect.DeepEqual(l, disk.readArchiveLedger(v)) {
		return err
	}
	return writeAttribute(ctx, k.cluster, disk.id, archiveAttribute, l)
}

// filesWithStatus lists the files in pg_wal that have the status ".ready" or ".done".
func (s *diskState) filesWithStatus(status string) (names []string, err error) {
	entries, err := os.ReadDir(s.archiveStatusDir())
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), status); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// archiverStatus describes a server's archiver.
type archiverStatus struct {
	enabled, primary      bool
	segmentSize, position int64
	// failed is the file of the latest attempt if that has failed, and idle is the time since the latest success.
	failed string
	idle   time.Duration
	// oldest is the file that has waited longest, for the time age.
	oldest string
	age    time.Duration
}

func (s *diskState) queryArchiver(ctx context.Context) (a archiverStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return a, err
	}
	defer c.Close(ctx)
	rows, err := execSQL(ctx, c, `select current_setting('archive_mode'), pg_is_in_recovery(), pg_size_bytes(current_setting('wal_segment_size')),
		case when not pg_is_in_recovery() then pg_current_wal_flush_lsn() - '0/0' end,
		case when last_failed_time > coalesce(last_archived_time, '-infinity') then last_failed_wal end,
		extract(epoch from now() - greatest(last_archived_time, pg_postmaster_start_time()))::bigint,
		left(name, -6), extract(epoch from now() - modification)::bigint
		from pg_stat_archiver left join (select * from pg_ls_archive_statusdir() where name like '%.ready' order by modification, name limit 1) r on true`)
	if err != nil {
		return a, err
	}
	f := rows[0]
	return archiverStatus{
		enabled: f[0] == "always" || f[0] == "on" && f[1] == "f", primary: f[1] == "f", segmentSize: parseInt(f[2]), position: parseInt(f[3]),
		failed: f[4], idle: time.Duration(parseInt(f[5])) * time.Second, oldest: f[6], age: time.Duration(parseInt(f[7])) * time.Second,
	}, nil
}

// problem describes what is wrong with the archiver, or returns "". After an earlier problem, the lag must fall to half of
// its limit, so that the warning does not flap.
func (a archiverStatus) problem(earlier bool) string {
	switch {
	case !a.enabled || a.oldest == "" || a.age < archiveFailingAfter:
		return ""
	case strings.HasSuffix(a.failed, ".history"):
		return "archiving " + a.failed + " fails, either because the archive is unavailable or because it has another timeline with that number"
	case a.failed != "":
		return "archiving " + a.failed + " fails"
	case min(a.age, a.idle) >= archiveStalledAfter:
		return a.oldest + " has waited for more than a minute, because the archive command hangs, cannot be run or is not set"
	case a.age >= archiveLaggingAfter, earlier && a.age >= archiveLaggingAfter/2:
		return "the archive lags by several minutes"
	}
	return ""
}

// checkArchiver returns the archiver's problem, and updates the ledger on a primary.
func (k *archiveKeeper) checkArchiver(ctx context.Context, disk *diskState, previous string) string {
	a, err := disk.queryArchiver(ctx)
	if err != nil {
		return previous
	}
	if a.primary {
		_ = k.updateArchiveLedger(ctx, disk, func(l *archiveLedger) error { return disk.advanceLedger(l, a) }) // An old ledger only overstates a gap.
	}
	return a.problem(previous != "")
}

func (s *diskState) advanceLedger(l *archiveLedger, a archiverStatus) error {
	if !a.enabled && l.System == "" {
		return nil
	}
	l.System, l.SegmentSize = s.rec.System, a.segmentSize
	h, current := s.walHistory(), a.position/a.segmentSize
	if !a.enabled { // An earlier primary did archive.
		next, nextHistory := l.NextSegment, l.NextHistory
		l.advance(h, current, nil)
		l.MissingSegments = l.MissingSegments.with(next, current)
		l.MissingHistories = l.MissingHistories.with(max(nextHistory, h.newest), h.newest+1)
		return nil
	}
	names, err := s.filesWithStatus(".ready")
	var waiting []walFile
	for _, name := range names {
		if f, ok := l.parse(name); ok {
			waiting = append(waiting, f)
		}
	}
	l.advance(h, current, waiting)
	return err
}

// archiveKeeper watches the archiver and closes gaps in the archive, in the background.
type archiveKeeper struct {
	*dbServer
	// ledgerMu serializes the changes of the archiveLedger.
	ledgerMu sync.Mutex
	health   periodic[string]
	repair   periodic[repairRound]
	prune    periodic[error]
	// gapSeenAt is when this primary first saw the current gap.
	gapSeenAt time.Time
}

func (k *archiveKeeper) stop() {
	k.health.stop()
	k.prune.stop()
	k.stopRepair()
}

// stopRepair does not wait for the repair, because a hanging archive must not delay a promotion.
func (k *archiveKeeper) stopRepair() {
	if t := k.repair.running; t != nil {
		t.cancel()
	}
	k.repair, k.gapSeenAt = periodic[repairRound]{}, time.Time{}
}

func (k *archiveKeeper) archiveConditions(v resources.View, st serverStatus) (out []reason.Reason) {
	disk, l := k.diskState, k.readArchiveLedger(v)
	if problem := k.health.poll(k.cluster, inspectionInterval, func(ctx context.Context, previous string) string {
		return k.checkArchiver(ctx, &disk, previous)
	}); problem != "" {
		out = append(out, k.newReason(v, reason.DatabaseArchiveFailing, "why", problem, "file", k.logFile()))
	}
	if !v.Passive && k.rec.Epoch == v.Epoch && (exists(k.linkedWALDir()) || exists(k.savedWALDir())) {
		_ = k.prune.poll(k.cluster, inspectionInterval, func(context.Context, error) error { return disk.pruneRetainedWAL(l) })
	}
	if !st.primary || v.Owner != v.Self || !l.hasGap() {
		k.stopRepair()
		return out
	}
	if k.gapSeenAt.IsZero() {
		k.gapSeenAt = time.Now()
	}
	round := k.repair.poll(k.cluster, inspectionInterval, func(ctx context.Context, previous repairRound) repairRound {
		return k.repairArchive(ctx, &disk, previous)
	})
	why := "picket is archiving them"
	if round.err != nil {
		why = round.err.Error()
	}
	if round.number > 1 || time.Since(k.gapSeenAt) > archiveGapGrace {
		out = append(out, k.newReason(v, reason.DatabaseArchiveGap, "what", l.describeGap(k.walHistory()), "why", why))
	}
	return out
}

func (d *Database) acceptArchiveGap(ctx context.Context, r request) (any, error) {
	a, err := r.disk.queryArchiver(ctx)
	if err != nil {
		return nil, fmt.Errorf("the primary does not respond: %w", err)
	}
	var gap string
	err = d.monitors.archive.updateArchiveLedger(ctx, &r.disk, func(l *archiveLedger) error {
		gap = l.describeGap(r.disk.walHistory())
		if l.MissingSegments, l.MissingHistories = nil, nil; !a.enabled {
			*l = archiveLedger{}
		}
		return nil
	})
	if err == nil && gap != "" {
		d.cluster.Tell(r.disk.newReason(r.view, reason.DatabaseArchiveGapAccepted, "what", gap))
	}
	return gap, err
}
