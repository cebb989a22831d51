package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Database is this node's replica of a PostgreSQL cluster. It implements resources.Replica.
type Database struct {
	diskState
	cluster     resources.Cluster
	conn        *pgconn.PgConn
	reloaded    bool      // configure has signalled any running server at least once
	lastProbeAt time.Time // when Monitor last opened a new connection
	warnings    string    // the last result of replicaWarnings
	monitors    monitors
	slots       slotState
	// snapshot is a copy of the diskState at the last Tend or Halt, for use by Answer.
	snapshot atomic.Pointer[diskState]
	// restartInEpoch is the epoch in which an operator has requested a restart of the standby, or 0.
	restartInEpoch atomic.Uint64
	// The orders hold an operator's requests, and recovery carries out the first. halted is set while the group is stopped.
	recoveryOrder order[RecoveryPlan]
	reinitOrder   order[ReinitOptions]
	recovery      *task[string]
	halted        atomic.Bool
	// archiveMu serializes the changes of the archiveLedger.
	archiveMu sync.Mutex

	// The following fields are used on a primary.
	trackers            map[ids.Node]*standbyTracker
	primarySnapshot     atomic.Pointer[primarySnapshot]
	validHBA            atomic.Pointer[string] // the last text of pg_hba.conf that the server has parsed without an error
	promotionCheckpoint *task[int64]           // the first checkpoint after a promotion
	monitorFailed       bool                   // the latest health check failed
	subscriptions       subscriptionCheck

	// The following fields are used on a standby. standbySnapshot is a copy of the diskState at the last Tend,
	// for use by Answer.
	standbySnapshot atomic.Pointer[diskState]
	standbyState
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
func failedStatus(err error) resources.ReplicaStatus {
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// Tend maintains the in-sync set on the primary, and keeps a standby running on the other nodes.
func (d *Database) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	defer d.publishSnapshot()
	d.halted.Store(false)
	if c, working := d.pollRecovery(v); working {
		return c
	}
	if c, working := d.pollResync(v); working {
		return c
	}
	if c, working := d.pollReinit(ctx, v); working {
		return c
	}
	if err := d.load(ctx); errors.Is(err, errControlDamaged) {
		return failedStatus(fmt.Errorf("%w; to rebuild the replica, run: %s", err, reinitAdvice(v)))
	} else if err != nil {
		return failedStatus(err)
	}
	if !v.Founded {
		return d.reportInitialData(ctx, v)
	}
	if d.needsInitialAdoption(v) {
		return resources.ReplicaStatus{Is: state.CopyReady, Primary: d.isRunningPrimary(), RefusesClients: true}
	}
	if why := d.dataLossReason(); why != "" {
		return d.tendLostReplica(ctx, v, why)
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
	d.applyDeclared(ctx, v, st)
	slotsObserved := d.observeSlots(ctx, st)
	c := readyStatus()
	switch {
	case !st.primary:
		d.resetPrimaryState()
		if st.server != serverUnresponsive {
			d.settleOwnArchive(v)
		}
		c = d.tendNonPrimary(ctx, v, st)
		disk := d.diskState
		d.standbySnapshot.Store(&disk)
	case v.Owner == v.Self && d.rec.Epoch == v.Epoch && !d.node.Shadow:
		c = d.tendPrimary(ctx, v)
	}
	c.Primary, c.RefusesClients, c.Unapplied = st.primary, !st.isResponsive(), st.received-st.replayed
	size, free := diskSpace(d.dataDir)
	c.Conditions = slices.Concat(d.pollConditions(v, st), d.tendSlots(ctx, v, st, slotsObserved), d.subscriptionConditions(ctx, v, st))
	d.warnings = replicaWarnings(d.warnings, st, size, free, d.monitors.configuration.result.own.MissingLocales)
	if c.Is == state.CopyReady {
		c.Why = d.withSlotWarning(d.warnings)
	}
	return c
}

// reportInitialData reports which data this node has before the first grant. The origin includes the node's
// name, so no two nodes report the same origin: only a primary can know that a standby has all its data. If no
// node has data, the group's first node offers an empty cluster.
func (d *Database) reportInitialData(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if !d.node.Shadow {
		// A record would belong to an earlier resource.
		if err := os.Remove(d.recordFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return failedStatus(err)
		}
	}
	c := readyStatus()
	switch isBusy := func(p resources.Peer) bool { return p.Copy.Is == state.CopyBusy }; {
	case d.awaitsRecovery():
		return d.restoredStatus(v, d.restoreEvidence())
	case d.hasUnfinishedResync():
		return busyStatus(d.dataLossReason())
	case d.control.system != "" && !d.hasNoUserData():
		c.Primary = d.isRunningPrimary()
	case len(v.Nodes) == 0 || v.Nodes[0].Name != v.Self || len(slices.DeleteFunc(otherNodes(v), isBusy)) > 0:
		return busyStatus("the replica has no data yet")
	case d.lacksCluster() && !v.Passive:
		if err := d.createPostgresCluster(ctx, "5432"); err != nil {
			return failedStatus(err)
		}
	}
	if d.control.system == "" {
		return busyStatus(d.dataLossReason())
	}
	c.Origin, c.RefusesClients = d.control.system+" on "+string(v.Self), true
	return c
}

// needsInitialAdoption reports whether this node's data was chosen as it is, by the first grant or by an operator, and
// Start has not taken it over yet.
func (d *Database) needsInitialAdoption(v resources.View) bool {
	return v.Node(v.Self).Complete && d.control.system != "" && !d.hasUnfinishedResync() &&
		!slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Complete }) &&
		(d.rec.System == "" || d.dataLossReason() != "" && v.Accepted > d.rec.Accepted) && !d.awaitsRecovery()
}

// recordCheckpointPosition saves the position of the latest checkpoint in the record, so that an older copy of the same
// database can be recognized if it replaces this one.
func (d *Database) recordCheckpointPosition(ctx context.Context, v resources.View) error {
	if exists(filepath.Join(d.dataDir, "backup_label")) { // The first start from a backup returns to an earlier checkpoint.
		return nil
	}
	if d.control.checkpoint != d.rec.Checkpoint {
		if err := d.refreshControlData(ctx); err != nil {
			return err
		}
		f, err := os.OpenInRoot(d.dataDir, "global/pg_control")
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil { // The record must never be ahead of pg_control on disk.
			return err
		}
	}
	return d.updateRecord(func(r *replicaRecord) { r.Checkpoint, r.Accepted = max(r.Checkpoint, d.control.checkpoint), v.Accepted })
}

// serverState describes the availability of the server. Each poll determines it from scratch, so any state can
// follow any other.
type serverState uint8

const (
	// serverDown means that no postmaster is running.
	serverDown serverState = iota
	// serverUnresponsive means that a postmaster is running but the status query failed, for example because the server
	// is still in recovery and does not accept connections yet.
	serverUnresponsive
	// serverResponsive means that the server answered the status query.
	serverResponsive
)

// serverStatus is the status of the local server at one poll.
type serverStatus struct {
	server  serverState
	primary bool
	// The following fields describe a standby. drained is set if it has replayed all the WAL that it has, and
	// streaming if it is receiving WAL. hasSlots is set if it has replication slots left from its time as a
	// primary, and paused if someone has paused its replay. received and replayed are WAL positions.
	drained, streaming, hasSlots, paused bool
	received, replayed                   int64
	// blocked is set while replay waits for a query.
	blocked bool
	// refusal is set if an unresponsive server refuses every session for a reason that waiting does not remove.
	refusal error
}

func (st serverStatus) isRunning() bool    { return st.server != serverDown }
func (st serverStatus) isResponsive() bool { return st.server == serverResponsive }

// queryStatus queries the server for its status. If the query fails, it derives what it can from the process
// table and the files.
func (d *Database) queryStatus(ctx context.Context) serverStatus {
	r, err := d.query(ctx, `select pg_is_in_recovery(), pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0',
		exists (select from pg_stat_activity where backend_type = 'startup'
			and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
		exists (select from pg_stat_wal_receiver where status = 'streaming'),
		exists (select from pg_replication_slots where `+ownSlotsCondition+`),
		case when pg_is_in_recovery() then pg_is_wal_replay_paused() end,
		exists (select from pg_stat_activity where backend_type = 'startup'
			and (wait_event_type in ('Lock', 'BufferPin') or wait_event like 'RecoveryConflict%'))`)
	if err != nil {
		server := serverDown
		if postmasterPID(d.processes()) != 0 {
			server = serverUnresponsive
		}
		return serverStatus{server: server, primary: d.isRunningPrimary(), refusal: lastingRefusal(err)}
	}
	f := r[0]
	return serverStatus{
		server: serverResponsive, primary: f[0] == "f",
		drained: f[3] == "t", streaming: f[4] == "t", hasSlots: f[5] == "t", paused: f[6] == "t", blocked: f[7] == "t",
		received: max(parseInt(f[1]), parseInt(f[2])), replayed: parseInt(f[2]),
	}
}

// Halt stops the standby. It leaves a database running that picket has not taken over.
func (d *Database) Halt(ctx context.Context) error {
	_ = d.Close()
	defer d.publishSnapshot()
	unknown := errors.Is(d.load(ctx), errRecordUnreadable)
	if d.node.Shadow || !unknown && (d.rec.System == "" || d.control.system != "" && !d.isManaged()) {
		return nil
	}
	return d.stopServer(ctx)
}

// Close stops all background work and closes the connection. The server keeps running.
func (d *Database) Close() error {
	d.resetPrimaryState()
	d.monitors.stop()
	d.infoTask.stop()
	d.resync.stop()
	d.reinitOrder.finish("", errInterrupted)
	d.cancelRecovery()
	if d.history != nil {
		d.history.stop()
	}
	d.standbyState = standbyState{}
	d.disconnect()
	return nil
}
