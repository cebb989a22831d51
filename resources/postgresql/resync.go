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

// resyncRetryDelay is the pause after a copy has failed.
const resyncRetryDelay = 30 * time.Second

// tendLostReplica is Tend where the data directory is not the copy that it should be.
func (d *Database) tendLostReplica(ctx context.Context, v resources.View, why string) resources.ReplicaStatus {
	d.resetPrimaryState()
	me := v.Node(v.Self)
	if me.Complete && d.control.system == "" && !exists(filepath.Join(d.configDir, unfinishedFile)) {
		// A volume that is not mounted yet looks the same. A running primary removes the node from the set anyway.
		return failedStatus(fmt.Errorf("%s; if the data directory is on a separate volume, mount that volume", why))
	}
	if me.Complete {
		if d.control.system != "" && !exists(filepath.Join(d.configDir, unfinishedFile)) {
			why += "; if no other node has an in-sync replica and you want to use this data, remove " + d.recordFile()
		}
		return resources.ReplicaStatus{Is: state.CopyLost, Why: why}
	}
	if v.Passive {
		return busyStatus(why)
	}
	o, _ := d.pollPrimaryInfo(v, false)
	switch {
	case o == nil && v.Owner == "" && d.rec.System == "" && !d.isEmpty() && !exists(filepath.Join(d.configDir, unfinishedFile)):
		return readyStatus() // The node may have joined again with its old data, which an operator can choose.
	case o == nil && v.Owner == "":
		return resources.ReplicaStatus{Is: state.CopyLost, Why: why} // An operator can choose this too, but status prefers any other.
	case o == nil:
		return d.notStreamingStatus(o)
	case d.dataDir == "":
		if err := d.createCluster(ctx, o.Port); err != nil {
			return failedStatus(err)
		}
	}
	if d.hasForeignData(o) && v.Accepted < me.Behind.Since {
		return failedStatus(fmt.Errorf("%s contains other data, which picket does not overwrite; to move it aside, run: "+
			"pg_ctlcluster %d %s stop; mv %[1]s %[1]s.old", d.dataDir, d.Version, d.Name))
	}
	if err := d.applyPrimaryInfo(v, o); err != nil {
		return failedStatus(err)
	}
	if d.rec.System == "" && d.control.system == o.System && !d.isRunningPrimary() && exists(filepath.Join(d.dataDir, "standby.signal")) &&
		!exists(filepath.Join(d.configDir, unfinishedFile)) { // a standby from before picket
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

// hasForeignData reports whether the data directory has data that picket has not put there as a copy of the primary's.
func (s *diskState) hasForeignData(o *primaryInfo) bool {
	return !s.isEmpty() && !(s.isManaged() && s.rec.System == o.System) && !exists(filepath.Join(s.configDir, unfinishedFile)) &&
		(s.control.system != o.System || !exists(filepath.Join(s.dataDir, "standby.signal")))
}

// startResync has the copy rewound or made anew in the background, once this node is out of the set.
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

// pollResync tells of a rewind or a copy that is under way. It ends one whose source is not the owner any more.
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
	d.reinitialized = d.reinitialized && d.resync.err == nil // one that failed is made again
	d.resync, d.resyncEndedAt = nil, time.Now()
	d.startedAt, d.startErr, d.lastProgressAt = time.Time{}, nil, time.Time{}
	return resources.ReplicaStatus{}, false
}

// resyncJob brings a copy up to date that cannot follow its primary.
type resyncJob struct {
	diskState
	cluster  resources.Cluster
	view     resources.View
	primary  *primaryInfo
	why      string
	progress *atomic.Pointer[string]
}

func (m *resyncJob) supervisorID() ids.Resource { return m.id + "/copy" }

func (m *resyncJob) announce(how, cost string) {
	m.progress.Store(&how)
	m.cluster.Tell(reason.New(reason.CopyAnew, "node", string(m.view.Self), "resource", string(m.id), "how", how, "cost", m.why+"; "+cost))
}

func (m *resyncJob) run(ctx context.Context, rewind bool, ahead int64) error {
	programs, err := m.node.Programs()
	if err != nil {
		return err
	}
	if err := programs.Clear(ctx, m.supervisorID()); err != nil { // of a daemon that was killed
		return err
	}
	out, err := m.cluster.Ask(ctx, m.view.Owner, requestSize)
	if err != nil {
		return err
	}
	if err := m.stopServer(ctx); err != nil {
		return err
	}
	if err := m.readControl(ctx); err != nil {
		return err
	}
	// Before version 16 pg_rewind would look at the wrong timeline of a copy that has no checkpoint on its newest.
	if c := m.control; rewind && c.rewindable && (m.Version >= 16 || c.minRecoveryTimeline <= c.timeline) {
		m.announce("by pg_rewind from "+string(m.view.Owner), "the diverged writes ("+state.FormatBytes(ahead)+" of WAL) are discarded, "+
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

// replaceData keeps the data directory from being started until change has ended well. Then it is a copy of the primary.
func (m *resyncJob) replaceData(change func() error) error {
	if v := m.cluster.View(); v.Epoch != m.view.Epoch || v.Node(v.Self).Complete || !v.Node(v.Owner).Complete {
		return errors.New("the primary has changed")
	}
	if _, err := writeFileIn(m.configDir, unfinishedFile, unfinishedText, 0o644); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if err := m.markStandby(); err != nil {
		return err
	}
	o := m.primary
	if err := m.updateRecord(func(r *replicaRecord) {
		*r = replicaRecord{System: o.System, Epoch: o.Epoch, Made: o.Made, Settings: o.Settings}
	}); err != nil {
		return err
	}
	return removeFileIn(m.configDir, unfinishedFile)
}

func removeFileIn(dir, name string) error {
	path := filepath.Join(dir, name)
	return cmp.Or(os.Remove(path), atomicfile.SyncDir(filepath.Dir(path)))
}

func (m *resyncJob) rewind(ctx context.Context) error {
	return m.replaceData(func() error {
		_, err := m.runAsPostgres(ctx, m.supervisorID(), m.programPath("pg_rewind"), "--no-ensure-shutdown", "--target-pgdata", m.dataDir,
			"--source-server", m.primary.connString(m.configDir, resyncOptions, "dbname=postgres"))
		return err
	})
}

// reinitialize makes a new copy beside the old one, or in its place where that cannot be. Data of others is moved aside.
func (m *resyncJob) reinitialize(ctx context.Context, size int64) error {
	next, old := m.dataDir+".picket-new", m.dataDir+".picket-old"
	if err := errors.Join(os.RemoveAll(next), os.RemoveAll(old)); err != nil {
		return err
	}
	// A cluster that looks empty may have roles, or tables of single-user mode. It is small, so it is kept too.
	another := m.control.system != "" && m.control.system != m.primary.System
	keep := m.hasForeignData(m.primary) || another
	how, cost := "by a base backup from "+string(m.view.Owner), state.FormatBytes(size)+" are copied"
	if why := m.inPlaceReason(size); why != "" {
		if m.hasForeignData(m.primary) || another && m.control.hadUserObjects {
			return fmt.Errorf("%s contains other data that cannot be moved aside because %s: empty the directory manually", m.dataDir, why)
		}
		m.announce(how, cost+" and replace the old data, because "+why)
		return m.replaceData(func() error { return m.reinitializeInPlace(ctx, size) })
	}
	if keep {
		old = m.dataDir + ".before-" + time.Now().UTC().Format("20060102-150405")
		cost += ", and the existing data is moved to " + old
	}
	m.announce(how, cost)
	if err := m.baseBackup(ctx, next, size); err != nil {
		return err
	}
	err := m.replaceData(func() error {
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

// inPlaceReason says why a new copy cannot be made beside the old one; "" if it can.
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

// reinitializeInPlace empties the old copy as the user postgres, since it follows that user's links.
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
	_ = os.Remove(filepath.Join(m.dataDir, "lost+found")) // root's, and pg_basebackup wants nothing there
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

// baseBackup fills a directory with a base backup, and tells how far that has come.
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
	_, err := m.runAsPostgres(ctx, m.supervisorID(), append([]string{m.programPath("pg_basebackup"), "--pgdata", dir, "--dbname", m.primary.connString(m.configDir, resyncOptions),
		"--slot", slotName(m.view.Self), "--checkpoint=fast", "--no-password", "--no-manifest"}, more...)...)
	return err
}

func dirSize(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			if info, err := e.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}
