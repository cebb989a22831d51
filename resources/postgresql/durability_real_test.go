//go:build integration && slow

package postgresql

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

// stopAndRecord stops both servers as "picket group stop" does.
func (p *testPair) stopAndRecord(primary *testNode) {
	p.Helper()
	p.must(primary.db.Stop(p.ctx()))
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner, p.view.Stop = "", primary.db.StopPosition() })
	p.must(errors.Join(p.a.db.Halt(p.ctx()), p.b.db.Halt(p.ctx())))
}

// TestSnapshotBehindStop restores a snapshot that includes the record, and that lacks only the last commit.
func TestSnapshotBehindStop(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		files := fmt.Sprintf("D=%s R=%s; ", b.db.dataDir, b.db.recordFile())
		p.must(b.db.Halt(p.ctx()))
		p.sh(files + "cp -a $D $D.other; cp $R $R.other")
		const swap = "for f in $D $R; do mv $f $f.x; mv $f.other $f; mv $f.x $f.other; done"
		p.awaitInSync()
		a.sql("insert into public.t values (2)")
		p.stopAndRecord(a)
		p.sh(files + swap)

		p.updatePeer("b", func(*resources.Peer) { p.view.Owner, p.view.Epoch = "b", 20 })
		if err := b.db.Start(p.ctx(), 20, false); err == nil || !strings.Contains(err.Error(), "restored") || b.tend().Cause != state.CauseBehindStop {
			p.Fatalf("the promotion of the snapshot returned %v", err)
		}

		p.must(b.db.Halt(p.ctx()))
		p.sh(files + swap)
		b.promote()
		p.awaitInSync()
		if got := b.sql("select max(n) from public.t"); got != "2" {
			p.Errorf("the last row is %s", got)
		}

		p.Log("a standby that misses only the shutdown is not taken for a snapshot")
		a.crash()
		p.updatePeer("b", func(*resources.Peer) { p.view.Owner = "b" })
		b.sql(localCommit + "insert into public.t values (-1)")
		p.stopAndRecord(b)
		a.promote()
	})
}

func TestMinStandbys(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	b.crash()
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner, p.view.Config.MinStandbys = "a", 1 })
	commit := a.beginBlockedCommit()
	a.tend()
	p.must(a.db.Start(p.ctx(), a.View().Epoch, true)) // as after a restart of the daemon
	a.sql("checkpoint")
	if !a.View().Node("b").Complete || len(a.tend().Stalled) != 1 || a.sql("select count(*) from public.t") != "1" || len(commit) > 0 {
		t.Fatal("the commit was acknowledged without a standby, or b is not kept as a stalled standby")
	}

	t.Log("the standby releases the commit when it returns")
	p.updatePeer("b", func(b *resources.Peer) { b.Stalled = true })
	b.boot()
	p.tendUntil("the commit returns", func() bool { return len(commit) > 0 && len(a.tend().Stalled) == 0 })
	p.must(<-commit)
	b.crash()
	p.updatePeer("b", func(b *resources.Peer) { p.view.Owner, b.Stalled = "a", false })
	commit = a.beginBlockedCommit()
	a.tend()

	t.Log("a standby can be rebuilt while commits wait, and releases them")
	p.sh("rm -r " + b.db.dataDir)
	b.boot()
	p.tendUntil("the commit returns", func() bool { return len(commit) > 0 })
	p.must(<-commit)

	t.Log("after a failover, commits wait until the minimum is lowered")
	a.crash()
	b.tend()
	b.promote()
	commit = b.beginBlockedCommit()
	p.updatePeer("a", func(*resources.Peer) { p.view.Config.MinStandbys = 0 })
	b.tend()
	p.must(<-commit)
}

// TestMinStandbysLeavesRoomForRewind checks that waiting commits cannot use up the connections that the missing standby needs.
func TestMinStandbysLeavesRoomForRewind(t *testing.T) {
	p := newPair(t).startArchiving(settings{"superuser_reserved_connections": "98", "archive_mode": "on", "archive_command": "cp %p /run/store/wal/%f"})
	if p == nil {
		return
	}
	p.b.crash()
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner, p.view.Config.MinStandbys = "a", 1 })
	commit := p.a.beginBlockedCommit()
	p.a.tend()
	p.a.tend()
	if len(commit) > 0 {
		t.Fatal("the session was ended although no standby needs a connection")
	}
	p.updatePeer("b", func(b *resources.Peer) { b.Up, b.Copy = true, state.Copy{Is: state.CopyBusy, Cause: state.CauseResync} })
	wait.Until(t, time.Minute, "the session ends", func() bool { p.a.tend(); return len(commit) > 0 })
	if <-commit == nil {
		t.Error("the commit was acknowledged without a standby")
	}
}

// TestRewindOfBusyPrimary checks that a primary is rewound although its last checkpoint is older than wal_keep_size.
func TestRewindOfBusyPrimary(t *testing.T) {
	for name, create := range map[string]func(*testing.T) *testPair{"partition": newPair, "archive": newPair, "archive-redhat": newRedHatPair} {
		t.Run(name, func(t *testing.T) {
			parameters := settings{"archive_mode": "on", "archive_command": "cp %p /run/store/wal/%f", "wal_keep_size": "0", "wal_log_hints": "on"}
			usesArchive := name != "partition"
			if usesArchive {
				parameters["restore_command"] = plainRestoreCommand
			}
			p := create(t).startArchiving(parameters)
			if p == nil {
				return
			}
			a, b := p.a, p.b
			p.sawEvent("by a base backup")
			a.completeSegments(2)
			a.awaitArchived()
			p.deposeA()
			a.sql(localCommit + "insert into public.t values (-1)")
			if usesArchive {
				a.sql("checkpoint")
			}
			p.updatePeer("b", func(b *resources.Peer) { b.Silent, p.view.Deposed, p.view.Leaving = true, false, false })
			p.must(a.db.Stop(p.ctx()))
			p.updatePeer("a", func(a *resources.Peer) { a.Up = false })
			b.promote()
			if usesArchive { // The new primary gives the WAL up too.
				b.awaitArchived()
				b.sql("select pg_drop_replication_slot('picket_a')")
				b.sql("checkpoint")
			}
			a.boot()
			p.awaitInSync()
			if !p.sawEvent("by pg_rewind") || p.sawEvent("by a base backup") || a.sql("select n from public.t") != "1" {
				t.Error("the former primary was not repaired by pg_rewind alone")
			}
		})
	}
}

func TestSeparateVolumes(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	p.sh(`cd /var/lib/postgresql/$V; for d in wal space; do mkdir /run/$d; mount -t tmpfs -o size=256m,uid=postgres,mode=700 none /run/$d; done
		mv a/pg_wal /run/wal; ln -s /run/wal/pg_wal a; pg_conftool $V a set max_wal_size 32MB; pg_conftool $V a set min_wal_size 32MB`)
	p.start(0).b.crash()
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "a" })
	for range 10 {
		p.a.tend()
		p.a.completeSegments(2)
		p.a.sql("checkpoint")
	}
	p.a.sql("create tablespace space location '/run/space'")
	p.sh(`fallocate -l 250M /run/space/x; fallocate -l $(($(df --output=avail /run/wal | tail -1) - 20000))K /run/wal/x`)
	if why := p.a.tend().Why; !strings.Contains(why, "pg_wal is almost full") || !strings.Contains(why, "/run/space is almost full") {
		t.Errorf("the warnings are %q", why)
	}
}

func TestSettingsThatCannotStart(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	apply := func(revision uint64, parameters settings) {
		p.declare(declaredSettings{Parameters: parameters})
		p.updatePeer("a", func(*resources.Peer) { p.view.Revision = revision })
		p.awaitInSync()
	}
	hazard := func() string {
		return Compare([]ServerReport{p.a.db.inspectServer(p.ctx(), p.a.View()), p.b.db.inspectServer(p.ctx(), p.b.View())}).RestartHazard("a")
	}
	apply(7, settings{"work_mem": "8MB"})
	apply(8, settings{"work_mem": "9MB", "huge_pages": "on", "shared_buffers": "4TB"})
	p.must(p.b.db.Halt(p.ctx()))
	if why := hazard(); why != "" {
		t.Errorf("before any start has failed: %s", why)
	}
	p.tendUntil("b fails", func() bool { return p.b.tend().Cause == state.CauseSettings })
	for _, text := range []string{p.b.tend().Why, hazard()} {
		if !strings.Contains(text, "(huge_pages = on; shared_buffers = 4TB)") || !strings.Contains(text, "rollback 7") || strings.Contains(text, "reinit") {
			t.Error(text)
		}
	}
	apply(9, settings{"work_mem": "8MB"})
}

func TestReportedSettings(t *testing.T) {
	p := newRedHatPair(t)
	if p == nil {
		return
	}
	a := p.a
	a.appendToConf("max_prepared_transactions = 5\n" + originsLimit + " = 20\n")
	p.start(0)
	if got := p.b.sql("show " + originsLimit); got != "20" {
		t.Errorf("the standby has room for %s origins", got)
	}
	a.sql("begin; insert into public.t values (2); prepare transaction 'x'")
	a.sql("checkpoint")
	p.declare(declaredSettings{Parameters: settings{"max_prepared_transactions": "0"}})
	a.awaitConditionText(reason.DatabaseSettingRaised, "max_prepared_transactions is raised from 0 to 1")
}

// TestSilentStandbyStaysInSync drops the heartbeats of a standby of an idle primary, and then suspends the standby too.
func TestSilentStandbyStaysInSync(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.updatePeer("b", func(b *resources.Peer) { b.Up, b.Silent = false, true })
	p.a.tend()
	silentAt := p.a.db.inSync.trackers["b"].flushedAtSilence
	wait.Until(t, time.Minute, "b confirms more", func() bool {
		return parseInt(p.a.sql("select flush_lsn - '0/0' from pg_stat_replication")) > silentAt
	})
	if p.a.tend(); !p.a.View().Node("b").Complete || p.a.sql("select sync_state from pg_stat_replication") != "sync" {
		t.Fatal("a streaming standby was removed")
	}

	p.updatePeer("b", func(b *resources.Peer) { b.Up, b.Silent = true, false })
	p.a.tend()
	receiver := p.b.sql("select pid from pg_stat_wal_receiver")
	p.sh("kill -STOP " + receiver)
	defer p.sh("kill -CONT " + receiver)
	p.updatePeer("b", func(b *resources.Peer) { b.Up, b.Silent = false, true })
	p.tendUntil("b leaves the set", func() bool { return !p.a.View().Node("b").Complete })
}

// TestSnapshotAfterCrash records positions as the daemon does, and kills both servers. Only a snapshot may then be refused.
func TestSnapshotAfterCrash(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	files := fmt.Sprintf("D=%s R=%s; ", b.db.dataDir, b.db.recordFile())
	const swap = "for f in $D $R; do mv $f $f.x; mv $f.other $f; mv $f.x $f.other; done"
	p.must(b.db.Halt(p.ctx()))
	p.sh(files + "cp -a $D $D.other; cp $R $R.other")
	p.awaitInSync()
	a.sql("insert into public.t values (2)")
	committed := parseInt(a.sql("select pg_current_wal_flush_lsn() - '0/0'"))
	record := func() state.Position {
		a.db.inSync.confirmedAt = time.Time{}
		at := a.tend().Confirmed
		if at.Known() {
			p.updatePeer("a", func(*resources.Peer) { p.view.Stop = at })
		}
		return at
	}
	wait.Until(t, time.Minute, "the commit is recorded", func() bool { return record().Offset >= committed })
	wait.Until(t, time.Minute, "an idle primary records nothing", func() bool { return !record().Known() })
	a.crash()
	b.crash()

	p.sh(files + swap)
	b.boot()
	p.tendUntil("the snapshot is recognized", func() bool { return b.tend().Cause == state.CauseBehindStop })
	p.must(b.db.Halt(p.ctx()))
	p.sh(files + swap)
	a.boot()
	p.tendUntil("the intact replicas are ready", func() bool {
		x, y := a.tend(), b.tend()
		if x.Is == state.CopyLost || y.Is == state.CopyLost {
			t.Fatalf("an intact replica is refused: %q, %q", x.Why, y.Why)
		}
		return x.Is == state.CopyReady && y.Is == state.CopyReady
	})
	b.promote()
	if got := b.sql("select max(n) from public.t"); got != "2" {
		t.Errorf("the last row is %s", got)
	}
}

// TestWeakenedCommits checks the settings that picket's configuration file cannot override.
func TestWeakenedCommits(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	startUnsafe := func(m *testNode) {
		p.must(errors.Join(m.db.load(p.ctx()), m.db.startServerWith(p.ctx(), settings{"fsync": "off", "synchronous_commit": "local"})))
		_, err := m.db.awaitStatus(p.ctx(), serverStatus.isResponsive)
		p.must(err)
	}
	const show = "select current_setting('fsync'), current_setting('full_page_writes'), current_setting('synchronous_commit')"
	b.tend()
	a.tend()
	startUnsafe(a)
	a.sql("create table public.t as select 1 as n")
	if why, err := a.db.settingsNeedingRestart(p.ctx()); err != nil || !strings.Contains(why, "fsync, synchronous_commit") {
		t.Errorf("the adoption would restart the server for %q (%v)", why, err)
	}
	p.updatePeer("a", func(a *resources.Peer) { a.Complete = true })
	a.promote()
	p.awaitInSync()
	startUnsafe(b)
	p.tendUntil("the standby is restarted", func() bool {
		r, err := b.db.query(p.ctx(), show)
		return err == nil && strings.Join(r[0], " ") == "on on on"
	})
	p.awaitInSync()

	a.sql("alter system set fsync = off")
	a.sql("alter system set work_mem = '7MB'")
	a.sql("select pg_reload_conf()")
	wait.Until(t, time.Minute, "the reload", func() bool { return a.sql("show work_mem") == "7MB" })
	if got := a.sql(show); got != "on on on" {
		t.Errorf("the primary has the settings %s", got)
	}

	for scope, isRefused := range map[string]bool{"DATABASE postgres": true, "ROLE ALL": true, "ROLE postgres": false} {
		a.sql("alter " + scope + " set synchronous_commit = off")
		if o := a.db.Examine(p.ctx()); (o != nil && o.Unsafe && strings.Contains(o.Text, "ALTER "+scope+" RESET")) != isRefused {
			t.Errorf("with a setting for %s, Examine returns %+v", scope, o)
		}
		a.sql("alter " + scope + " reset synchronous_commit")
	}
}

// TestConsumerWithNodeName checks that a logical client that PostgreSQL takes for a standby is reported.
func TestConsumerWithNodeName(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	p.a.appendToConf("wal_level = logical\n")
	p.start(0)
	p.a.sql("select pg_create_logical_replication_slot('feed', 'test_decoding')")
	client, err := pgconn.Connect(p.ctx(), "host=/run/postgresql/a user="+localRole+" dbname=postgres replication=database application_name=b")
	p.must(err)
	defer client.Conn().Close()
	client.Frontend().SendQuery(&pgproto3.Query{String: "START_REPLICATION SLOT feed LOGICAL 0/0"})
	p.must(client.Frontend().Flush())
	wait.Until(t, time.Minute, "the client streams", func() bool { return p.a.sql("select count(*) from pg_replication_slots where active") == "2" })
	if o := p.a.db.Examine(p.ctx()); o == nil || !o.Unsafe || !strings.Contains(o.Text, "name of the node b") {
		t.Errorf("Examine returns %+v", o)
	}
}
