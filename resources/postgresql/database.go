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
	site
	cluster  resources.Cluster
	conn     *pgconn.PgConn
	reloaded bool      // the server was told of the files as they are
	knocked  time.Time // when the monitor last made a connection
	ails     string    // what was last said of a copy that works

	// Of a primary.
	watches  map[ids.Node]*watch
	serving  atomic.Pointer[serving]
	settling *task[int64] // the first checkpoint after a promotion
	failing  bool         // the newest monitor has failed

	// Of a standby. following is the site at the last check, for Answer.
	following atomic.Pointer[site]
	follower
}

var (
	_ resources.Replica  = (*Database)(nil)
	_ resources.Answerer = (*Database)(nil)
	_ resources.Examiner = (*Database)(nil)
	_ resources.Cleaner  = (*Database)(nil)
)

func ready() resources.ReplicaStatus { return resources.ReplicaStatus{Is: state.CopyReady} }
func waits(why string) resources.ReplicaStatus {
	return resources.ReplicaStatus{Is: state.CopyBusy, Why: why}
}
func failed(err error) resources.ReplicaStatus {
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// Tend keeps the set on the primary, and a standby elsewhere.
func (d *Database) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if c, working := d.mending(v); working {
		return c
	}
	if err := d.load(ctx); err != nil {
		return failed(err)
	}
	if !v.Founded {
		return d.claim(ctx, v)
	}
	if d.untouched(v) {
		return resources.ReplicaStatus{Is: state.CopyReady, Primary: d.inProduction()}
	}
	if why := d.lost(); why != "" {
		return d.replace(ctx, v, why)
	}
	if !d.on.Shadow {
		if err := d.noteProgress(ctx, v); err != nil {
			d.on.Log.Warn("failed to record the WAL position of the replica",
				"code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
		}
	}
	st := d.look(ctx)
	c := ready()
	switch {
	case !st.primary:
		d.resign()
		c = d.follow(ctx, v, st)
		at := d.site
		d.following.Store(&at)
	case v.Owner == v.Self && d.rec.Epoch == v.Epoch && !d.on.Shadow:
		c = d.lead(ctx, v)
	}
	c.Primary = st.primary
	size, free := room(d.data)
	if d.ails = ailments(d.ails, st, size, free); c.Is == state.CopyReady {
		c.Why = d.ails
	}
	return c
}

// claim says what this node has before the first grant. No two nodes claim the same: only a primary knows that a standby
// has all.
func (d *Database) claim(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if !d.on.Shadow {
		if err := os.Remove(d.recordFile()); err != nil && !errors.Is(err, fs.ErrNotExist) { // of an earlier resource
			return failed(err)
		}
	}
	c := ready()
	switch spoken := func(p resources.Peer) bool { return p.Copy.Is == state.CopyBusy }; {
	case exists(filepath.Join(d.etc, unfinishedFile)):
		return waits(d.lost())
	case d.control.system != "" && !d.empty():
		c.Primary = d.inProduction()
	case len(v.Nodes) == 0 || v.Nodes[0].Name != v.Self || len(slices.DeleteFunc(others(v), spoken)) > 0:
		return waits("the replica has no data yet")
	case d.data == "" && !v.Passive:
		if err := d.create(ctx, "5432"); err != nil {
			return failed(err)
		}
	}
	if d.control.system == "" {
		return waits(d.lost())
	}
	c.Origin = d.control.system + " on " + string(v.Self)
	return c
}

// untouched reports whether this node's data was chosen as it is, by the first grant or by an operator, and no Start has
// taken it over yet.
func (d *Database) untouched(v resources.View) bool {
	return v.Node(v.Self).Complete && d.control.system != "" && !exists(filepath.Join(d.etc, unfinishedFile)) &&
		!slices.ContainsFunc(others(v), func(p resources.Peer) bool { return p.Complete }) &&
		(d.rec.System == "" || d.lost() != "" && v.Accepted > d.rec.Accepted)
}

// noteProgress remembers the newest checkpoint, by which an older copy of the same database is told from this one.
func (d *Database) noteProgress(ctx context.Context, v resources.View) error {
	if exists(filepath.Join(d.data, "backup_label")) { // its first start goes back to an earlier one
		return nil
	}
	if d.control.checkpoint != d.rec.Checkpoint {
		if err := d.readControl(ctx); err != nil {
			return err
		}
		f, err := os.OpenInRoot(d.data, "global/pg_control")
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil { // the record must never be ahead
			return err
		}
	}
	return d.remember(func(r *record) { r.Checkpoint, r.Accepted = max(r.Checkpoint, d.control.checkpoint), v.Accepted })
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

// status is how the server is.
type status struct {
	server  serverState
	primary bool
	// Of a standby: it has replayed all that it has; it gets WAL; it has slots from its time as a primary; somebody
	// has paused its replay.
	drained, streams, slots, paused bool
	received, replayed              int64
}

func (st status) isRunning() bool    { return st.server != serverDown }
func (st status) isResponsive() bool { return st.server == serverResponsive }

func (d *Database) look(ctx context.Context) status {
	r, err := d.query(ctx, `select pg_is_in_recovery(), pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0',
		exists (select from pg_stat_activity where backend_type = 'startup'
			and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
		exists (select from pg_stat_wal_receiver where status = 'streaming'),
		exists (select from pg_replication_slots where `+ownSlots+`),
		case when pg_is_in_recovery() then pg_is_wal_replay_paused() end`)
	if err != nil {
		server := serverDown
		if postmaster(d.procs()) != 0 {
			server = serverUnresponsive
		}
		return status{server: server, primary: d.inProduction()}
	}
	f := r[0]
	return status{
		server: serverResponsive, primary: f[0] == "f",
		drained: f[3] == "t", streams: f[4] == "t", slots: f[5] == "t", paused: f[6] == "t",
		received: max(number(f[1]), number(f[2])), replayed: number(f[2]),
	}
}

// configure writes the files of a role, and has a running server read them.
func (d *Database) configure(v resources.View, r role) error {
	changed, err := d.writeConfig(v, r)
	if changed || !d.reloaded {
		if pid := postmaster(d.procs()); pid != 0 {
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
	unknown := errors.Is(d.load(ctx), errRecord)
	if d.on.Shadow || !unknown && (d.rec.System == "" || d.control.system != "" && !d.ours()) {
		return nil
	}
	return d.stop(ctx)
}

// Close ends what goes on in the background. The server runs on.
func (d *Database) Close() error {
	d.resign()
	d.asking.end()
	d.repair.end()
	if d.history != nil {
		d.history.end()
	}
	d.follower = follower{}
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

// begin does work, and then has the copy tended.
func begin[T any](c resources.Cluster, work func(context.Context) (T, error)) *task[T] {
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

func (t *task[T]) ended() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// end cancels a task, if there is one, and gives it a moment to end its programs.
func (t *task[T]) end() {
	if t != nil {
		t.cancel()
		select {
		case <-t.done:
		case <-time.After(quiet):
		}
	}
}
