//go:build integration && slow

package postgresql

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/trap"
)

// commitSession is a session whose commit waits for a standby.
type commitSession struct {
	*testNode
	conn *pgconn.PgConn
	done chan error
}

// beginCommit sends the statements, one at a time. The commit of the last one is meant to wait.
func (m *testNode) beginCommit(statements ...string) commitSession {
	m.p.Helper()
	ctx := m.p.ctx()
	conn, err := m.db.connect(ctx)
	m.p.must(err)
	s := commitSession{m, conn, make(chan error, 1)}
	go func() {
		var err error
		for _, sql := range statements {
			if err == nil {
				_, err = execSQL(ctx, conn, sql)
			}
		}
		s.done <- err
	}()
	return s
}

func (s commitSession) await(what string, ok func() bool) {
	s.p.Helper()
	wait.Until(s.p, time.Minute, what, func() bool {
		if len(s.done) > 0 {
			s.p.Fatalf("the commit has returned without the standby: %v", <-s.done)
		}
		return ok()
	})
}

func (s commitSession) signal(function string) {
	s.sql(fmt.Sprintf("select %s(%d)", function, s.conn.PID()))
}

func (s commitSession) awaitWaiting() commitSession {
	s.p.Helper()
	s.await("the commit waits", func() bool {
		return s.sql(fmt.Sprint("select wait_event from pg_stat_activity where pid = ", s.conn.PID())) == "SyncRep"
	})
	return s
}

func (s commitSession) isSuspended() bool {
	return slices.ContainsFunc(s.db.processes(), func(p serverProcess) bool { return p.pid == int(s.conn.PID()) && p.state == 'T' })
}

// cancel sends a cancel request, as a driver does, and waits until that has suspended the session.
func (s commitSession) cancel() commitSession {
	s.p.Helper()
	s.p.must(s.awaitWaiting().conn.CancelRequest(s.p.ctx()))
	s.await("the session is suspended", s.isSuspended)
	return s
}

// outcome tends the primary until the commit has returned.
func (s commitSession) outcome() error {
	s.p.Helper()
	wait.Until(s.p, time.Minute, "the commit returns", func() bool { s.tend(); return len(s.done) > 0 })
	return <-s.done
}

// cutOffStandby makes b stop confirming WAL, while a cannot remove it from the in-sync set. It returns the function that ends the former.
func (p *testPair) cutOffStandby() (reconnect func()) {
	receiver := int(parseInt(p.b.sql("select pid from pg_stat_wal_receiver")))
	if receiver == 0 {
		p.Fatal("b has no WAL receiver")
	}
	p.failExcludes = true
	p.must(unix.Kill(receiver, unix.SIGSTOP))
	return func() { p.must(unix.Kill(receiver, unix.SIGCONT)) }
}

const insertRow = "insert into public.t values (2)"

// TestCanceledCommitsWaitForTheStandby cancels the wait in each possible way.
func TestCanceledCommitsWaitForTheStandby(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a := p.a
		a.appendToConf("log_min_messages = error")
		p.tendUntil("the server has reloaded", func() bool {
			return a.sql("select source from pg_settings where name = 'log_min_messages'") == "configuration file"
		})
		if why := a.condition(reason.DatabaseCancelUnguarded); why != "" {
			p.Fatal(why)
		}
		reconnect := p.cutOffStandby()
		byFunction := a.beginCommit("begin", insertRow, "commit").awaitWaiting()
		byFunction.signal("pg_cancel_backend")
		sessions := []commitSession{
			byFunction,
			a.beginCommit(insertRow).cancel(),
			a.beginCommit("set client_min_messages = error", insertRow).cancel(),
			a.beginCommit("set statement_timeout = '3s'", "do 'begin "+insertRow+"; commit; end'"),
		}
		for _, s := range sessions {
			s.await("the session is suspended", s.isSuspended)
		}

		query := a.beginCommit("select pg_sleep(3600)")
		query.await("the query runs", func() bool { return a.sql("select count(*) from pg_stat_activity where wait_event = 'PgSleep'") == "1" })
		p.must(query.conn.CancelRequest(p.ctx()))
		if err := <-query.done; sqlState(err) != "57014" {
			p.Errorf("a canceled query has returned %v", err)
		}

		p.must(a.db.Close()) // as in a reload
		sessions = append(sessions, a.beginCommit(insertRow).cancel())
		a.tend()
		a.tend()
		for i, s := range sessions {
			if !s.isSuspended() {
				p.Errorf("session %d was resumed without the standby", i)
			}
		}
		if got := a.sql("select count(*) from public.t"); got != "1" {
			p.Errorf("other sessions see %s rows, so a retry could take an unconfirmed one for its own", got)
		}

		reconnect()
		for _, s := range sessions {
			p.must(s.outcome())
		}
		p.tendUntil("b has the rows", func() bool { return p.b.sql("select count(*) from public.t") == fmt.Sprint(1+len(sessions)) })
	})
}

// TestHeldCommitsEnd checks the ways in which a suspended session ends without its standby.
func TestHeldCommitsEnd(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	reconnect := p.cutOffStandby()
	terminated, released := a.beginCommit(insertRow).cancel(), a.beginCommit(insertRow).cancel()
	terminated.signal("pg_terminate_backend")
	if terminated.outcome() == nil || !released.isSuspended() {
		t.Error("a termination has acknowledged a commit")
	}
	p.failExcludes = false
	p.must(released.outcome())
	if a.View().Node("b").Complete {
		t.Error("a commit was acknowledged while b was in the in-sync set")
	}
	reconnect()

	for _, isKnown := range []bool{true, false} {
		p.failExcludes = false
		p.awaitInSync()
		reconnect = p.cutOffStandby()
		if !isKnown { // A daemon that has started without quorum stops the server before any Tend.
			p.must(a.db.Close())
		}
		stopped := a.beginCommit(insertRow).cancel()
		if err := a.db.Stop(p.ctx()); err != nil || <-stopped.done == nil {
			t.Errorf("the stop has acknowledged a commit, or has failed: %v", err)
		}
		reconnect()
		a.promote()
	}
}

// TestWaitingCommitsAreSuspendedWithoutTheTrap gives the trap nothing to attach to.
func TestWaitingCommitsAreSuspendedWithoutTheTrap(t *testing.T) {
	defer func(c trap.Call) { waitCanceled = c }(waitCanceled)
	waitCanceled.Function = "missing"
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	if why := a.condition(reason.DatabaseCancelUnguarded); !strings.Contains(why, "does not export missing") {
		t.Errorf("the condition is %q", why)
	}
	reconnect := p.cutOffStandby()
	canceled, waiting := a.beginCommit(insertRow), a.beginCommit(insertRow)
	for _, s := range []commitSession{canceled, waiting} {
		s.await("the commit is held", func() bool { return a.db.commits.isHeld(int(s.conn.PID())) && s.isSuspended() })
	}
	canceled.cancel()
	p.must(a.db.Close())
	if !canceled.isSuspended() || waiting.isSuspended() {
		t.Error("the daemon must leave exactly the canceled session suspended")
	}
	a.tend()
	waiting.await("the next daemon suspends the session", waiting.isSuspended)
	canceled.await("the canceled session is still suspended", canceled.isSuspended)
	reconnect()
	p.must(canceled.outcome())
	p.must(waiting.outcome())
}

// denyPidfdGetfd gives this process the system call filter that a daemon keeps when it is reloaded from 0.4.0.
func (p *testPair) denyPidfdGetfd() {
	code := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_PIDFD_GETFD, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	filter := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	thread, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&filter)))
	if thread != 0 || errno != 0 {
		p.Fatalf("cannot install the filter: thread %d, %v", thread, errno)
	}
}

// TestHeldCommitsWithoutPidfdGetfd checks that a session that cannot be disconnected is neither acknowledged nor in the way of a demotion.
func TestHeldCommitsWithoutPidfdGetfd(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	p.denyPidfdGetfd()
	if why := a.condition(reason.DatabaseCancelUnguarded); why != "" { // picket.service denies the call.
		t.Errorf("the condition is %q", why)
	}
	reconnect := p.cutOffStandby()
	defer reconnect()
	waiting := a.beginCommit(insertRow).awaitWaiting()
	terminated, stopped := a.beginCommit(insertRow).cancel(), a.beginCommit(insertRow).cancel()
	terminated.signal("pg_terminate_backend")
	a.tend()
	if !terminated.isSuspended() {
		t.Error("a session was resumed with its client")
	}
	if got := a.sql("select string_agg(pid::text, ' ') from pg_stat_activity where " + a.db.commits.waitingCondition()); got != fmt.Sprint(waiting.conn.PID()) {
		t.Errorf("a rewind would end the sessions %q instead of %d", got, waiting.conn.PID())
	}
	p.must(a.db.Stop(p.ctx()))
	for i, s := range []commitSession{waiting, terminated, stopped} {
		if <-s.done == nil {
			t.Errorf("the stop has acknowledged commit %d", i)
		}
	}
}

// TestWaitingCommitsEndWithoutPidfdGetfd has no trap either, as under the same filter before Linux 6.6.
func TestWaitingCommitsEndWithoutPidfdGetfd(t *testing.T) {
	defer func(c trap.Call) { waitCanceled = c }(waitCanceled)
	waitCanceled.Function = "missing"
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	p.denyPidfdGetfd()
	defer p.cutOffStandby()()
	terminated, stopped := a.beginCommit(insertRow), a.beginCommit(insertRow)
	for _, s := range []commitSession{terminated, stopped} {
		s.await("the commit is held", func() bool { return a.db.commits.isHeld(int(s.conn.PID())) && s.isSuspended() })
		s.cancel()
	}
	terminated.signal("pg_terminate_backend")
	if terminated.outcome() == nil {
		t.Error("a termination has acknowledged a commit")
	}
	if err := a.db.Stop(p.ctx()); err != nil || <-stopped.done == nil {
		t.Errorf("the stop has acknowledged a commit, or has failed: %v", err)
	}
}
