package postgresql

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/reason"
)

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
	// streaming if it is receiving WAL. hasSlots is set if it has any of picket's replication slots,
	// and paused if someone has paused its replay. received and replayed are WAL positions.
	drained, streaming, hasSlots, paused bool
	received, replayed                   int64
	// blocked is set while replay waits for a query, and delayed while it waits for recovery_min_apply_delay.
	blocked, delayed bool
	// refusal is set if an unresponsive server refuses every session for a reason that waiting does not remove.
	refusal error
	// connectionsFull is set if an unresponsive server has no free connection slot, not even a reserved one.
	connectionsFull bool
}

func (st serverStatus) isRunning() bool    { return st.server != serverDown }
func (st serverStatus) isResponsive() bool { return st.server == serverResponsive }

// queryStatus queries the server for its status. If the query fails, it derives what it can from the process
// table and the files.
func (d *dbServer) queryStatus(ctx context.Context) serverStatus {
	// The positions are read after the state of the replay, so that they are final if that is drained.
	r, err := d.query(ctx, `select pg_is_in_recovery(),
		exists (select from pg_stat_activity where backend_type = 'startup'
			and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
		pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0',
		exists (select from pg_stat_wal_receiver where status = 'streaming'),
		exists (select from pg_replication_slots where `+ownSlotsCondition+`),
		case when pg_is_in_recovery() then pg_is_wal_replay_paused() end,
		exists (select from pg_stat_activity where backend_type = 'startup'
			and (wait_event_type = 'Lock' or `+waitsForPin+` or wait_event like 'RecoveryConflict%')),
		exists (select from pg_stat_activity where backend_type = 'startup' and wait_event = 'RecoveryApplyDelay')`)
	if err != nil {
		server := serverDown
		if postmasterPID(d.processes()) != 0 {
			server = serverUnresponsive
		}
		return serverStatus{server: server, primary: d.isRunningPrimary(), refusal: lastingRefusal(err), connectionsFull: sqlState(err) == "53300"}
	}
	f := r[0]
	return serverStatus{
		server: serverResponsive, primary: f[0] == "f",
		drained: f[1] == "t", streaming: f[4] == "t", hasSlots: f[5] == "t", paused: f[6] == "t", blocked: f[7] == "t",
		received: max(parseInt(f[2]), parseInt(f[3])), replayed: parseInt(f[3]), delayed: f[8] == "t",
	}
}

var errRecoveryTimeout = errors.New("the server did not finish recovery in time: increase start_timeout")

// awaitStatus polls the server until wanted accepts its status. It fails if the server exits or ctx ends first.
func (d *dbServer) awaitStatus(ctx context.Context, wanted func(serverStatus) bool) (st serverStatus, err error) {
	if !pollUntil(ctx, func() bool { st = d.queryStatus(ctx); return !st.isRunning() || wanted(st) }) {
		return st, errRecoveryTimeout
	}
	if !st.isRunning() {
		return st, d.notRunningError()
	}
	return st, nil
}

// endConflictsQuery terminates the sessions for which WAL replay is waiting, and counts them. The server identifies them
// only for a lock, so any other conflict ends every open transaction. Each of those holds a virtualxid lock.
const endConflictsQuery = `with blockers as materialized (
	select distinct a.pid from pg_stat_activity s, pg_stat_activity a join pg_locks held using (pid)
	where s.backend_type = 'startup' and a.backend_type = 'client backend' and a.usename <> '` + localRole + `'
		and a.pid <> pg_backend_pid() and held.granted
		and (s.` + waitsForPin + ` or s.wait_event like 'RecoveryConflict%'
			or (held.database, held.relation) in (select database, relation from pg_locks where pid = s.pid and not granted)))
	select count(*) filter (where pg_terminate_backend(pid)) from blockers`

// endReplayConflicts ends the queries that keep a standby from replaying its WAL, which it must do before it is promoted or
// attached to a new primary. The server would wait for max_standby_streaming_delay even during a promotion
// (WaitExceedsMaxStandbyDelay in standby.c). Callers poll, so a failure needs no handling.
func (d *dbServer) endReplayConflicts(ctx context.Context, st serverStatus) {
	if !st.blocked {
		return
	}
	if rows, err := d.query(ctx, endConflictsQuery); err == nil && parseInt(rows[0][0]) > 0 {
		d.tell(reason.DatabaseSessionsEnded, "count", rows[0][0])
	}
}
