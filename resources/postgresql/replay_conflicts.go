package postgresql

import (
	"context"

	"github.com/picket-ha/picket/consensus/reason"
)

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
