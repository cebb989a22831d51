package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Start promotes this node's replica, or adopts it if it is already the primary.
func (d *Database) Start(ctx context.Context, epoch ids.Epoch, _ bool) error {
	if d.node.Shadow {
		return errors.New("picket does not promote replicas in shadow mode")
	}
	d.stopBackgroundWork()
	d.monitorFailed = false
	if err := d.load(ctx); err != nil {
		return err
	}
	v := d.cluster.View()
	if v.Epoch != epoch {
		return errOwnershipEnded
	}
	d.applyDeclared(ctx, v, serverStatus{})
	if d.needsInitialAdoption(v) {
		if err := d.adoptExistingDatabase(ctx, v); err != nil {
			return err
		}
	}
	if why := d.dataLossReason(); why != "" {
		return errors.New(why)
	}
	if err := d.checkStopPosition(ctx, v); err != nil {
		return err
	}
	st := d.queryStatus(ctx)
	if !st.primary {
		if err := d.promote(ctx, v, epoch, st); err != nil {
			return err
		}
		// Clients should not wait for pg_controldata. The next load reads the other fields.
		d.control.state, d.control.raw = "in production", nil
	}
	d.guardServer()
	// The promotion has removed standby.signal. The server reads the file only when it starts, so it can be
	// restored now.
	if err := d.createStandbySignal(); err != nil {
		return err
	}
	if err := d.createRoles(ctx); err != nil {
		return fmt.Errorf("cannot create picket's database roles: %w", err)
	}
	// The checkpoint after a promotion is spread over minutes. A crash before it completes would force this
	// node to be reinitialized, so request an immediate one.
	if disk := d.diskState; !d.has(rewindFindsTimeline) && (!st.primary || d.control.minRecoveryTimeline > d.control.timeline) {
		d.promotionCheckpoint = startTask(d.cluster, func(ctx context.Context) (int64, error) { return disk.checkpointAndSelect(ctx, "0") })
	}
	if err := d.updateRecord(func(r *replicaRecord) { r.Epoch, r.PrimaryEpoch, r.Promoted, r.DataDir = epoch, epoch, true, d.dataDir }); err != nil {
		return err
	}
	d.forgetInheritedLimits()
	if v = d.cluster.View(); v.Epoch == epoch {
		d.inSync.tendPrimary(ctx, v) // The next Tend reports any problem.
	}
	return nil
}

// adoptExistingDatabase puts the existing local database under picket's management. A database that was a primary is not
// started as a standby and promoted, so it keeps the contents of its unlogged tables.
func (d *Database) adoptExistingDatabase(ctx context.Context, v resources.View) error {
	d.rec = replicaRecord{}
	restart := !exists(filepath.Join(d.dataDir, "standby.signal")) && (d.control.state == "shut down" || d.control.state == "in production")
	if d.isRunningPrimary() {
		why, err := d.settingsNeedingRestart(ctx)
		if err != nil {
			return err
		}
		if why == "" && d.mustRestartToBeCovered() {
			why = "the service deadline"
		}
		restart = why != ""
		if restart {
			d.node.Log.Warn("restarting the database to apply its settings",
				"code", reason.DatabaseRestarted, "resource", d.id, "settings", why)
			_ = removeFileIn(d.dataDir, "standby.signal")
		}
	}
	if err := d.configure(v, roleConfig{syncStandbys: withMinStandbys(nil, v)}); err != nil {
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
	stamp, err := d.writeNewStamp()
	if err != nil {
		return err
	}
	return d.updateRecord(func(r *replicaRecord) {
		r.System, r.Accepted, r.Stamp = d.control.system, v.Accepted, stamp
		if v.Version == uint64(v.Epoch) { // This grant created the first in-sync set, so no standby has followed picket yet.
			return
		}
		// The data may come from a backup. A standby can then be further along a timeline with the same number,
		// and PostgreSQL would let it follow. Recording this epoch for every timeline forces all standbys to
		// take a new base backup (see primaryInfo.divergence).
		newest, _ := d.readTimelineHistory()
		r.Made = map[int64]ids.Epoch{}
		for timeline := range max(newest, d.control.timeline) {
			r.Made[timeline+1] = v.Epoch
		}
	})
}

// promote turns the standby into a primary, or lets a stopped primary resume.
// With synchronous replication, even its first commit waits for all
// other nodes of the in-sync set.
func (d *Database) promote(ctx context.Context, v resources.View, epoch ids.Epoch, st serverStatus) error {
	if !v.Node(v.Self).Complete {
		return fmt.Errorf("%s may lack acknowledged writes", v.Self)
	}
	working := slices.DeleteFunc(otherNodes(v), func(p resources.Peer) bool { return !p.Complete || unavailableReason(p) != "" })
	for _, p := range otherNodes(v) {
		if why := unavailableReason(p); p.Complete && why != "" && !v.KeepsStalled(p, len(working)) {
			d.inSync.tryExcludeFromInSyncSet(ctx, p.Name, why, 0, true)
		}
	}
	current := d.cluster.View()
	if current.Epoch != epoch {
		return errOwnershipEnded
	}
	var names []ids.Node
	for _, p := range otherNodes(current) {
		if p.Complete && d.MaxLoss == 0 {
			names = append(names, p.Name)
		}
	}
	d.slots.prepareSlotsForPromotion(ctx, v, st)
	slotStandbys := withInSyncStandbys(names, d.cluster.View())
	names = withMinStandbys(names, current)
	role := roleConfig{syncStandbys: names, slotStandbys: slotStandbys}
	if d.canResume(v, st) {
		return d.resume(ctx, v, epoch, role)
	}
	d.takeOverArchiveBacklog(v, st)
	if err := d.configure(v, role); err != nil {
		return err
	}
	var err error
	lowered := d.loweredLimits(ctx, v)
	if lowered != nil && d.startWithLoweredLimits(ctx, lowered) == nil {
		d.node.Log.Info("restarting the database with lower limits", "code", reason.DatabaseRestarted, "resource", d.id, "settings", lowered)
	} else if lowered == nil && st.isResponsive() && !d.mayHavePartialSegments() && len(d.unboundAddresses()) == 0 {
		err = d.inSync.awaitSyncStandbyConfig(ctx, names)
		// The slots retain the WAL from before the promotion. tendPrimary creates any that are missing.
		_, _ = d.reconcileSlots(ctx, otherNodes(v))
	} else if err = d.createStandbySignal(); err == nil {
		err = d.startServer(ctx) // Only a restart guarantees that an unresponsive server has loaded the standby names.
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
	// A server exits during its promotion if the WAL needs higher limits than it was started with. pg_control has those by then.
	before := d.control.limits
	err = d.requestPromotion(ctx)
	if err != nil && ctx.Err() == nil && d.refreshControlData(ctx) == nil && (lowered != nil || st.paused || !maps.Equal(before, d.control.limits)) {
		// The server may already have chosen its timeline, and would not choose the same one again.
		if now, _ := d.readTimelineHistory(); now == newest && d.createStandbySignal() == nil && d.startServer(ctx) == nil {
			err = d.requestPromotion(ctx)
		}
	}
	return err
}

// requestPromotion tells the server to end its recovery, and waits until it is a primary.
func (d *Database) requestPromotion(ctx context.Context) error {
	requested := false
	d.guardServer()
	_, err := d.awaitStatus(ctx, func(st serverStatus) bool {
		var err error
		switch {
		case requested:
		case st.isResponsive():
			_, err = d.query(ctx, "select pg_promote(false)")
		case !d.acceptsPromotionRequest():
			return false
		default:
			_, err = d.runAsPostgres(ctx, d.id, d.programPath("pg_ctl"), "promote", "--no-wait", "--pgdata", d.dataDir)
		}
		requested = err == nil
		d.endReplayConflicts(ctx, st)
		return st.isResponsive() && st.primary
	})
	return err
}

// Stop demotes the replica by stopping a server that is a primary or may become one. Tend then starts it again
// as a standby. The decision to stop does not depend on the view, which names no owner until a restarted daemon
// has read the log.
func (d *Database) Stop(ctx context.Context) error { return d.demote(ctx, true) }

// CleanUp is like Stop, except that on a node that does not own the group it leaves a database alone that
// picket has not taken over.
func (d *Database) CleanUp(ctx context.Context) error {
	v := d.cluster.View()
	return d.demote(ctx, v.Owner == v.Self)
}

// demote implements Stop and CleanUp. If owner is set, it also stops a database that picket has not taken over.
func (d *Database) demote(ctx context.Context, owner bool) error {
	if d.node.Shadow {
		return nil
	}
	replayed := d.inSync.replayedByStandbys(d.cluster.View())
	asyncSenders := d.inSync.snapshot.Load().asyncSenders(d.cluster.View())
	d.stoppedAt = state.Position{}
	d.resetPrimaryState()
	end, _ := ctx.Deadline()
	loading, cancel := context.WithTimeout(ctx, max(time.Second, time.Until(end)/8))
	defer cancel()
	err := d.load(loading)
	if loadFailed := err != nil; !d.rec.Promoted && !errors.Is(err, errRecordUnreadable) {
		if !d.isManaged() && !owner && (!loadFailed || d.rec.System == "") {
			return nil // This is not the group's database.
		}
		// A standby need not be stopped. After a failed load, however, the state may be out of date.
		if !loadFailed && d.isManaged() && d.control.state == "in archive recovery" && !exists(filepath.Join(d.dataDir, "promote")) {
			return nil
		}
	}
	defer d.slots.dismissConsumers(ctx).stop()
	d.disconnect()
	promotedExternally := !d.rec.Promoted && d.isRunningPrimary()
	if d.isManaged() && d.restoreEvidence() == "" {
		_ = d.createStandbySignal() // An error is harmless, because picket writes the file again before it starts a standby.
	}
	v := d.cluster.View()
	handover := d.isHealthyAsyncPrimary(v)
	if handover {
		// The flag matters only if the daemon exits during the stop.
		_ = d.updateRecord(func(r *replicaRecord) { r.HandingOver = true })
	}
	defer d.dismissAsyncSenders(asyncSenders).stop()
	d.commits.endSessions(func(int) bool { return true })
	if err := d.stopServerWith(ctx, shutdownMode(d.rec, v, handover)); err != nil {
		return err
	}
	d.unconfine(ctx)
	if handover {
		for _, n := range d.excludeStandbysLackingWAL(ctx, v) {
			delete(replayed, n)
		}
	}
	d.stoppedAt = d.findStopPosition(ctx, v, replayed)
	_ = d.updateRecord(func(r *replicaRecord) { // If this fails, a standby is at worst stopped once more.
		if promotedExternally {
			r.Epoch = 0 // Nothing is known about the timeline of that promotion.
		}
		r.Promoted, r.HandingOver = false, false
	})
	return nil
}

// probeInterval is how often the health check opens a new connection. The persistent connection keeps working
// when the postmaster hangs.
const probeInterval = 5 * time.Second

// Monitor checks that the server responds and is a primary.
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
	r, err := d.query(ctx, "select pg_is_in_recovery(), "+positionWhileFlushing)
	if err == nil && time.Since(d.lastProbeAt) > probeInterval {
		c, e := d.connect(ctx)
		if err = e; err == nil {
			d.lastProbeAt, _ = time.Now(), c.Close(ctx)
		}
	}
	switch {
	// After startWithLoweredLimits, a server that has crashed into recovery accepts no connections (cannot_connect_now).
	case err == nil && r[0][0] == "t", sqlState(err) == "57P03" && d.control.state == "in archive recovery":
		return cmp.Or(d.standby.primaryExitErr, errors.New("the server crashed or was restarted and is now read-only"))
	case err == nil:
		return d.flush.check(r[0][1], time.Now())
	case sqlState(err) == "53300": // too_many_connections
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case d.standby.primaryExitErr != nil:
		return d.standby.primaryExitErr
	case postmasterPID(d.processes()) == 0:
		return d.notRunningError()
	case errors.Is(err, context.DeadlineExceeded):
		return unresponsiveError{d.processes()}
	}
	return fmt.Errorf("%w: %w", resources.ErrUnsure, err)
}

// unresponsiveError is the inconclusive result of a health check that the server with these processes has not answered.
type unresponsiveError struct{ processes []serverProcess }

func (e unresponsiveError) Unwrap() error { return resources.ErrUnsure }

func (e unresponsiveError) Error() string {
	has := func(states string) bool {
		return slices.ContainsFunc(e.processes, func(p serverProcess) bool { return strings.IndexByte(states, p.state) >= 0 })
	}
	switch {
	case has("Tt"):
		return "the server does not respond, and a signal or a debugger has suspended some of its processes"
	case has("D"):
		return "the server does not respond, and some of its processes are waiting for a disk"
	}
	return "the server is running, but does not respond"
}

// Checks implements resources.MonitorAdvisor. The timeout allows for the time that a busy server needs to
// accept a connection.
func (d *Database) Checks(context.Context) (every, timeout time.Duration) {
	return defaultInterval, 2 * queryTimeout
}

// resetPrimaryState discards the state that is kept for a primary, and stops its background tasks.
func (d *Database) resetPrimaryState() {
	d.inSync.reset()
	d.flush = flushWatch{}
	d.commits.stopWatcher()
	d.promotionCheckpoint.stop()
	d.subscriptions.reset()
	d.slots.ledgerWrite.stop()
	d.slots.ledgerWrite = nil
}
