package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/resources"
)

// runningResync is a resyncJob in the background. Its result is the directory in which old data is kept.
type runningResync struct {
	*task[string]
	job      *resyncJob // must not be read until the task is done
	plan     resyncPlan
	epoch    ids.Epoch
	progress atomic.Pointer[string]
}

func (sb *standby) launchResync(v resources.View, o *primaryInfo, p resyncPlan) {
	sb.monitors.stop()
	sb.disconnect()
	sb.async = asyncTracker{}
	sb.resync = &runningResync{plan: p, epoch: v.Epoch}
	m := &resyncJob{
		diskState: sb.diskState, cluster: sb.cluster, view: v, primary: o,
		why: p.status().Why, request: p.request, progress: &sb.resync.progress,
	}
	sb.resync.job = m
	sb.resync.task = startTask(sb.cluster, func(ctx context.Context) (string, error) {
		err := m.run(ctx, p.rewind, p.ahead)
		return m.kept, err
	})
}

// pollResync returns the replica's status and true while a resync is in progress. It cancels one that is obsolete.
func (sb *standby) pollResync(v resources.View) (resources.ReplicaStatus, bool) {
	r := sb.resync
	if r == nil {
		return resources.ReplicaStatus{}, false
	}
	_, ordered := sb.reinitOrder.get()
	obsolete := r.plan.isObsolete(r.epoch, v, ordered.Running)
	if obsolete {
		r.stop()
	}
	if !r.isDone() {
		c := r.plan.status()
		if p := r.progress.Load(); p != nil {
			c.Progress = *p
			sb.reinitOrder.setProgress(*p)
		}
		return c, true
	}
	if r.plan.cause == causeOrdered {
		err := r.err
		if err != nil && obsolete {
			err = errInterrupted
		}
		sb.reinitOrder.finish(r.value, err)
	}
	sb.machine, sb.resync = sb.machine.afterResync(r.err, obsolete, r.job.hasOverwritten, time.Now()), nil
	return resources.ReplicaStatus{}, false
}

// resyncJob rewinds or reinitializes a replica that cannot follow its primary.
type resyncJob struct {
	diskState
	cluster  resources.Cluster
	view     resources.View
	primary  *primaryInfo
	why      string
	progress *atomic.Pointer[string]
	request  ReinitOptions
	// seen is the dataFingerprint of the data that the job has decided to overwrite, and kept is where it has saved that data.
	seen, kept string
	// hasOverwritten is set once the job may have changed the data.
	hasOverwritten bool
}

func (m *resyncJob) isRequested() bool { return m.request.ID != "" }

// dataFingerprint returns a value that changes when someone restores into the directory of a stopped server.
func (s *diskState) dataFingerprint() string {
	return fmt.Sprint(listDir(s.dataDir), s.dataFile("global/pg_control"), s.dataFile(backupLabel))
}

var errDataChanged = errors.New("the data directory was changed while picket prepared to overwrite it")

// copyLane returns the ID under which the programs of a resync run. It differs from the resource's ID, so that
// the resource's other programs need not wait for them.
func (p instanceConfig) copyLane() ids.Resource { return p.id + "/copy" }

// emitResyncEvent emits the event that describes the method and cost of the resync.
func (m *resyncJob) emitResyncEvent(how, cost string) {
	m.progress.Store(&how)
	m.cluster.Tell(reason.New(reason.CopyAnew, "node", string(m.view.Self), "resource", string(m.id), "how", how, "cost", m.why+"; "+cost))
}

// run stops the server and resynchronizes its data. It uses pg_rewind if rewind is set and that is possible,
// and otherwise, or if pg_rewind fails, a base backup.
func (m *resyncJob) run(ctx context.Context, rewind bool, ahead int64) error {
	programs, err := m.node.Programs()
	if err != nil {
		return err
	}
	if err := m.checkDataDirLocation(); err != nil {
		return err
	}
	if err := programs.TerminateAll(ctx, m.copyLane()); err != nil { // A daemon that was killed may have left programs running.
		return err
	}
	out, err := m.cluster.Ask(ctx, m.view.Owner, requestSize)
	if err != nil {
		return err
	}
	if err := m.refreshTablespaces(ctx); err != nil {
		return err
	}
	if err := m.stopServer(ctx); err != nil {
		return err
	}
	m.seen = m.dataFingerprint()
	if err := m.refreshControlData(ctx); !m.isRequested() && (err != nil || m.restoreEvidence() != "") {
		return cmp.Or(err, errDataChanged)
	}
	if m.hasOtherDatabase() { // Whoever created that database has chosen where the WAL belongs now.
		if err := m.recordWALDir(); err != nil {
			return err
		}
	}
	if err := m.saveUnarchivedWAL(ctx); err != nil && !m.request.Discard {
		return fmt.Errorf("the archive may lack WAL that only this node has, and it cannot be saved (%w); repair the archive, or run: %s --discard",
			err, reinitAdvice(m.view))
	}
	if m.isRequested() && m.request.From != FromPrimary {
		return m.rebuildFromBackup(ctx, parseInt(out))
	}
	if rewind && m.canRewind() {
		m.emitResyncEvent("by pg_rewind from "+string(m.view.Owner), "the diverged writes ("+state.FormatBytes(ahead)+" of WAL) are discarded, "+
			"and later changes are copied")
		if err = m.rewind(ctx, parseInt(out)); err == nil || ctx.Err() != nil || errors.Is(err, errDataChanged) {
			return err
		}
		m.why, m.seen = err.Error(), m.dataFingerprint()
		if err := m.refreshTablespaces(ctx); err != nil {
			return err
		}
	} else if rewind {
		m.why += ", and pg_rewind cannot undo those writes"
	}
	return m.reinitialize(ctx, parseInt(out))
}

// refreshTablespaces asks the primary for its tablespaces again. The standby's copy of the list is some seconds old, and a
// tablespace that it lacks would fail the base backup only after the old data had been deleted.
func (m *resyncJob) refreshTablespaces(ctx context.Context) error {
	now, err := fetchPrimaryInfo(ctx, m.cluster, m.view, false)
	if err != nil {
		return err
	}
	updated := *m.primary // The standby shares the original.
	updated.Tablespaces, updated.NestedTablespace = now.Tablespaces, now.NestedTablespace
	m.primary = &updated
	return nil
}

// guardDataOverwrite runs change, which overwrites the data directory. It first verifies that the primary is unchanged
// and that this node is outside the in-sync set. unfinishedFile keeps the server from starting until change has
// succeeded and the data has been recorded as a replica of the primary.
func (m *resyncJob) guardDataOverwrite(ctx context.Context, change func() error) error {
	if v := m.cluster.View(); v.Epoch != m.view.Epoch || v.Node(v.Self).Complete || !v.Node(v.Owner).Complete {
		return errors.New("the primary has changed")
	}
	if m.dataFingerprint() != m.seen {
		return errDataChanged
	}
	if err := m.saveLocalFiles(); err != nil {
		return err
	}
	m.hasOverwritten = true
	if _, err := writeFileIn(m.picketDir, unfinishedFile, unfinishedText, 0o644); err != nil {
		return err
	}
	if _, included := m.files.positions[filepath.Dir(filepath.Join(m.picketDir, unfinishedFile))]; !included {
		// The server reads only confFile, which is written again after the resync.
		if _, err := writeFileIn(m.picketDir, confFile, unfinishedText, 0o640); err != nil {
			return err
		}
	}
	if _, isMarked := m.readAsyncRecord(); isMarked || m.view.Node(m.view.Self).Async {
		if err := m.writeAsyncRecord(asyncRecord{System: m.primary.System}); err != nil {
			return err
		}
	}
	defer m.reportOverwrittenSlots(m.slotsOnDisk())
	m.saveServerLogs(ctx)
	if err := change(); err != nil {
		return err
	}
	restoreErr := m.restoreLocalFiles()
	signalErr := m.createStandbySignal() // Without it, the server could start as a primary, so it is created even after an error.
	if err := cmp.Or(restoreErr, signalErr); err != nil {
		return err
	}
	m.restoreServerLogs(ctx)
	stamp, err := m.writeNewStamp()
	if err != nil {
		return err
	}
	o := m.primary
	if err := m.updateRecord(func(r *replicaRecord) {
		*r = replicaRecord{System: o.System, Epoch: o.Epoch, Made: o.Made, Settings: o.Settings, Stamp: stamp, Archived: r.Archived}
		if m.isRequested() && m.request.From != FromPrimary {
			r.Epoch = 0 // The history of a backup must be verified before it streams.
		}
	}); err != nil {
		return err
	}
	if err := removeFileIn(m.picketDir, unfinishedFile); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(m.picketDir, savedFilesName))
}

// reinitialize takes a base backup into a directory next to the data directory and swaps the two, or overwrites
// the data directory if that is impossible. Data that does not belong to this database is moved aside rather
// than deleted.
func (m *resyncJob) reinitialize(ctx context.Context, size int64) error {
	next, old := m.dataDir+".picket-new", m.dataDir+".picket-old"
	if err := errors.Join(os.RemoveAll(next), os.RemoveAll(old), m.checkTablespaces()); err != nil {
		return err
	}
	// A cluster that looks empty may still have roles, or tables created in single-user mode. It is small, so
	// it is kept too.
	keep := m.mustKeepOldData() || m.predatesRecovery() || m.hasOtherDatabase() && !m.request.Discard
	how, cost := "by a base backup from "+string(m.view.Owner), state.FormatBytes(size)+" are copied"
	if why := m.inPlaceReason(size); why != "" {
		kept, err := m.copyOldData(ctx, size)
		if err != nil {
			return err
		}
		m.emitResyncEvent(how, cost+" and replace the old data, because "+why+kept)
		return m.guardDataOverwrite(ctx, func() error { return m.reinitializeInPlace(ctx, size) })
	}
	if keep {
		old = m.keptDataDir()
		m.kept = old
		cost += ", and the existing data is moved to " + old
	}
	m.emitResyncEvent(how, cost)
	if err := m.baseBackup(ctx, next, size); err != nil {
		return err
	}
	err := m.guardDataOverwrite(ctx, func() error {
		if err := os.Rename(m.dataDir, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return renameDurably(next, m.dataDir)
	})
	if err == nil && !keep {
		err = os.RemoveAll(old)
	} else if errors.Is(err, errDataChanged) {
		_ = os.RemoveAll(next) // The next attempt would remove it, but a restore may need the space.
	}
	return err
}

// inPlaceReason explains why a base backup of the given size cannot be placed next to the data directory. It
// returns "" if it can.
func (m *resyncJob) inPlaceReason(size int64) string {
	var dir, parent unix.Stat_t
	wal, _ := os.Readlink(filepath.Join(m.dataDir, "pg_wal"))
	_, free := diskSpace(filepath.Dir(m.dataDir))
	switch {
	case unix.Stat(m.dataDir, &dir) == nil && unix.Stat(filepath.Dir(m.dataDir), &parent) == nil && dir.Dev != parent.Dev:
		return "the data directory is a mount point"
	case wal != "" || m.rec.WAL != "" || len(m.tablespaceLocations())+len(m.primary.Tablespaces) > 0:
		return "parts of the database are stored outside the data directory"
	case free < size+size/10:
		return "the disk does not have enough space for both copies"
	}
	return ""
}

func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// reinitializeInPlace deletes the old data and takes a base backup into the data directory.
func (m *resyncJob) reinitializeInPlace(ctx context.Context, size int64) error {
	if err := m.deleteOldData(ctx); err != nil {
		return err
	}
	if m.rec.WAL != "" {
		return m.baseBackup(ctx, m.dataDir, size, "--waldir", m.rec.WAL)
	}
	return m.baseBackup(ctx, m.dataDir, size)
}

// baseBackup runs pg_basebackup into dir with the additional arguments in more, and reports its progress.
func (m *resyncJob) baseBackup(ctx context.Context, dir string, size int64, more ...string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := chownToPostgres(dir); err != nil {
		return err
	}
	// pg_basebackup keeps the mode of an existing directory, such as a new mount point, even if the server would refuse it.
	if err := m.runScript(ctx, `chmod g-w,o= "$1"`, dir); err != nil {
		return err
	}
	counting, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		for counting.Err() == nil {
			text := fmt.Sprintf("%s of %s copied", state.FormatBytes(min(dirSize(dir), size)), state.FormatBytes(size))
			m.progress.Store(&text)
			select {
			case <-counting.Done():
			case <-time.After(2 * time.Second):
			}
		}
	}()
	return m.runCopy(ctx, m.copyLane(), append([]string{m.programPath("pg_basebackup"), "--pgdata", dir,
		"--dbname", m.primary.connString(m.picketDir, resyncOptions+m.noTimeouts()),
		"--slot", slotName(m.view.Self), "--checkpoint=fast", "--no-password", "--no-manifest", "--label", ownBackupLabel}, more...)...)
}
