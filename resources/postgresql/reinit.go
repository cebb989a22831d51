package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
	"github.com/picket-ha/picket/resources/process"
)

const (
	// RequestReinit takes ReinitOptions, and returns a description of what the node will do.
	RequestReinit = "reinit"
	// RequestReinitStatus returns an OrderStatus.
	RequestReinitStatus = "reinit-status"

	// catchUpPatience is how long a restored backup that accepts no connections yet may go without any new WAL.
	catchUpPatience = 10 * time.Minute
)

// The sources from which a replica can be rebuilt.
const (
	FromPrimary   = "primary"
	FromBackup    = "backup"
	FromDirectory = "directory"
)

// ReinitOptions is the argument of RequestReinit.
type ReinitOptions struct {
	// ID identifies the request in OrderStatus. Without it, the node only checks the request.
	ID   string `json:"id,omitempty"`
	From string `json:"from"`
	// Delta leaves the old files for the command in restore_backup to reuse.
	Delta bool `json:"delta,omitempty"`
	// Discard deletes data that would otherwise be kept.
	Discard bool `json:"discard,omitempty"`
	// Force allows the reinitialization of the only in-sync standby.
	Force bool `json:"force,omitempty"`

	// epoch identifies the primary under which the request was accepted.
	epoch ids.Epoch
}

// checkReinit fails unless another node is a running primary with every write.
func checkReinit(v resources.View, force bool) error {
	owner := v.Node(v.Owner)
	inSync := slices.DeleteFunc(otherNodes(v), func(p resources.Peer) bool { return !p.Complete })
	switch {
	case v.Owner == v.Self:
		return fmt.Errorf("%s is the primary: first run: picket group move %s", v.Self, v.Group)
	case v.Node(v.Self).Complete && len(inSync) == 0:
		return fmt.Errorf("%s is the last in-sync replica, so no other node has all writes: see: picket why %s", v.Self, v.Group)
	case !owner.Up || !owner.Complete || !owner.Copy.Primary || v.Leaving:
		return fmt.Errorf("group %s has no running primary: start the group, or see: picket why %[1]s", v.Group)
	case v.Node(v.Self).Complete && len(inSync) == 1 && !v.Node(v.Self).Stalled && !force:
		return fmt.Errorf("%s is the only in-sync standby, so no failover would be possible until it is rebuilt: to accept that, add --force", v.Self)
	}
	return checkOrderAllowed(v)
}

func (d *Database) requestReinit(ctx context.Context, r request) (any, error) {
	o, err := decodeJSON[ReinitOptions]([]byte(r.args[0]))
	if err = cmp.Or(err, checkReinit(r.view, o.Force)); err != nil {
		return nil, err
	}
	_ = r.disk.load(ctx) // Damaged data is a reason for the request.
	dir := cmp.Or(r.disk.dataDir, "the data directory")
	var plan string
	switch {
	case o.From == FromPrimary:
		plan = fmt.Sprintf("replace %s and its tablespaces with a base backup from %s", dir, r.view.Owner)
	case o.From == FromBackup && restoreBackupCommand(r.view) == "":
		return nil, errors.New("the resource has no key restore_backup; see docs/how-to/postgresql-backups.md")
	case o.From == FromBackup:
		plan = fmt.Sprintf("replace %s and its tablespaces by running restore_backup", dir)
	case o.From != FromDirectory:
		return nil, fmt.Errorf("%q is not a source", o.From)
	case r.disk.control.system == "" || r.disk.restoreEvidence() == "":
		return nil, fmt.Errorf("%s contains no completely restored backup", dir)
	default:
		plan = fmt.Sprintf("turn the restored data in %s into a standby, regardless of its recovery target", dir)
	}
	if o.epoch = r.view.Epoch; o.ID != "" && !d.standby.reinitOrder.place(o.ID, o) {
		return nil, fmt.Errorf("%s is already being reinitialized; to see the progress, run: picket why %s", r.view.Self, r.view.Group)
	}
	d.cluster.Wake()
	return plan, nil
}

func (d *Database) reinitStatus(context.Context, request) (any, error) {
	_, status := d.standby.reinitOrder.get()
	return status, nil
}

// restoreBackupCommand returns the value of the key restore_backup.
func restoreBackupCommand(v resources.View) string {
	if v.Config.Other == nil {
		return ""
	}
	declared, _ := decodeDeclared(v.Config) // applyDeclared reports an error.
	return declared.RestoreBackup
}

// pollReinit returns the replica's status and true while it prepares a requested reinitialization.
func (sb *standby) pollReinit(ctx context.Context, v resources.View) (resources.ReplicaStatus, bool) {
	request, status := sb.reinitOrder.get()
	if !status.Running {
		return resources.ReplicaStatus{}, false
	}
	giveUp := func(err error) (resources.ReplicaStatus, bool) {
		sb.reinitOrder.finish("", err)
		return resources.ReplicaStatus{}, false
	}
	if err := checkReinit(v, true); err != nil || v.Epoch != request.epoch {
		return giveUp(cmp.Or(err, errInterrupted))
	}
	if err := sb.load(ctx); err != nil && (sb.dataDir == "" || errors.Is(err, errRecordUnreadable)) {
		return giveUp(err)
	}
	sb.link.poll(sb.dbServer, v, false)
	f := sb.facts(v)
	if f.primary != nil && f.primary.unreachableReason != "" {
		return giveUp(errors.New(f.primary.unreachableReason))
	}
	f.order = &reinitOrder{ReinitOptions: request, lacksCluster: sb.dataDir == ""}
	c := sb.advance(ctx, &f)
	if c.Is == state.CopyFailed {
		return giveUp(errors.New(c.Why))
	}
	if sb.machine.phase == phaseAwaitingResync {
		sb.reinitOrder.setProgress("waiting for the primary")
	}
	return c, true
}

// rebuildFromBackup makes a standby out of a backup, which it restores first unless the operator has done that.
func (m *resyncJob) rebuildFromBackup(ctx context.Context, size int64) error {
	if m.request.From == FromDirectory {
		if err := m.checkRestoredDatabase(ctx); err != nil {
			return err
		}
		m.emitResyncEvent("from the restored data", "it catches up from the archive")
	} else {
		kept, err := m.copyOldData(ctx, size)
		if err != nil {
			return err
		}
		m.emitResyncEvent("by restore_backup", "a backup replaces the old data"+kept)
	}
	var restoreCommand string
	err := m.guardDataOverwrite(ctx, func() error {
		if m.request.From == FromBackup {
			if err := m.runRestoreBackup(ctx); err != nil {
				// With these files, the remains would be taken for an operator's restore.
				return errors.Join(err, removeIfPresent(m.dataDir, recoverySignal), removeIfPresent(m.dataDir, backupLabel))
			}
		}
		restoreCommand = m.restoreCommand()
		return removeIfPresent(m.dataDir, recoverySignal)
	})
	if err != nil || restoreCommand == "" {
		return err
	}
	return m.catchUpFromArchive(ctx, restoreCommand)
}

func (m *resyncJob) runRestoreBackup(ctx context.Context) error {
	if !m.request.Delta {
		if err := m.deleteOldData(ctx); err != nil {
			return err
		}
	}
	if err := makePostgresDir(m.dataDir, 0o700); err != nil {
		return err
	}
	if err := removeIfPresent(m.dataDir, "postmaster.pid"); err != nil {
		return err
	}
	if err := m.runRestoreBackupCommand(ctx); err != nil {
		return err
	}
	if err := m.checkRestoredDatabase(ctx); err != nil {
		return err
	}
	if m.rec.WAL != "" && m.externalWALDir() == "" { // Backup programs restore pg_wal as a plain directory.
		if err := m.runScript(ctx, `find "$2" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -r {} +
			find "$1" -mindepth 1 -maxdepth 1 -exec mv -t "$2" {} +; rmdir "$1"; ln -s "$2" "$1"`, m.walDir(), m.rec.WAL); err != nil {
			return err
		}
	}
	_, err := m.runAsPostgres(ctx, m.copyLane(), m.programPath("initdb"), "--sync-only", "--pgdata", m.dataDir)
	return err
}

// runRestoreBackupCommand runs the command in restore_backup for as long as it makes progress.
func (m *resyncJob) runRestoreBackupCommand(ctx context.Context) error {
	programs, err := m.node.Programs()
	if err != nil {
		return err
	}
	j, argv, err := m.userCommand(process.Job{Resource: m.copyLane(), Action: "restore_backup"}, restoreBackupCommand(m.view))
	if err != nil {
		return err
	}
	files := fileProgress(append([]string{m.dataDir, m.rec.WAL}, m.primary.Tablespaces...)...)
	out, err := programs.RunWhileWorking(ctx, withProgram(j, argv), restoreStallLimit, files)
	return cmp.Or(err, exitError(j, out))
}

func (m *resyncJob) checkRestoredDatabase(ctx context.Context) error {
	if err := m.refreshControlData(ctx); err != nil || m.control.system == m.primary.System {
		return err
	}
	return fmt.Errorf("%s does not contain a backup of the primary's database", m.dataDir)
}

// catchUpFromArchive replays the archive along the primary's history, and stops the server. The fetched files stay in
// pg_wal, so the server then starts and is verified like any other standby.
func (m *resyncJob) catchUpFromArchive(ctx context.Context, restoreCommand string) error {
	d := &dbServer{diskState: m.diskState, cluster: m.cluster}
	defer d.disconnect()
	if err := d.load(ctx); err != nil {
		return err
	}
	recovery := settings{"restore_command": restoreCommand, "recovery_target_timeline": fmt.Sprint(m.primary.Timeline)}
	if err := d.configure(m.view, roleConfig{recovery: recovery, primaryRules: m.primary.Rules}); err != nil {
		return err
	}
	var files []string
	changedAt, err := time.Now(), d.startServer(ctx)
	if err == nil {
		err = d.watchReplay(ctx, func(text string) { m.progress.Store(&text) }, func() bool {
			st := d.queryStatus(ctx)
			if now := listDir(d.archiveStatusDir()); st.isResponsive() || !slices.Equal(now, files) {
				files, changedAt = now, time.Now()
			}
			if d.hasInsufficientLimits(ctx, st) {
				_ = d.startServer(ctx) // watchReplay notices a failure.
			}
			return st.drained || time.Since(changedAt) > catchUpPatience
		})
	}
	stopErr := d.stopAfterReplay(ctx, err)
	if errors.Is(err, meter.ErrStalled) {
		return stopErr // The primary may still have the remaining WAL.
	}
	return cmp.Or(err, stopErr)
}
