package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// Start promotes this node's copy, or takes it over where it is the primary.
func (d *Database) Start(ctx context.Context, epoch ids.Epoch, _ bool) error {
	if d.node.Shadow {
		return errors.New("picket does not promote replicas in shadow mode")
	}
	_ = d.Close()
	d.monitorFailed = false
	if err := d.load(ctx); err != nil {
		return err
	}
	v := d.cluster.View()
	if d.needsTakeover(v) {
		if err := d.takeOver(ctx, v); err != nil {
			return err
		}
	}
	if why := d.dataLossReason(); why != "" {
		return errors.New(why)
	}
	if st := d.queryStatus(ctx); !st.primary {
		if err := d.promote(ctx, v, epoch, st); err != nil {
			return err
		}
		if err := d.readControl(ctx); err != nil {
			return err
		}
	}
	// The server has removed the file, and looks for it only when it starts.
	if err := d.markStandby(); err != nil {
		return err
	}
	if err := d.createRoles(ctx); err != nil {
		return fmt.Errorf("cannot create picket's database roles: %w", err)
	}
	// The checkpoint of a promotion is spread over minutes, and until its end a crash would cost this node a new copy.
	if disk := d.diskState; d.Version < 16 && d.control.minRecoveryTimeline > d.control.timeline {
		d.promotionCheckpoint = startTask(d.cluster, func(ctx context.Context) (int64, error) { return disk.checkpoint(ctx, "0") })
	}
	if err := d.updateRecord(func(r *replicaRecord) { r.Epoch, r.Promoted = epoch, true }); err != nil {
		return err
	}
	d.tendPrimary(ctx, d.cluster.View()) // what is wrong the next Tend tells
	return nil
}

// takeOver makes the database that is here picket's. One that was a primary is not promoted: it keeps its unlogged tables.
func (d *Database) takeOver(ctx context.Context, v resources.View) error {
	d.rec = replicaRecord{}
	restart := !exists(filepath.Join(d.dataDir, "standby.signal")) && (d.control.state == "shut down" || d.control.state == "in production")
	if d.isRunningPrimary() {
		why, err := d.settingsNeedingRestart(ctx)
		if err != nil {
			return err
		}
		restart = why != ""
		if restart {
			d.node.Log.Warn("restarting the database to apply its settings",
				"code", reason.DatabaseRestarted, "resource", d.id, "settings", why)
			_ = removeFileIn(d.dataDir, "standby.signal")
		}
	}
	if err := d.configure(v, roleConfig{}); err != nil {
		return err
	}
	if restart {
		if err := d.startServer(ctx); err != nil {
			return err
		}
		if _, err := d.awaitStatus(ctx, serverStatus.isResponsive); err != nil {
			return err
		}
	}
	return d.updateRecord(func(r *replicaRecord) {
		r.System, r.Accepted = d.control.system, v.Accepted
		if v.Version == uint64(v.Epoch) { // This grant made the first set, so no standby has followed picket yet.
			return
		}
		// The data may come from a backup. A standby can then be further on a timeline of the same number, and PostgreSQL
		// would let it follow. Claiming every timeline for this epoch gives all standbys a new base backup (offer.divergence).
		newest, _ := d.readTimelineHistory()
		r.Made = map[int64]ids.Epoch{}
		for timeline := range max(newest, d.control.timeline) {
			r.Made[timeline+1] = v.Epoch
		}
	})
}

// awaitStatus waits until the server is as wanted.
func (d *Database) awaitStatus(ctx context.Context, wanted func(serverStatus) bool) (st serverStatus, err error) {
	if !pollUntil(ctx, func() bool { st = d.queryStatus(ctx); return !st.isRunning() || wanted(st) }) {
		return st, errors.New("the server did not finish recovery in time: increase start_timeout")
	}
	if !st.isRunning() {
		return st, d.exitError()
	}
	return st, nil
}

// promote makes the standby a primary whose first commit already waits for all other nodes of the set.
func (d *Database) promote(ctx context.Context, v resources.View, epoch ids.Epoch, st serverStatus) error {
	if !v.Node(v.Self).Complete {
		return fmt.Errorf("%s may lack acknowledged writes", v.Self)
	}
	for _, p := range otherNodes(v) {
		if why := unavailableReason(p); p.Complete && why != "" {
			d.tryExclude(ctx, p.Name, why, 0)
		}
	}
	var names []ids.Node
	for _, p := range otherNodes(d.cluster.View()) {
		if p.Complete && d.MaxLoss == 0 {
			names = append(names, p.Name)
		}
	}
	if err := d.configure(v, roleConfig{syncStandbys: names}); err != nil {
		return err
	}
	var err error
	if st.isResponsive() {
		err = d.awaitSyncStandbys(ctx, names)
		_, _ = d.reconcileSlots(ctx, otherNodes(v)) // they hold the WAL from before the promotion; lead makes those that lack
	} else if err = d.markStandby(); err == nil {
		err = d.startServer(ctx) // only by its start is one that cannot be asked known to have the names
	}
	if err != nil {
		return err
	}
	newest, _ := d.readTimelineHistory()
	err = d.updateRecord(func(r *replicaRecord) {
		if r.Made == nil {
			r.Made = map[int64]ids.Epoch{}
		}
		r.Made[newest] = cmp.Or(r.Made[newest], r.Epoch)
		r.Made[newest+1], r.Epoch, r.Promoted = epoch, epoch, true
	})
	if err != nil {
		return err
	}
	requested := false
	_, err = d.awaitStatus(ctx, func(st serverStatus) bool {
		var err error
		switch {
		case requested:
		case st.isResponsive():
			_, err = d.query(ctx, "select pg_promote(false)")
		default:
			_, err = d.runAsPostgres(ctx, d.id, d.programPath("pg_ctl"), "promote", "--no-wait", "--pgdata", d.dataDir)
		}
		requested = err == nil
		return st.isResponsive() && st.primary
	})
	return err
}

// awaitSyncStandbys waits until the server has read that commits are to wait for these.
func (d *Database) awaitSyncStandbys(ctx context.Context, names []ids.Node) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if !pollUntil(ctx, func() bool {
		active, _, err := d.querySyncStandbys(ctx)
		return err == nil && formatStandbyNames(active) == formatStandbyNames(names)
	}) {
		return fmt.Errorf("the server has not applied %s/%s: run 'select * from pg_file_settings' and look for an error or for a "+
			"later file that overrides it", d.configDir, confFile)
	}
	return nil
}

// Stop demotes: it ends a server that is a primary, or may become one. Tend starts it again as a standby. It does not
// consult the view, which names no owner while a restarted daemon has not read the log.
func (d *Database) Stop(ctx context.Context) error { return d.demote(ctx, true) }

// CleanUp is Stop, except that it leaves a database alone that picket has not taken over.
func (d *Database) CleanUp(ctx context.Context) error {
	v := d.cluster.View()
	return d.demote(ctx, v.Owner == v.Self)
}

func (d *Database) demote(ctx context.Context, owner bool) error {
	if d.node.Shadow {
		return nil
	}
	d.resetPrimaryState()
	end, _ := ctx.Deadline()
	loading, cancel := context.WithTimeout(ctx, max(time.Second, time.Until(end)/8))
	defer cancel()
	err := d.load(loading)
	if loadFailed := err != nil; !d.rec.Promoted && !errors.Is(err, errRecordUnreadable) {
		if !d.isManaged() && !owner && (!loadFailed || d.rec.System == "") {
			return nil // not the group's database
		}
		// After a failed load, the state may be out of date.
		if !loadFailed && d.isManaged() && d.control.state == "in archive recovery" && !exists(filepath.Join(d.dataDir, "promote")) {
			return nil
		}
	}
	d.disconnect()
	promotedExternally := !d.rec.Promoted && d.isRunningPrimary()
	if d.isManaged() {
		_ = d.markStandby() // picket starts none without it
	}
	v := d.cluster.View()
	handover := d.needsHandover(v)
	if handover {
		_ = d.updateRecord(func(r *replicaRecord) { r.HandingOver = true }) // It matters only if the daemon ends during the stop.
	}
	if err := d.stopServer(ctx); err != nil {
		return err
	}
	if handover {
		d.handOver(ctx, v)
	}
	_ = d.updateRecord(func(r *replicaRecord) { // at worst a standby is stopped once more
		if promotedExternally {
			r.Epoch = 0 // nothing is known of its timeline
		}
		r.Promoted, r.HandingOver = false, false
	})
	return nil
}

// probeInterval is how often the monitor makes a connection: the one that is kept outlives a postmaster that hangs.
const probeInterval = 5 * time.Second

// Monitor checks that the primary answers.
func (d *Database) Monitor(ctx context.Context) error {
	err := d.checkPrimary(ctx)
	if !errors.Is(err, resources.ErrNotAsked) {
		d.monitorFailed = err != nil
	}
	return err
}

func (d *Database) checkPrimary(ctx context.Context) error {
	if d.dataDir == "" || d.node.Shadow {
		if err := d.load(ctx); err != nil {
			return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
		}
	}
	if d.node.Shadow && d.isRunningPrimary() {
		return nil
	}
	if !exists(filepath.Join(d.dataDir, "global/pg_control")) {
		return fmt.Errorf("%s contains no database", d.dataDir)
	}
	r, err := d.query(ctx, "select pg_is_in_recovery()")
	if err == nil && time.Since(d.lastProbeAt) > probeInterval {
		c, e := d.connect(ctx)
		if err = e; err == nil {
			d.lastProbeAt, _ = time.Now(), c.Close(ctx)
		}
	}
	switch {
	case err == nil && r[0][0] == "t":
		return cmp.Or(d.primaryExitErr, errors.New("the server crashed or was restarted and is now read-only"))
	case err == nil:
		return nil
	case sqlState(err) == "53300": // too_many_connections
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case d.primaryExitErr != nil:
		return d.primaryExitErr
	case postmasterPID(d.processes()) == 0:
		return d.exitError()
	}
	return fmt.Errorf("%w: %w", resources.ErrUnsure, err)
}

// Checks gives a check the time that a busy server takes for a connection.
func (d *Database) Checks(context.Context) (every, timeout time.Duration) {
	return defaultInterval, 2 * queryTimeout
}
