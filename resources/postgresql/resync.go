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

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// resyncRetryDelay is the delay after a failed rewind or reinitialization.
const resyncRetryDelay = 30 * time.Second

// tendLostReplica is the part of Tend that handles a data directory that does not contain the expected replica,
// for the reason why. It reinitializes the replica when that is safe.
func (d *Database) tendLostReplica(ctx context.Context, v resources.View, why string) resources.ReplicaStatus {
	d.resetPrimaryState()
	me := v.Node(v.Self)
	if me.Complete && d.control.system == "" && !d.hasUnfinishedResync() {
		// A volume that is not mounted yet looks the same as lost data, so do not report a loss. A running
		// primary removes the node from the in-sync set anyway.
		return failedStatus(fmt.Errorf("%s; if the data directory is on a separate volume, mount that volume", why))
	}
	if me.Complete {
		if d.control.system != "" && !d.hasUnfinishedResync() {
			why += "; if no other node has an in-sync replica and you want to use this data, remove " + d.recordFile()
		}
		return resources.ReplicaStatus{Is: state.CopyLost, Why: why}
	}
	if v.Passive {
		return busyStatus(why)
	}
	o, _ := d.pollPrimaryInfo(v, false)
	switch {
	case o == nil && v.Owner == "" && d.rec.System == "" && !d.hasNoUserData() && !d.hasUnfinishedResync():
		return readyStatus() // The node may have rejoined with its old data, which an operator can choose.
	case o == nil && v.Owner == "":
		// An operator can choose this replica too, but the status suggests any other one first.
		return resources.ReplicaStatus{Is: state.CopyLost, Why: why}
	case o == nil:
		return d.notStreamingStatus(o)
	case d.dataDir == "":
		if err := d.createPostgresCluster(ctx, o.Port); err != nil {
			return failedStatus(err)
		}
	}
	if d.hasForeignData(o) && v.Accepted < me.Behind.Since {
		return failedStatus(fmt.Errorf("%s contains other data, which picket does not overwrite; to move it aside, run: "+
			"%s; mv %[1]s %[1]s.old", d.dataDir, d.stopAdvice()))
	}
	if err := d.applyPrimaryInfo(v, o); err != nil {
		return failedStatus(err)
	}
	if d.rec.System == "" && d.control.system == o.System && !d.isRunningPrimary() && exists(filepath.Join(d.dataDir, "standby.signal")) &&
		!d.hasUnfinishedResync() { // Adopt a standby that was set up before picket.
		if err := d.updateRecord(func(r *replicaRecord) { r.System = o.System }); err != nil {
			return failedStatus(err)
		}
		return d.notStreamingStatus(o)
	}
	if d.rec.System == "" {
		why = "the replica has not been initialized yet"
	}
	return d.startResync(v, o, why, 0)
}

// hasForeignData reports whether the data directory contains data that is neither picket's replica of the
// primary nor an existing standby of the same database.
func (s *diskState) hasForeignData(o *primaryInfo) bool {
	return !s.hasNoUserData() && !(s.isManaged() && s.rec.System == o.System) && !s.hasUnfinishedResync() &&
		(s.control.system != o.System || !exists(filepath.Join(s.dataDir, "standby.signal")))
}

// startResync rewinds or reinitializes the replica in the background, after this node has left the in-sync set.
// It tries a rewind only if why is whyAhead, and not twice in a row. ahead is the number of diverged WAL bytes,
// for the event.
func (d *Database) startResync(v resources.View, o *primaryInfo, why string, ahead int64) resources.ReplicaStatus {
	switch {
	case v.Node(v.Self).Complete:
		return busyStatus(why)
	case o == nil || o.host == "":
		return d.notStreamingStatus(o)
	case d.resyncErr != nil && time.Since(d.resyncEndedAt) < resyncRetryDelay:
		return failedStatus(d.resyncErr)
	}
	d.disconnect()
	m := &resyncJob{diskState: d.diskState, cluster: d.cluster, view: v, primary: o, why: why, progress: new(atomic.Pointer[string])}
	d.rewound = why == whyAhead && !d.rewound
	rewind := d.rewound
	d.resync = startTask(d.cluster, func(ctx context.Context) (struct{}, error) { return struct{}{}, m.run(ctx, rewind, ahead) })
	d.resyncEpoch, d.resyncReason, d.resyncProgress = v.Epoch, why, m.progress
	return busyStatus(why)
}

// pollResync returns the replica's status and true while a resync is in progress. It cancels a resync if the
// epoch has changed, the view is passive or this node is in the in-sync set.
func (d *Database) pollResync(v resources.View) (resources.ReplicaStatus, bool) {
	if d.resync == nil {
		return resources.ReplicaStatus{}, false
	}
	stale := v.Epoch != d.resyncEpoch || v.Passive || v.Node(v.Self).Complete
	if stale {
		d.resync.stop()
	}
	if !d.resync.isDone() {
		c := busyStatus(d.resyncReason)
		if p := d.resyncProgress.Load(); p != nil {
			c.Progress = *p
		}
		return c, true
	}
	if d.resyncErr = d.resync.err; stale {
		d.resyncErr = nil
	}
	d.reinitialized = d.reinitialized && d.resync.err == nil // A failed reinitialization may be repeated.
	d.resync, d.resyncEndedAt = nil, time.Now()
	d.startedAt, d.startErr, d.lastProgressAt = time.Time{}, nil, time.Time{}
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
}

// supervisorID returns the ID under which the job's programs run. It differs from the resource's ID, so that
// the resource's other programs need not wait for them.
func (m *resyncJob) supervisorID() ids.Resource { return m.id + "/copy" }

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
	if err := programs.TerminateAll(ctx, m.supervisorID()); err != nil { // A daemon that was killed may have left programs running.
		return err
	}
	out, err := m.cluster.Ask(ctx, m.view.Owner, requestSize)
	if err != nil {
		return err
	}
	if err := m.stopServer(ctx); err != nil {
		return err
	}
	if err := m.refreshControlData(ctx); err != nil {
		return err
	}
	// Before version 16, pg_rewind would use the wrong timeline for a replica that has no checkpoint on its
	// newest timeline.
	if c := m.control; rewind && c.rewindable && (m.Version >= 16 || c.minRecoveryTimeline <= c.timeline) {
		m.emitResyncEvent("by pg_rewind from "+string(m.view.Owner), "the diverged writes ("+state.FormatBytes(ahead)+" of WAL) are discarded, "+
			"and later changes are copied")
		if err = m.rewind(ctx); err == nil || ctx.Err() != nil {
			return err
		}
		m.why = err.Error()
	} else if rewind {
		m.why += ", and pg_rewind cannot undo those writes"
	}
	return m.reinitialize(ctx, parseInt(out))
}

// guardDataOverwrite runs change, which overwrites the data directory. It first verifies that the primary is unchanged
// and that this node is outside the in-sync set. unfinishedFile keeps the server from starting until change has
// succeeded and the data has been recorded as a replica of the primary.
func (m *resyncJob) guardDataOverwrite(change func() error) error {
	if v := m.cluster.View(); v.Epoch != m.view.Epoch || v.Node(v.Self).Complete || !v.Node(v.Owner).Complete {
		return errors.New("the primary has changed")
	}
	if err := m.saveLocalFiles(); err != nil {
		return err
	}
	if _, err := writeFileIn(m.picketDir, unfinishedFile, unfinishedText, 0o644); err != nil {
		return err
	}
	if _, included := m.files.positions[filepath.Dir(filepath.Join(m.picketDir, unfinishedFile))]; !included {
		// The server reads only confFile, which is written again after the resync.
		if _, err := writeFileIn(m.picketDir, confFile, unfinishedText, 0o640); err != nil {
			return err
		}
	}
	defer m.reportOverwrittenSlots(m.slotsOnDisk())
	if err := change(); err != nil {
		return err
	}
	if err := cmp.Or(m.restoreLocalFiles(), m.createStandbySignal()); err != nil {
		return err
	}
	o := m.primary
	if err := m.updateRecord(func(r *replicaRecord) {
		*r = replicaRecord{System: o.System, Epoch: o.Epoch, Made: o.Made, Settings: o.Settings}
	}); err != nil {
		return err
	}
	if err := removeFileIn(m.picketDir, unfinishedFile); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(m.picketDir, savedFilesName))
}

func (m *resyncJob) rewind(ctx context.Context) error {
	return m.guardDataOverwrite(func() error {
		_, err := m.runAsPostgres(ctx, m.supervisorID(), m.programPath("pg_rewind"), "--no-ensure-shutdown", "--target-pgdata", m.dataDir,
			"--source-server", m.primary.connString(m.picketDir, resyncOptions, "dbname=postgres"))
		return err
	})
}

// reinitialize takes a base backup into a directory next to the data directory and swaps the two, or overwrites
// the data directory if that is impossible. Data that does not belong to this database is moved aside rather
// than deleted.
func (m *resyncJob) reinitialize(ctx context.Context, size int64) error {
	next, old := m.dataDir+".picket-new", m.dataDir+".picket-old"
	if err := errors.Join(os.RemoveAll(next), os.RemoveAll(old)); err != nil {
		return err
	}
	// A cluster that looks empty may still have roles, or tables created in single-user mode. It is small, so
	// it is kept too.
	another := m.control.system != "" && m.control.system != m.primary.System
	keep := m.hasForeignData(m.primary) || another
	how, cost := "by a base backup from "+string(m.view.Owner), state.FormatBytes(size)+" are copied"
	if why := m.inPlaceReason(size); why != "" {
		if m.hasForeignData(m.primary) || another && m.control.hadUserObjects {
			return fmt.Errorf("%s contains other data that cannot be moved aside because %s: empty the directory manually", m.dataDir, why)
		}
		m.emitResyncEvent(how, cost+" and replace the old data, because "+why)
		return m.guardDataOverwrite(func() error { return m.reinitializeInPlace(ctx, size) })
	}
	if keep {
		old = m.dataDir + ".before-" + time.Now().UTC().Format("20060102-150405")
		cost += ", and the existing data is moved to " + old
	}
	m.emitResyncEvent(how, cost)
	if err := m.baseBackup(ctx, next, size); err != nil {
		return err
	}
	err := m.guardDataOverwrite(func() error {
		if err := os.Rename(m.dataDir, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return cmp.Or(os.Rename(next, m.dataDir), atomicfile.SyncDir(filepath.Dir(m.dataDir)))
	})
	if err == nil && !keep {
		err = os.RemoveAll(old)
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
	case wal != "" || m.rec.WAL != "" || len(m.tablespaces()) > 0:
		return "parts of the database are stored outside the data directory"
	case free < size+size/10:
		return "the disk does not have enough space for both copies"
	}
	return ""
}

func (m *resyncJob) tablespaces() []string {
	list, _ := filepath.Glob(filepath.Join(m.dataDir, "pg_tblspc", "*", fmt.Sprintf("PG_%d_*", m.Version)))
	return list
}

// reinitializeInPlace deletes the old data and takes a base backup into the data directory. It deletes as the
// user postgres, because it follows symbolic links that this user controls.
func (m *resyncJob) reinitializeInPlace(ctx context.Context, size int64) error {
	wal, _ := filepath.EvalSymlinks(filepath.Join(m.dataDir, "pg_wal"))
	if wal != "" && filepath.Dir(wal) != m.dataDir {
		if err := m.updateRecord(func(r *replicaRecord) { r.WAL = wal }); err != nil {
			return err
		}
	}
	dirs, more := []string{m.dataDir}, []string(nil)
	if m.rec.WAL != "" {
		dirs, more = append(dirs, m.rec.WAL), []string{"--waldir", m.rec.WAL}
	}
	// lost+found belongs to root, and pg_basebackup requires an empty directory.
	_ = os.Remove(filepath.Join(m.dataDir, "lost+found"))
	if spaces := m.tablespaces(); len(spaces) > 0 {
		if _, err := m.runAsPostgres(ctx, m.supervisorID(), append([]string{"/bin/rm", "-rf", "--"}, spaces...)...); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if _, err := m.runAsPostgres(ctx, m.supervisorID(), "/usr/bin/find", dir, "-mindepth", "1", "-delete"); err != nil && exists(dir) {
			return err
		}
	}
	return m.baseBackup(ctx, m.dataDir, size, more...)
}

// baseBackup runs pg_basebackup into dir with the additional arguments in more, and reports its progress.
func (m *resyncJob) baseBackup(ctx context.Context, dir string, size int64, more ...string) error {
	if err := cmp.Or(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700), chownToPostgres(dir)); err != nil {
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
	_, err := m.runAsPostgres(ctx, m.supervisorID(), append([]string{m.programPath("pg_basebackup"), "--pgdata", dir,
		"--dbname", m.primary.connString(m.picketDir, resyncOptions),
		"--slot", slotName(m.view.Self), "--checkpoint=fast", "--no-password", "--no-manifest"}, more...)...)
	return err
}
