package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Database is this node's replica of a PostgreSQL cluster. It implements resources.Replica by promoting and demoting the
// server, and passes every other job to one of its parts.
type Database struct {
	dbServer
	standby  standby
	inSync   inSyncKeeper
	commits  commitHolder
	slots    slotKeeper
	recovery recoveryRunner
	monitors monitors
	warnings warnings
	unlogged unloggedScan
	lineage  lineageKeeper
	// snapshot is a copy of the diskState at the last Tend or Halt, for use by Answer.
	snapshot atomic.Pointer[diskState]
	// allowsEmpty is set from RequestAllowEmpty until the first grant.
	allowsEmpty atomic.Bool
	port        atomic.Uint32 // of the latest server

	// The following fields are used on a primary.
	validHBA            atomic.Pointer[string] // the last text of pg_hba.conf that the server has parsed without an error
	promotionCheckpoint *task[int64]           // the first checkpoint after a promotion
	lastProbeAt         time.Time              // when Monitor last opened a new connection
	flush               flushWatch
	monitorFailed       bool           // the latest health check failed
	stoppedAt           state.Position // see StopPosition
	subscriptions       subscriptionKeeper
}

// dbServer queries and configures the local server, whatever its role. The parts of a Database share one, and a background
// task that runs a server has its own.
type dbServer struct {
	diskState
	cluster  resources.Cluster
	conn     *pgconn.PgConn
	reloaded bool // configure has signalled any running server at least once
	// userSlots is the latest successful result of queryUserSlots.
	userSlots userSlots
	// slotErr is why the latest reconcileSlots could not create or drop a slot.
	slotErr  error
	listener listener
	markedAt time.Time // see markTimeForDelayedReplicas
}

func newDatabase(disk diskState, cluster resources.Cluster) *Database {
	d := &Database{dbServer: dbServer{diskState: disk, cluster: cluster}}
	server := &d.dbServer
	d.standby = standby{dbServer: server, monitors: &d.monitors}
	d.commits = commitHolder{dbServer: server, held: map[int]*heldCommit{}}
	d.inSync = inSyncKeeper{dbServer: server, commits: &d.commits, trackers: map[ids.Node]*standbyTracker{}}
	d.slots = slotKeeper{dbServer: server}
	d.recovery = recoveryRunner{dbServer: server}
	d.monitors.archive = archiveKeeper{dbServer: server}
	return d
}

var (
	_ resources.Replica  = (*Database)(nil)
	_ resources.Answerer = (*Database)(nil)
	_ resources.Examiner = (*Database)(nil)
	_ resources.Cleaner  = (*Database)(nil)
)

func readyStatus() resources.ReplicaStatus { return resources.ReplicaStatus{Is: state.CopyReady} }
func busyStatus(why string) resources.ReplicaStatus {
	return resources.ReplicaStatus{Is: state.CopyBusy, Why: why}
}

// failedStatus returns the status after a step has returned err. A creation that has outlasted its step has not failed.
func failedStatus(err error) resources.ReplicaStatus {
	if errors.Is(err, errStillCreating) {
		return busyStatus(err.Error())
	}
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// Tend maintains the in-sync set on the primary, and keeps a standby running on the other nodes.
func (d *Database) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	c := d.tendServer(ctx, v)
	c.Conditions = append(c.Conditions, d.standby.asyncConditions(v, time.Now())...)
	return c
}

func (d *Database) tendServer(ctx context.Context, v resources.View) resources.ReplicaStatus {
	defer d.publishSnapshot()
	d.recovery.halted.Store(false)
	if err := d.standby.awaitCreation(ctx); err != nil {
		return failedStatus(err)
	}
	if c, working := d.recovery.poll(v); working {
		return c
	}
	if c, working := d.standby.pollResync(v); working {
		return c
	}
	if c, working := d.standby.pollReinit(ctx, v); working {
		return c
	}
	loadErr := d.load(ctx)
	if err := d.checkCreationFinished(); err != nil {
		return failedStatus(err)
	}
	if errors.Is(loadErr, errControlDamaged) {
		return failedStatus(fmt.Errorf("%w; to rebuild the replica, run: %s", loadErr, reinitAdvice(v)))
	} else if loadErr != nil {
		return failedStatus(loadErr)
	}
	if !v.Founded {
		return d.reportInitialData(ctx, v)
	}
	d.allowsEmpty.Store(false)
	d.lineage.stop()
	if d.needsInitialAdoption(v) {
		return resources.ReplicaStatus{Is: state.CopyReady, Primary: d.isRunningPrimary(), RefusesClients: true}
	}
	if why := d.dataLossReason(); why != "" {
		d.resetPrimaryState()
		return d.standby.tendLostReplica(ctx, v, why)
	}
	if !d.node.Shadow {
		positionErr := d.recordCheckpointPosition(ctx, v)
		stampErr := d.maintainStamp()
		dirErr := d.recordWALDir()
		if err := cmp.Or(positionErr, stampErr, dirErr); err != nil {
			d.node.Log.Warn("failed to record the WAL position of the replica",
				"code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
		}
	}
	st := d.queryStatus(ctx)
	if !st.isResponsive() { // Maintenance mode may have begun while the query was waiting.
		v.Passive = v.Passive || d.cluster.View().Passive
	}
	if st.isResponsive() {
		d.guardServer()
	}
	if st.primary {
		d.commits.tendHeldCommits(ctx, v)
	}
	d.recordWorkingSettings(ctx, st)
	d.applyDeclared(ctx, v, st)
	d.recordWorkingRevision(v, st)
	slotsObserved := d.slots.observeSlots(ctx, st)
	c := readyStatus()
	switch {
	case !v.Passive && d.canResume(v, st):
		d.resetPrimaryState()
		c = d.tendResumable(v)
	case !st.primary:
		d.resetPrimaryState()
		if st.server != serverUnresponsive {
			d.settleOwnArchive(v)
		}
		c = d.standby.tendNonPrimary(ctx, v, st)
		disk := d.diskState
		d.standby.snapshot.Store(&disk)
	case v.Owner == v.Self && d.rec.Epoch == v.Epoch && !d.node.Shadow:
		c = d.inSync.tendPrimary(ctx, v)
		d.markTimeForDelayedReplicas(ctx, v, st)
	}
	c.Primary, c.RefusesClients, c.Unapplied = st.primary, !st.isResponsive(), st.received-st.replayed
	c.Unreplicated = d.unreplicatedData(v, st)
	c.Conditions = slices.Concat(d.pollConditions(v, st), d.slots.tendSlots(ctx, v, st, slotsObserved), d.tendSubscriptions(ctx, v, st))
	d.warnings = d.warnings.update(st, d.volumes())
	d.warnings.replayBacklog = d.warnings.replayBacklog && v.Node(v.Self).Delay == 0
	d.warnings.missingLocales, d.warnings.lacksSlots = d.monitors.configuration.result.own.MissingLocales, d.slots.lacksCopies
	if d.warnings.lacksAddress = ""; !st.primary && d.listener.lacks != "" {
		d.warnings.lacksAddress, c.RefusesClients = d.listener.lacks, true
	}
	d.warnings.hang = ""
	if d.standby.resync == nil && d.standby.machine.hangs(st, time.Now()) {
		d.warnings.hang = unresponsiveError{d.processes()}.Error()
		if c.Is == state.CopyBusy {
			c.Why = d.warnings.hang
		}
	}
	if c.Is == state.CopyReady {
		c.Why = d.warnings.String()
		if d.warnings.lacksSlots {
			c.Cause = state.CauseMissingSlots
		}
	}
	c.Conditions = append(c.Conditions, d.capacityConditions(ctx, v, st, time.Now())...)
	if err := d.standby.trackAsyncProgress(v, st, &c, time.Now()); err != nil {
		d.node.Log.Warn("failed to record the progress of an asynchronous replica", "code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
	}
	return c
}

// reportInitialData reports which data this node has before the first grant. The origin includes the node's
// name, so no two nodes report the same origin: only a primary can know that a standby has all its data. If no
// node has data, the group's first node offers an empty cluster, unless some node has had a database.
func (d *Database) reportInitialData(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if !d.node.Shadow {
		if err := d.retireRecord(); err != nil {
			return failedStatus(err)
		}
	}
	c := readyStatus()
	async, wasAsync := d.readAsyncRecord()
	// An asynchronous node that is absent must not hold up the first start.
	hasNoData := func(p resources.Peer) bool {
		return p.Copy.Is == state.CopyBusy || p.Async && p.Copy.Is != state.CopyReady
	}
	switch {
	case d.awaitsRecovery():
		return d.restoredStatus(v, d.restoreEvidence())
	case d.hasUnfinishedResync():
		return busyStatus(d.dataLossReason())
	case wasAsync && d.control.system != "" && !d.isRunningPrimary(): // Without an origin, it is promoted only after accept-loss.
		c.Cause, c.Async, c.Position, c.RefusesClients = state.CauseAsync, async.AsyncProgress, async.Received, true
		return c
	case d.control.system != "" && !d.hasNoUserData():
		c.Primary = d.isRunningPrimary()
	case !d.allowsEmpty.Load() && d.formerDatabase(v) != "": // The first node offers nothing while another one is ready.
		c.Why, c.RefusesClients = "it has no data, but "+d.formerDatabase(v), true
		return c
	case len(v.Nodes) == 0 || v.Nodes[0].Name != v.Self || len(slices.DeleteFunc(otherNodes(v), hasNoData)) > 0:
		return busyStatus("the replica has no data yet")
	case d.lacksCluster() && !v.Passive:
		if err := d.standby.createPostgresCluster(ctx, "5432"); err != nil {
			return failedStatus(err)
		}
	}
	if d.control.system == "" {
		return busyStatus(d.dataLossReason())
	}
	c.Origin, c.RefusesClients = "the database "+d.control.system+" on "+string(v.Self), true
	d.addLineage(&c, v)
	return c
}

// needsInitialAdoption reports whether this node's data was chosen as it is, by the first grant or by an operator, and
// Start has not taken it over yet.
func (d *Database) needsInitialAdoption(v resources.View) bool {
	return v.Node(v.Self).Complete && d.control.system != "" && !d.hasUnfinishedResync() &&
		!slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Complete }) &&
		(d.rec.System == "" || d.dataLossReason() != "" && v.Accepted > d.rec.Accepted) && !d.awaitsRecovery()
}

// Halt stops the standby. It leaves a database running that picket has not taken over.
func (d *Database) Halt(ctx context.Context) error {
	d.stopBackgroundWork()
	defer d.publishSnapshot()
	defer d.commits.closeTrap(0)
	unknown := errors.Is(d.load(ctx), errRecordUnreadable)
	if d.node.Shadow {
		return nil
	}
	var copyErr error
	if programs, err := d.node.Programs(); err == nil { // A daemon that was killed may have left a copy running.
		copyErr = programs.TerminateAll(ctx, d.copyLane())
	}
	if !unknown && (d.rec.System == "" || d.control.system != "" && !d.isManaged()) {
		return copyErr
	}
	return errors.Join(d.stopServer(ctx), copyErr)
}

// Close stops all background work and closes the connection. The server keeps running.
func (d *Database) Close() error {
	d.stopBackgroundWork()
	d.commits.closeTrap(trapLinger)
	return nil
}

func (d *Database) stopBackgroundWork() {
	d.resetPrimaryState()
	d.monitors.stop()
	d.lineage.stop()
	d.standby.reset()
	d.recovery.cancel()
	d.disconnect()
}

var _ resources.ClientServer = (*Database)(nil)

// ClientPort implements resources.ClientServer.
func (d *Database) ClientPort() uint16 { return uint16(d.port.Load()) }

// guardServer prepares for the isolation of the running server, whatever its role, so that a promotion leaves no gap.
func (d *Database) guardServer() {
	const pidLine, portLine = 0, 3
	if lines := strings.Split(d.dataFile("postmaster.pid"), "\n"); len(lines) > portLine {
		d.port.Store(uint32(parseInt(lines[portLine])))
		d.commits.setTrap(int(parseInt(lines[pidLine])))
	}
}

// flushStallLimit is how long one write of WAL may take. It is far above the pauses of a busy disk, which a restart would only prolong.
const flushStallLimit = 20 * time.Second

// positionWhileFlushing is an SQL expression for the end of a primary's flushed WAL. It is null unless a process is waiting for that disk.
const positionWhileFlushing = `case when not pg_is_in_recovery() and exists (select from pg_stat_get_activity(null)
	where wait_event_type = 'IO' and wait_event ~* '^wal(init)?(write|sync)$') then pg_current_wal_flush_lsn() end`

// flushWatch notices a primary whose disk hangs. Such a server still answers queries, but commits nothing.
type flushWatch struct {
	position string
	since    time.Time
}

// check takes a result of positionWhileFlushing, and fails if that has stayed the same for too long.
func (w *flushWatch) check(position string, now time.Time) error {
	if position == "" || position != w.position {
		*w = flushWatch{position, now}
	}
	if now.Sub(w.since) > flushStallLimit {
		return fmt.Errorf("the server cannot commit, because a write to pg_wal has taken more than %v", flushStallLimit)
	}
	return nil
}
