package postgresql

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Database is this node's copy.
type Database struct {
	diskState
	cluster     resources.Cluster
	conn        *pgconn.PgConn
	reloaded    bool      // the server was told of the files as they are
	lastProbeAt time.Time // when the monitor last made a connection
	warnings    string    // what was last said of a copy that works

	// Of a primary.
	trackers            map[ids.Node]*standbyTracker
	primarySnapshot     atomic.Pointer[primarySnapshot]
	promotionCheckpoint *task[int64] // the first checkpoint after a promotion
	monitorFailed       bool         // the newest monitor has failed

	// Of a standby. following is the site at the last check, for Answer.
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

// Tend keeps the set on the primary, and a standby elsewhere.
func (d *Database) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if c, working := d.pollResync(v); working {
		return c
	}
	if err := d.load(ctx); err != nil {
		return failedStatus(err)
	}
	if !v.Founded {
		return d.reportInitialData(ctx, v)
	}
	if d.needsTakeover(v) {
		return resources.ReplicaStatus{Is: state.CopyReady, Primary: d.isRunningPrimary()}
	}
	if why := d.dataLossReason(); why != "" {
		return d.tendLostReplica(ctx, v, why)
	}
	if !d.node.Shadow {
		if err := d.recordCheckpoint(ctx, v); err != nil {
			d.node.Log.Warn("failed to record the WAL position of the replica",
				"code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
		}
	}
	st := d.queryStatus(ctx)
	c := readyStatus()
	switch {
	case !st.primary:
		d.resetPrimaryState()
		c = d.tendStandby(ctx, v, st)
		disk := d.diskState
		d.standbySnapshot.Store(&disk)
	case v.Owner == v.Self && d.rec.Epoch == v.Epoch && !d.node.Shadow:
		c = d.tendPrimary(ctx, v)
	}
	c.Primary = st.primary
	size, free := diskSpace(d.dataDir)
	if d.warnings = replicaWarnings(d.warnings, st, size, free); c.Is == state.CopyReady {
		c.Why = d.warnings
	}
	return c
}

// reportInitialData says what this node has before the first grant. No two nodes claim the same: only a primary knows that a standby
// has all.
func (d *Database) reportInitialData(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if !d.node.Shadow {
		if err := os.Remove(d.recordFile()); err != nil && !errors.Is(err, fs.ErrNotExist) { // of an earlier resource
			return failedStatus(err)
		}
	}
	c := readyStatus()
	switch isBusy := func(p resources.Peer) bool { return p.Copy.Is == state.CopyBusy }; {
	case exists(filepath.Join(d.configDir, unfinishedFile)):
		return busyStatus(d.dataLossReason())
	case d.control.system != "" && !d.isEmpty():
		c.Primary = d.isRunningPrimary()
	case len(v.Nodes) == 0 || v.Nodes[0].Name != v.Self || len(slices.DeleteFunc(otherNodes(v), isBusy)) > 0:
		return busyStatus("the replica has no data yet")
	case d.dataDir == "" && !v.Passive:
		if err := d.createCluster(ctx, "5432"); err != nil {
			return failedStatus(err)
		}
	}
	if d.control.system == "" {
		return busyStatus(d.dataLossReason())
	}
	c.Origin = d.control.system + " on " + string(v.Self)
	return c
}

// needsTakeover reports whether this node's data was chosen as it is, by the first grant or by an operator, and no Start has
// taken it over yet.
func (d *Database) needsTakeover(v resources.View) bool {
	return v.Node(v.Self).Complete && d.control.system != "" && !exists(filepath.Join(d.configDir, unfinishedFile)) &&
		!slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Complete }) &&
		(d.rec.System == "" || d.dataLossReason() != "" && v.Accepted > d.rec.Accepted)
}

// recordCheckpoint remembers the newest checkpoint, by which an older copy of the same database is told from this one.
func (d *Database) recordCheckpoint(ctx context.Context, v resources.View) error {
	if exists(filepath.Join(d.dataDir, "backup_label")) { // its first start goes back to an earlier one
		return nil
	}
	if d.control.checkpoint != d.rec.Checkpoint {
		if err := d.readControl(ctx); err != nil {
			return err
		}
		f, err := os.OpenInRoot(d.dataDir, "global/pg_control")
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil { // the record must never be ahead
			return err
		}
	}
	return d.updateRecord(func(r *replicaRecord) { r.Checkpoint, r.Accepted = max(r.Checkpoint, d.control.checkpoint), v.Accepted })
}

// serverState says how far the server is available. Each poll determines it anew, so any state can follow any other.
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

// serverStatus is how the server is.
type serverStatus struct {
	server  serverState
	primary bool
	// Of a standby: it has replayed all that it has; it gets WAL; it has slots from its time as a primary; somebody
	// has paused its replay.
	drained, streaming, hasSlots, paused bool
	received, replayed                   int64
}

func (st serverStatus) isRunning() bool    { return st.server != serverDown }
func (st serverStatus) isResponsive() bool { return st.server == serverResponsive }

func (d *Database) queryStatus(ctx context.Context) serverStatus {
	r, err := d.query(ctx, `select pg_is_in_recovery(), pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0',
		exists (select from pg_stat_activity where backend_type = 'startup'
			and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
		exists (select from pg_stat_wal_receiver where status = 'streaming'),
		exists (select from pg_replication_slots where `+ownSlotsCondition+`),
		case when pg_is_in_recovery() then pg_is_wal_replay_paused() end`)
	if err != nil {
		server := serverDown
		if postmasterPID(d.processes()) != 0 {
			server = serverUnresponsive
		}
		return serverStatus{server: server, primary: d.isRunningPrimary()}
	}
	f := r[0]
	return serverStatus{
		server: serverResponsive, primary: f[0] == "f",
		drained: f[3] == "t", streaming: f[4] == "t", hasSlots: f[5] == "t", paused: f[6] == "t",
		received: max(parseInt(f[1]), parseInt(f[2])), replayed: parseInt(f[2]),
	}
}

// configure writes the files of a role, and has a running server read them.
func (d *Database) configure(v resources.View, r roleConfig) error {
	changed, err := d.writeConfig(v, r)
	if changed || !d.reloaded {
		if pid := postmasterPID(d.processes()); pid != 0 {
			_ = unix.Kill(pid, unix.SIGHUP) // one that has just ended reads them at its start
		}
		d.reloaded = true
	}
	if err != nil {
		return fmt.Errorf("cannot write the PostgreSQL configuration: %w", err)
	}
	return nil
}

// Halt stops the standby. A database that is not picket's runs on.
func (d *Database) Halt(ctx context.Context) error {
	_ = d.Close()
	unknown := errors.Is(d.load(ctx), errRecordUnreadable)
	if d.node.Shadow || !unknown && (d.rec.System == "" || d.control.system != "" && !d.isManaged()) {
		return nil
	}
	return d.stopServer(ctx)
}

// Close ends what goes on in the background. The server runs on.
func (d *Database) Close() error {
	d.resetPrimaryState()
	d.infoTask.stop()
	d.resync.stop()
	if d.history != nil {
		d.history.stop()
	}
	d.standbyState = standbyState{}
	d.disconnect()
	return nil
}

// task is work in the background.
type task[T any] struct {
	cancel context.CancelFunc
	done   chan struct{}
	value  T
	err    error
}

// startTask does work, and then has the copy tended.
func startTask[T any](c resources.Cluster, work func(context.Context) (T, error)) *task[T] {
	ctx, cancel := context.WithCancel(context.Background())
	t := &task[T]{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer c.Wake()
		defer close(t.done)
		defer cancel()
		t.value, t.err = work(ctx)
	}()
	return t
}

func (t *task[T]) isDone() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// stop cancels a task, if there is one, and gives it a moment to end its programs.
func (t *task[T]) stop() {
	if t != nil {
		t.cancel()
		select {
		case <-t.done:
		case <-time.After(idleTimeout):
		}
	}
}
