package postgresql

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/trap"
)

// waitCanceled is the call with which SyncRepWaitForLSN in syncrep.c begins to give up a commit's wait for the standbys, whatever has
// canceled it. The session would go on to make the transaction visible, and to report success.
var waitCanceled = trap.Call{Function: "errmsg", Argument: "canceling wait for synchronous replication due to user request"}

// hidesWarnings reports whether a value of log_min_messages lets the server skip waitCanceled, for a client that wants no warnings either.
func hidesWarnings(level string) bool {
	return slices.Contains([]string{"error", "log", "fatal", "panic"}, strings.ToLower(level))
}

const (
	// trapLinger is how long the trap stays set after the daemon has exited in order, which is enough for a reload. It must end, because
	// no daemon may follow that resumes the sessions.
	trapLinger = time.Minute
	// trapRetryDelay is the time between two attempts to set the trap for the same server.
	trapRetryDelay = 10 * time.Second
)

// commitHolder keeps a session whose wait for the standbys was canceled suspended, until the server would have ended that wait itself.
type commitHolder struct {
	*dbServer
	server trap.Server
	trap   *trap.Trap
	// err is why the trap could not be set at the time triedAt. watcher then runs watchWaits on a primary.
	err     error
	triedAt time.Time
	watcher *task[struct{}]

	mu   sync.Mutex
	held map[int]*heldCommit // by process ID
}

// heldCommit is the commit of a suspended session.
type heldCommit struct {
	isEarly  bool // it was suspended before any cancellation
	since    time.Time
	position atomic.Int64 // a WAL position at or after the commit, or 0 if none has been read yet
}

func (h *commitHolder) trapName() string {
	return fmt.Sprintf("postgresql-%.8x", sha256.Sum256([]byte(h.node.StateDir+"\x00"+string(h.id))))
}

// setTrap makes sure that the trap is set for the server with the given postmaster.
func (h *commitHolder) setTrap(pid int) {
	server, err := trap.FindServer(pid)
	isNew := server != h.server
	if h.node.Shadow || pid == 0 || !isNew && (h.err == nil || time.Since(h.triedAt) < trapRetryDelay) || err != nil && h.trap != nil {
		return
	}
	if isNew {
		h.closeTrap(trapLinger)
	}
	if err == nil {
		h.trap, err = trap.Set(h.trapName(), server, waitCanceled, func(pid int) {
			h.hold(pid, &heldCommit{})
			h.cluster.Wake()
		})
	}
	h.server, h.err, h.triedAt = server, err, time.Now()
	if !isNew {
		return
	}
	for _, p := range h.processes() { // An earlier daemon may have suspended them.
		if p.state == 'T' && p.parent == pid {
			h.hold(p.pid, &heldCommit{})
		}
	}
}

// closeTrap forgets the server, and leaves the trap to the next daemon for the given time.
func (h *commitHolder) closeTrap(linger time.Duration) {
	h.stopWatcher()
	if h.trap != nil {
		h.trap.Close(linger)
	} else if linger == 0 {
		trap.Remove(h.trapName())
	}
	h.server, h.trap, h.err = trap.Server{}, nil, nil
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.held)
}

func (h *commitHolder) stopWatcher() {
	h.watcher.stop()
	h.watcher = nil
}

func (h *commitHolder) hold(pid int, c *heldCommit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held[pid], c.since = c, time.Now()
}

func (h *commitHolder) heldCommits() map[int]*heldCommit {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.held)
}

func (h *commitHolder) isHeld(pid int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held[pid] != nil
}

// resume lets a session continue, unless it has gone on to another commit.
func (h *commitHolder) resume(pid int, c *heldCommit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held[pid] == c {
		delete(h.held, pid)
		signalSession(pid, unix.SIGCONT)
	}
}

func signalSession(pid int, sig unix.Signal) {
	if pid > 0 {
		_ = unix.Kill(pid, sig) // The session may have exited.
	}
}

// endSessions resumes the sessions that meet a condition, without their clients. One that cannot be disconnected, and would
// report success, stays suspended until its commit is confirmed or terminateServer resorts to an immediate shutdown.
func (h *commitHolder) endSessions(condition func(pid int) bool) {
	for pid, c := range h.heldCommits() {
		if !condition(pid) {
			continue
		}
		err := h.server.Disconnect(pid)
		if c.isEarly && errors.Is(err, trap.ErrCannotDisconnect) {
			// The session is still in SyncRepWaitForLSN, which looks for a termination before a cancellation, and then sends nothing more.
			err = unix.Kill(pid, unix.SIGTERM)
		}
		if err == nil {
			h.resume(pid, c)
		}
	}
}

// tendHeldCommits resumes the sessions of a primary whose commits have been confirmed, and ends those that are being terminated.
func (h *commitHolder) tendHeldCommits(ctx context.Context, v resources.View) {
	if !h.isUnguarded(v) {
		h.stopWatcher()
	} else if disk := h.diskState; h.watcher == nil {
		h.watcher = startTask(h.cluster, func(ctx context.Context) (struct{}, error) { h.watchWaits(ctx, disk); return struct{}{}, nil })
	}
	h.endSessions(func(pid int) bool { return trap.IsPending(pid, unix.SIGTERM) })
	h.resumeConfirmed(ctx, h.query)
	delay := time.Second // A working standby confirms within milliseconds, and the session holds its locks until then.
	for _, c := range h.heldCommits() {
		delay = min(delay, time.Since(c.since))
	}
	if delay < time.Second && h.watcher == nil {
		time.AfterFunc(max(delay, pollInterval), h.cluster.Wake)
	}
}

func (h *commitHolder) resumeConfirmed(ctx context.Context, query queryFunc) {
	commits := h.heldCommits() // They precede the position that is read next.
	if len(commits) == 0 {
		return
	}
	rows, err := query(ctx, `select current_setting('synchronous_standby_names'), pg_current_wal_flush_lsn() - '0/0', application_name, flush_lsn - '0/0'
		from (select) one left join pg_stat_replication on sync_state = 'sync'`)
	if err != nil {
		return // The next call tries again.
	}
	for pid, c := range commits {
		c.position.CompareAndSwap(0, parseInt(rows[0][1]))
		if isConfirmed(c.position.Load(), rows) {
			h.resume(pid, c)
		}
	}
}

// isConfirmed reports whether every standby that commits wait for has flushed the WAL up to a position, given the rows of resumeConfirmed.
func isConfirmed(position int64, rows [][]string) bool {
	names := parseStandbyNames(rows[0][0])
	for _, n := range names {
		if !slices.ContainsFunc(rows, func(r []string) bool { return r[2] == string(n) && parseInt(r[3]) >= position }) {
			return false
		}
	}
	return len(names) > 0 || rows[0][0] == ""
}

// waitingCondition returns the SQL condition for the rows of pg_stat_activity whose commits wait for a standby, and that a termination ends.
func (h *commitHolder) waitingCondition() string {
	pids := []string{"0"}
	if trap.CanDisconnect() {
		for pid := range h.heldCommits() {
			pids = append(pids, strconv.Itoa(pid))
		}
	}
	return "(wait_event = 'SyncRep' or pid in (" + strings.Join(pids, ", ") + "))"
}

// awaitsStandbys reports whether the server's commits can wait for standbys.
func (h *commitHolder) awaitsStandbys(v resources.View) bool {
	return h.MaxLoss == 0 && len(withoutAsyncNodes(v).Nodes) > 1
}

// isUnguarded reports whether the server lacks the trap although its commits wait for standbys.
func (h *commitHolder) isUnguarded(v resources.View) bool { return h.err != nil && h.awaitsStandbys(v) }

func (h *commitHolder) trapConditions(v resources.View) []reason.Reason {
	if h.isUnguarded(v) {
		why := "a commit that is canceled in the first 50 ms of its wait can be acknowledged without the standbys, because " + h.err.Error()
		return []reason.Reason{h.newReason(v, reason.DatabaseCancelUnguarded, "why", why)}
	}
	return nil
}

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
