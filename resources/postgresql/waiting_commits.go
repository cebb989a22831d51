package postgresql

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/internal/trap"
)

// This file stands in for the trap where the kernel refuses it. A session is suspended before anything cancels its wait, as soon as two
// polls in a row have seen that wait. A cancellation that comes sooner still succeeds.

const (
	waitPollInterval = 25 * time.Millisecond
	// waitCheckTimeout limits the time for which a session that has just ended its wait can be suspended while it holds a lock.
	waitCheckTimeout = 500 * time.Millisecond
	waitsQuery       = "select pid, backend_xid from pg_stat_get_activity(null) where wait_event = 'SyncRep' and backend_type <> 'walsender'"
)

// watchWaits polls the server until ctx ends.
func (h *commitHolder) watchWaits(ctx context.Context, disk diskState) {
	defer h.resumeUncanceled()
	for ctx.Err() == nil {
		if c, err := disk.connect(ctx); err == nil {
			h.pollWaits(ctx, c)
			_ = c.Conn().Close()
		}
		bounded.Sleep(ctx, time.Second)
	}
}

// pollWaits returns when a query fails.
func (h *commitHolder) pollWaits(ctx context.Context, c *pgconn.PgConn) {
	query := func(ctx context.Context, sql string) ([][]string, error) { return execSQL(ctx, c, sql) }
	var previous [][]string
	for ticks := time.Tick(waitPollInterval); ; <-ticks {
		waits, err := query(ctx, waitsQuery)
		if err != nil {
			return
		}
		lasting := slices.DeleteFunc(previous, func(w []string) bool { return !containsRow(waits, w) || h.isHeld(int(parseInt(w[0]))) })
		previous = waits
		h.suspendWaiting(ctx, query, lasting)
		h.resumeConfirmed(ctx, query)
	}
}

// suspendWaiting suspends the sessions with the given rows of waitsQuery. It resumes those that had moved on by then, because they may hold
// a lock that the confirmation needs.
func (h *commitHolder) suspendWaiting(ctx context.Context, query queryFunc, waits [][]string) {
	if len(waits) == 0 {
		return
	}
	for _, w := range waits {
		signalSession(int(parseInt(w[0])), unix.SIGSTOP)
	}
	ctx, cancel := context.WithTimeout(ctx, waitCheckTimeout)
	defer cancel()
	still, _ := query(ctx, waitsQuery)
	for _, w := range waits {
		if pid := int(parseInt(w[0])); containsRow(still, w) {
			h.hold(pid, &heldCommit{isEarly: true})
		} else {
			signalSession(pid, unix.SIGCONT)
		}
	}
}

// resumeUncanceled returns the sessions that no signal has reached to their ordinary wait, which needs no daemon.
func (h *commitHolder) resumeUncanceled() {
	for pid, c := range h.heldCommits() {
		if c.isEarly && !trap.IsPending(pid, unix.SIGINT) && !trap.IsPending(pid, unix.SIGALRM) {
			h.resume(pid, c)
		}
	}
}

func containsRow(rows [][]string, row []string) bool {
	return slices.ContainsFunc(rows, func(r []string) bool { return slices.Equal(r, row) })
}
