//go:build integration && slow

package postgresql

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

// TestPairLifecycle checks takeover, switchover, crash recovery and resynchronization, with failures at moments
// that a cluster of real daemons cannot be made to hit.
func TestPairLifecycle(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	if b.tend().Origin != "" || a.tend().Origin == "" {
		t.Fatal("of two empty database clusters, only the first must have an origin")
	}
	p.sh(`pg_conftool $V a set wal_level minimal; pg_conftool $V a set max_wal_senders 0; pg_conftool $V a set max_connections 130`)
	p.must(errors.Join(a.db.load(p.ctx()), a.db.startServerWith(p.ctx(), nil)))
	_, err := a.db.awaitStatus(p.ctx(), serverStatus.isResponsive)
	p.must(err)
	a.sql("create table public.t as select 1 as n")
	if o := a.db.Examine(p.ctx()); o == nil || !o.Works || !strings.Contains(o.Text, "restarted once, because replication requires a change to max_wal_senders, wal_level") {
		t.Errorf("Examine: %+v", o)
	}
	p.updatePeer("a", func(p *resources.Peer) { p.Complete = true })
	a.promote()

	t.Log("after an Include with an unknown outcome, the standby stays in synchronous_standby_names until an Exclude succeeds")
	p.failIncludes = true
	p.tendUntil("an Include is tried", func() bool { return p.sawEvent("is in sync") })
	b.crash()
	p.view.Owner, p.failExcludes, p.failIncludes = "a", true, false
	if a.tend(); a.sql("show synchronous_standby_names") != `FIRST 1 ("b")` {
		t.Fatal("the standby was removed from synchronous_standby_names before an Exclude succeeded")
	}
	p.failExcludes = false
	if a.tend(); a.sql("show synchronous_standby_names") != "" {
		t.Fatal("the standby is still in synchronous_standby_names after the Exclude succeeded")
	}
	b.boot()
	p.awaitInSync()

	t.Log("after a switchover, the former primary follows without being resynchronized")
	p.must(b.db.Stop(p.ctx()))
	if len(b.db.processes()) == 0 {
		t.Fatal("Stop shut down a standby, which needs no demotion")
	}
	p.must(a.db.Stop(p.ctx()))
	p.view.Owner = ""
	b.tend()
	b.promote()
	p.awaitInSync()
	if p.sawEvent("being resynchronized") || b.sql("show max_connections") != "130" {
		t.Fatal("the former primary was resynchronized, or max_connections was not propagated to the new primary")
	}

	t.Log("after a crash, the former primary is rewound")
	b.sql("insert into public.t values (2); checkpoint")
	a.crash()
	b.sql(localCommit + "insert into public.t values (-1)")
	b.crash()
	a.boot()
	p.tendUntil("a is ready", func() bool { return a.tend().Is == state.CopyReady })
	a.promote()
	b.boot()
	p.awaitInSync()
	if !p.sawEvent("by pg_rewind") || p.sawEvent("by a base backup") || b.sql("select n from public.t order by n") != "1 2" {
		t.Fatal("the former primary was not rewound to the new primary's data by pg_rewind alone")
	}

	t.Log("two promotions choose the same timeline")
	p.must(a.db.Stop(p.ctx()))
	p.view.Owner = ""
	b.tend()
	b.promote()
	b.sql(localCommit + "insert into public.t values (-2)")
	taken, _ := b.db.readTimelineHistory()
	b.crash()
	a.tend()
	a.promote()
	a.sql("insert into public.t values (3)")
	if again, _ := a.db.readTimelineHistory(); again != taken {
		t.Fatalf("the promotions chose timelines %d and %d, but the test needs them to be equal", taken, again)
	}
	b.boot()
	p.awaitInSync()
	p.tendUntil("b has replayed", func() bool { return b.sql("select max(n) from public.t") == "3" })
	if !p.sawEvent("on a timeline that the primary does not come from") || b.sql("select n from public.t order by n") != "1 2 3" {
		t.Fatal("the standby did not detect and repair its divergence from a different timeline with the same number")
	}

	t.Log("a standby that fails to start because of a bad setting is not reinitialized")
	p.must(b.db.Halt(p.ctx()))
	p.sh(`echo 'no_such = 1' >/etc/postgresql/$V/b/conf.d/wrong.conf`)
	p.tendUntil("it says what helps", func() bool { return strings.Contains(b.tend().Why, "if the data files are damaged") })
	if p.sawEvent("being resynchronized") {
		t.Fatal("the standby was resynchronized because of a bad setting")
	}
	p.sh(`rm /etc/postgresql/$V/b/conf.d/wrong.conf`)
	p.awaitInSync()

	t.Log("a former primary that has lost its WAL is reinitialized")
	p.must(a.db.Stop(p.ctx()))
	p.view.Owner = ""
	b.tend()
	b.promote()
	p.awaitInSync()
	b.crash()
	p.sh(`rm /var/lib/postgresql/$V/b/pg_wal/0000*`)
	a.tend()
	a.promote()
	b.boot()
	p.tendUntil("it is copied", func() bool { return p.sawEvent("WAL of its last checkpoint is missing") })
	p.awaitInSync()

	t.Log("the shutdown of a primary is reported even though the server has since restarted as a standby")
	p.must(unix.Kill(postmasterPID(a.db.processes()), unix.SIGQUIT))
	wait.Until(p, time.Minute, "the server ends", func() bool { return len(a.db.processes()) == 0 })
	a.tend()
	if err := a.db.Monitor(p.ctx()); err == nil || !strings.Contains(err.Error(), "received immediate shutdown request") {
		t.Fatal(err)
	}
	p.must(a.db.Start(p.ctx(), a.View().Epoch, false))
	p.must(a.db.Monitor(p.ctx()))
	p.awaitInSync()

	t.Log("after an interrupted rewind, the server cannot start and is reinitialized, in place if pg_wal is a symbolic link")
	p.must(b.db.Halt(p.ctx()))
	p.sh(`cd /var/lib/postgresql/$V; mv b/pg_wal wal; ln -s $PWD/wal b/pg_wal`)
	_, err = writeFileIn(b.db.picketDir, unfinishedFile, unfinishedText, 0o644)
	p.must(err)
	if b.db.startServer(p.ctx()) == nil || b.tend().Is != state.CopyLost {
		t.Fatal("after an interrupted rewind, the server started or the replica is not reported as CopyLost")
	}
	p.tendUntil("it is copied", func() bool { return p.sawEvent("replace the old data") })
	p.awaitInSync()
	p.sh(`test -L /var/lib/postgresql/$V/b/pg_wal`)

	t.Log("a replica that was restored to an older state is reported as CopyLost")
	p.must(b.db.Halt(p.ctx()))
	p.must(b.db.load(p.ctx()))
	p.must(b.db.updateRecord(func(r *replicaRecord) { r.Checkpoint = b.db.control.checkpoint + 1<<20 }))
	if c := b.tend(); c.Is != state.CopyLost || !strings.Contains(c.Why, "older") {
		t.Fatalf("%+v", c)
	}

	t.Log("unrelated data is left alone until the data loss is accepted, and is then moved aside")
	p.sh(`cd /var/lib/postgresql/$V; rm -r b; as='setpriv --reuid postgres --regid postgres --init-groups'; B=/usr/lib/postgresql/$V/bin
		$as $B/initdb b; $as $B/pg_resetwal -o 20000 b; echo 'create table mine ()' | $as $B/postgres --single -D b`)
	p.tendUntil("it is refused", func() bool { return strings.Contains(b.tend().Why, "contains other data") })
	p.mu.Lock()
	p.view.Accepted = 5
	p.mu.Unlock()
	p.awaitInSync()
	p.sh(`ls /var/lib/postgresql/$V/b.before-*/base/*/20000`)

	t.Log("Stop succeeds although both the primary and its standby hang")
	for _, x := range append(b.db.processes(), serverProcess{pid: postmasterPID(a.db.processes())}) {
		_ = unix.Kill(x.pid, unix.SIGSTOP)
	}
	if p.must(a.db.Stop(p.ctx())); len(a.db.processes()) > 0 {
		t.Fatal("server processes are still running after Stop")
	}
	b.crash()
}

// TestRestoredPrimary checks that the standby is reinitialized after the primary is restored from a backup. A
// backup without standby.signal starts on its old timeline, on which the standby is further along. If the
// standby followed as it is, it would acknowledge commits that it never replays.
func TestRestoredPrimary(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.sh(`cd /var/lib/postgresql/$V
		setpriv --reuid postgres --regid postgres --init-groups /usr/lib/postgresql/$V/bin/pg_basebackup -h /run/postgresql/a -D backup --checkpoint=fast
		rm -f backup/standby.signal`)
	a.sql("create table public.mistake as select generate_series(1, 50000) as n")
	a.sql("checkpoint")
	const mistakes = "select count(*) from pg_class where relname = 'mistake'"
	p.tendUntil("b has replayed the mistake", func() bool { return b.sql(mistakes) == "1" })

	p.must(a.db.Stop(p.ctx()))
	p.must(b.db.Halt(p.ctx()))
	p.sh(`cd /var/lib/postgresql/$V; rm -r a; mv backup a`)
	p.updatePeer("b", func(x *resources.Peer) {
		x.Up, x.Complete, x.Behind.Since = false, false, 5
		p.view.Owner, p.view.Accepted = "", 5
	})
	a.promote()
	b.boot()
	p.awaitInSync()
	a.sql("insert into public.t values (2)")

	a.crash()
	p.tendUntil("b is ready", func() bool { return b.tend().Is == state.CopyReady })
	b.promote()
	if rows, undone := b.sql("select n from public.t order by n"), b.sql(mistakes) == "0"; rows != "1 2" || !undone {
		t.Errorf("after the failover t has the rows %q, want 1 2; the mistake is undone: %t", rows, undone)
	}
}

// TestRestoredPrimaryStartedManually is like TestRestoredPrimary, but an operator has started the backup. It
// then has a newer checkpoint than picket's record, and stays on the standby's timeline. Like a snapshot of the disk,
// it also has picket's stamp.
func TestRestoredPrimaryStartedManually(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.sh(`cd /var/lib/postgresql/$V
		setpriv --reuid postgres --regid postgres --init-groups /usr/lib/postgresql/$V/bin/pg_basebackup -h /run/postgresql/a -D backup --checkpoint=fast
		rm -f backup/standby.signal`)
	a.sql("create table public.mistake as select generate_series(1, 50000) as n")
	const mistakes = "select count(*) from pg_class where relname = 'mistake'"
	p.tendUntil("b has replayed the mistake", func() bool { return b.sql(mistakes) == "1" })
	a.crash()
	a.boot()
	p.must(b.db.Halt(p.ctx()))
	p.updatePeer("b", func(x *resources.Peer) { x.Up, x.Complete, x.Behind.Since, p.view.Owner = false, false, 5, "" })

	p.sh(`cd /var/lib/postgresql/$V; cp -a a/` + stampFile + ` backup; rm -r a; mv backup a
		pg_ctlcluster --skip-systemctl-redirect $V a start`)
	a.promote()
	b.boot()
	p.awaitInSync()
	a.sql("insert into public.t values (2)")

	a.crash()
	p.tendUntil("b is ready", func() bool { return b.tend().Is == state.CopyReady })
	b.promote()
	if rows, undone := b.sql("select n from public.t order by n"), b.sql(mistakes) == "0"; rows != "1 2" || !undone {
		t.Errorf("after the failover t has the rows %q, want 1 2; the mistake is undone: %t", rows, undone)
	}
}

// TestStopWithoutLogOrRecord checks that a restarted daemon stops the primary even if it has read neither the
// log nor its record.
func TestStopWithoutLogOrRecord(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.must(os.WriteFile(p.a.db.recordFile(), []byte("{"), 0o600))
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "" })
	restarted := newDatabase(diskState{instanceConfig: p.a.db.instanceConfig}, p.a)
	if p.must(restarted.Stop(p.ctx())); len(p.a.db.processes()) > 0 {
		t.Error("Stop succeeded, but the primary still runs")
	}
}

// TestSwitchoverLosesNothing checks that, with max_loss above 0, a standby that lacks commits when the primary
// stops cannot be promoted.
func TestSwitchoverLosesNothing(t *testing.T) {
	for _, stalls := range []bool{false, true} {
		t.Run(fmt.Sprintf("stalls=%t", stalls), func(t *testing.T) {
			p := newRunningPair(t, 16<<20)
			if p == nil {
				return
			}
			a, b := p.a, p.b
			receiver := int(parseInt(b.sql("select pid from pg_stat_wal_receiver")))
			if stalls {
				p.must(unix.Kill(receiver, unix.SIGSTOP))
			}
			a.sql("insert into public.t select generate_series(2, 180000)")
			p.must(a.db.Stop(p.ctx()))
			p.view.Owner = ""
			if inSync := b.View().Node("b").Complete; inSync == stalls {
				t.Fatalf("after the demotion, b is in the in-sync set: %t", inSync)
			}
			next := b
			if stalls {
				p.must(unix.Kill(receiver, unix.SIGCONT))
				next = a
			}
			p.tendUntil("the next primary is ready", func() bool { return next.tend().Is == state.CopyReady })
			next.promote()
			if got := next.sql("select count(*) from public.t"); got != "180000" {
				t.Errorf("got %s rows, want all 180000 acknowledged rows", got)
			}
		})
	}
}

// TestHungAsynchronousPrimary checks that stopping a hung primary leaves the standby in the in-sync set,
// because that stop is part of a failover.
func TestHungAsynchronousPrimary(t *testing.T) {
	p := newRunningPair(t, 16<<20)
	if p == nil {
		return
	}
	for _, x := range p.a.db.processes() {
		p.must(unix.Kill(x.pid, unix.SIGSTOP))
	}
	if p.a.db.Monitor(p.ctx()) == nil {
		t.Fatal("Monitor succeeded although the primary hangs")
	}
	p.must(p.a.db.Stop(p.ctx()))
	if !p.b.View().Node("b").Complete {
		t.Error("the standby is not eligible for failover")
	}
}

// TestHungStandbyIsReported covers a standby that is still in the in-sync set, because the primary is idle, and then one that has left it.
func TestHungStandbyIsReported(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	frozen := p.b.db.processes()
	signal := func(s unix.Signal) {
		for _, x := range frozen {
			_ = unix.Kill(x.pid, s)
		}
	}
	signal(unix.SIGSTOP)
	defer signal(unix.SIGCONT)
	for _, want := range []state.CopyState{state.CopyReady, state.CopyBusy} {
		p.tendUntil("the hang is reported", func() bool {
			c := p.b.tend()
			return c.Is == want && strings.Contains(c.Why, "suspended some of its processes")
		})
		p.a.sql("select pg_logical_emit_message(false, 'test', ''); select pg_switch_wal()")
	}
	signal(unix.SIGCONT)
	p.awaitInSync()
	if c := p.b.tend(); c.Why != "" {
		t.Errorf("the standby has resumed, but reports %q", c.Why)
	}
}

// TestCheckpointWithFrozenStandby checks that a WAL sender exits even if its socket is full. A checkpoint
// terminates the sender of a slot that retains too much WAL, and waits for it to exit.
func TestCheckpointWithFrozenStandby(t *testing.T) {
	p := newRunningPair(t, 16<<20)
	if p == nil {
		return
	}
	p.a.sql("alter system set max_slot_wal_keep_size = 1")
	p.a.sql("alter system set wal_keep_size = 0")
	p.a.sql("select pg_reload_conf()")
	receiver := int(parseInt(p.b.sql("select pid from pg_stat_wal_receiver")))
	p.must(unix.Kill(receiver, unix.SIGSTOP))
	defer func() { p.must(unix.Kill(receiver, unix.SIGCONT)) }()
	for range 3 {
		p.a.sql("select pg_logical_emit_message(true, 'test', ''); select pg_switch_wal()")
	}
	if _, err := p.a.db.checkpointAndSelect(p.ctx(), "0"); err != nil {
		t.Fatalf("the checkpoint did not finish: %v", err)
	}
	if got := p.a.sql("select wal_status from pg_replication_slots"); got != "lost" {
		t.Errorf("the slot's WAL is %q, want lost", got)
	}
}

// TestLateMount checks that an empty mount point does not remove a replica from the in-sync set.
func TestLateMount(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.a.crash()
	p.b.crash()
	p.b.boot()
	p.sh(`cd /var/lib/postgresql/$V; mv b volume; mkdir b`)
	if c := p.b.tend(); c.Is != state.CopyFailed {
		t.Errorf("before the mount, the replica is %s (%s), want CopyFailed", c.Is, c.Why)
	}
	p.sh(`cd /var/lib/postgresql/$V; rmdir b; mv volume b`)
	p.tendUntil("b is ready", func() bool { return p.b.tend().Is == state.CopyReady })
	p.b.promote()
	if got := p.b.sql("select n from public.t"); got != "1" {
		t.Errorf("t has the rows %q, want 1", got)
	}
}

// TestClientsDoNotKeepRecoveryBusy checks that a standby that has no WAL to replay counts as idle although a client keeps one
// of its processes busy. Otherwise, a standby whose WAL the primary has removed would never be reinitialized.
func TestClientsDoNotKeepRecoveryBusy(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	b, ctx := p.b, p.ctx()
	c, err := b.db.connect(ctx)
	p.must(err)
	go func() { _, _ = execSQL(ctx, c, "do $$ begin loop end loop; end $$") }() // It ends with the server.
	wait.Until(t, 30*time.Second, "only the client's process is busy", func() bool {
		list := b.db.processes()
		return anyBusy(list) && !isRecoveryBusy(list)
	})
	startup := int(parseInt(b.sql("select pid from pg_stat_activity where backend_type = 'startup'")))
	list := b.db.processes()
	for i := range list {
		list[i].busy = list[i].pid == startup
	}
	if !isRecoveryBusy(list) {
		t.Errorf("the startup process %d does not count as part of the recovery: %+v", startup, list)
	}
}
