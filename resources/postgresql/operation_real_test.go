//go:build integration && slow

package postgresql

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/state"
)

// admitApplication creates the role for applicationSession.
func (p *testPair) admitApplication(parameters settings) {
	p.declare(declaredSettings{Parameters: parameters, HBA: []string{"local all app trust"}})
	p.a.sql("create role app login superuser")
	p.tendUntil("the standby has the role", func() bool { return p.b.sql("select to_regrole('app')") == "app" })
}

// applicationSession opens a session that is not picket's, and runs sql in it.
func (m *testNode) applicationSession(sql string) (c *pgconn.PgConn) {
	dir, port, err := m.db.socketDirAndPort()
	m.p.must(err)
	m.p.tendUntil("the application connects", func() bool {
		c, err = pgconn.Connect(m.p.ctx(), fmt.Sprintf("host=%s port=%s user=app dbname=postgres", dir, port))
		return err == nil
	})
	m.p.Cleanup(func() { _ = c.Conn().Close() })
	_, err = execSQL(m.p.ctx(), c, sql)
	m.p.must(err)
	return c
}

func TestQueriesThatBlockReplay(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.admitApplication(settings{"max_standby_streaming_delay": "-1", "max_standby_archive_delay": "-1"})
		blocked := func() bool { return b.db.queryStatus(p.ctx()).blocked }
		alive := func(c *pgconn.PgConn) bool { return c.Ping(p.ctx()) == nil }

		p.Log("a snapshot blocks a standby that must follow a restarted primary")
		reader, idle := b.applicationSession("begin isolation level repeatable read; select 1"), b.applicationSession("select 1")
		a.sql("update public.t set n = 2")
		p.tendUntil("replay is blocked", func() bool { a.sql("vacuum public.t"); return blocked() })
		if b.tend(); !alive(reader) {
			p.Fatal("a query was ended although the primary is unchanged")
		}
		p.switchOver(a, a)
		if alive(reader) || !alive(idle) || !p.sawEvent("blocked WAL replay") {
			p.Fatal("exactly the open transaction must be ended and reported")
		}

		p.Log("a cursor pins a page that the replay of a vacuum needs")
		a.sql("create table public.pinned as select generate_series(1, 2) as n; grant select on public.pinned to public")
		a.sql("vacuum freeze public.pinned")
		a.sql("begin; insert into public.pinned values (3); rollback; insert into public.t values (3)")
		p.tendUntil("the table has arrived", func() bool { return b.sql("select count(*) from public.t") == "2" })
		reader = b.applicationSession("begin; declare c cursor for select n from public.pinned; fetch 1 from c")
		a.sql("vacuum public.pinned")
		a.sql("insert into public.t values (4)")
		p.tendUntil("replay is blocked", blocked)
		if p.switchOver(a, a); alive(reader) {
			p.Fatal("the holder of the pin must be ended")
		}

		p.Log("a lock blocks a promotion")
		reader, other := b.applicationSession("begin; lock public.t in access share mode"), b.applicationSession("begin")
		a.sql("truncate public.t")
		p.tendUntil("replay is blocked", blocked)
		p.switchOver(a, b)
		if alive(reader) || !alive(other) {
			p.Fatal("exactly the holder of the lock must be ended")
		}
	})
}

func TestRewindDespiteLimits(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.switchOver(a, b) // The server on a was started without wal_log_hints.
		b.sql("checkpoint")
		a.crash()
		b.sql(localCommit + "insert into public.t values (-1)")
		b.crash()
		a.boot()
		p.tendUntil("a is ready", func() bool { return a.tend().Is == state.CopyReady })
		a.promote()
		a.sql("alter role " + remoteRole + " connection limit 0")
		for name := range strings.FieldsSeq(a.sql("select name from pg_settings where name ~ '^(statement|lock|transaction|idle.*session)_timeout'")) {
			a.sql("alter database postgres set " + name + " = 1")
		}
		b.boot()
		p.tendUntil("the rewind waits", func() bool { return strings.Contains(b.tend().Progress, "free connection") })
		if b.db.hasUnfinishedResync() {
			p.Fatal("the data is unusable while the rewind waits")
		}
		a.sql("alter role " + remoteRole + " connection limit -1")
		p.awaitInSync()
		if p.sawEvent("pg_rewind failed") || b.sql("select n from public.t") != "1" {
			p.Fatal("the former primary was not rewound")
		}
	})
}

func TestEmptiedStandbyKeepsWALDirectory(t *testing.T) {
	p := newRunningPair(t, 0) // In Red Hat's layout, b would inherit the address of a.
	if p == nil {
		return
	}
	b, data := p.b, p.b.db.dataDir
	p.must(b.db.stopServer(p.ctx()))
	p.sh(fmt.Sprintf("as mv %s/pg_wal %[1]s-wal; as ln -s %[1]s-wal %[1]s/pg_wal", data))
	p.awaitInSync()
	p.must(b.db.stopServer(p.ctx()))
	p.sh("rm -r " + data + "/*")
	p.tendUntil("the remaining WAL is reported", func() bool { return strings.Contains(b.tend().Why, data+"-wal contains") })
	p.sh("rm -r " + data + "-wal/*")
	p.must(b.db.Close()) // This skips resyncRetryDelay.
	p.awaitInSync()
	if got := b.db.externalWALDir(); got != data+"-wal" {
		p.Fatalf("pg_wal leads to %q", got)
	}
}

func TestUnusableDirectories(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		for mode, want := range map[string]int{"770": 1, "755": 1, "750": 0, "700": 0} {
			p.sh("chmod " + mode + " " + p.b.db.dataDir)
			if got := p.b.report().ConfigErrors; len(got) != want {
				p.Errorf("mode %s: %q", mode, got)
			}
		}
		for _, c := range [][2]string{{"true", "does not exist"}, {"mkdir -m 755 /run/s", "cannot write"}, {"chown postgres /run/s", ""}} {
			p.sh(c[0])
			got, err := p.b.db.validateParameters(p.ctx(), settings{"unix_socket_directories": "., @abstract, /run/s"})
			if err != nil || !strings.Contains(got, c[1]) || c[1] == "" && got != "" {
				p.Errorf("after %s: %q, %v", c[0], got, err)
			}
		}
	})
}

// A rolling restart reaches the primary only if a standby that already has the new port can rejoin the in-sync set.
func TestChangePort(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.b.appendToConf("port = 5440")
	p.must(p.b.db.stopServer(p.ctx()))
	p.must(p.a.Exclude(p.ctx(), "b", "its restart is slow", 0))
	p.tendUntil("the difference is reported", func() bool { return strings.Contains(p.b.tend().Why, "uses port 5440") })
	p.a.appendToConf("port = 5440")
	p.awaitInSync()
	p.switchOver(p.a, p.a)
	if got := p.a.sql("show port"); got != "5440" {
		t.Fatalf("the primary uses port %s", got)
	}
}

// A canceled start continues in the background, and has no server process until its wrapper script has run.
func TestHaltAfterInterruptedStart(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	db := p.b.db
	programs, err := db.node.Programs()
	p.must(err)
	countProcesses := func() int {
		list, err := programs.Processes(db.id)
		p.must(err)
		return len(list)
	}
	p.must(db.Halt(p.ctx()))
	ctx, interrupt := context.WithCancel(p.ctx())
	result := make(chan error, 1)
	go func() { result <- db.startServer(ctx) }()
	pollUntil(ctx, func() bool { return countProcesses() > 1 })
	interrupt()
	t.Log("the start returned:", <-result)
	p.must(db.Halt(p.ctx()))
	if n := countProcesses(); n > 0 {
		t.Errorf("%d processes remain after the replica has stopped", n)
	}
}
