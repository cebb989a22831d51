package postgresql

import (
	"fmt"
	"time"
)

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
