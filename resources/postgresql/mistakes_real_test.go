//go:build integration && slow

package postgresql

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// TestLoweredSynchronousCommit checks that no synchronous_commit makes picket release commits or drop its standbys for good.
func TestLoweredSynchronousCommit(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	p.failExcludes = true
	a.sql("alter system set synchronous_commit = local")
	a.sql("select pg_reload_conf()")
	wait.Until(t, time.Minute, "the reload", func() bool { return a.sql("show synchronous_commit") == "local" })
	for range 2 {
		if a.tend(); a.sql("show synchronous_standby_names") == "" {
			t.Fatal("without an Exclude, commits no longer wait for the standby")
		}
	}
	p.must(a.db.Close())
	p.failExcludes = false
	if a.tend(); a.View().Node("b").Complete {
		t.Fatal("the standby has stayed in the in-sync set, although commits did not wait for it")
	}
	p.awaitInSync()

	a.sql("alter database postgres set synchronous_commit = off")
	a.db.disconnect()
	if a.tend(); !a.View().Node("b").Complete {
		t.Fatal("the setting of one database has removed the standby")
	}
	p.switchOver(a, p.b)
}

// TestPausedReplay checks that a paused standby neither blocks commits with remote_apply, nor is overwritten.
func TestPausedReplay(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.declare(declaredSettings{Parameters: settings{"synchronous_commit": "remote_apply"}})
	p.awaitSetting("synchronous_commit", "remote_apply")
	p.sawEvent("being resynchronized")
	b.sql("select pg_wal_replay_pause()")
	disk := a.db.diskState
	commit := startTask(a, func(ctx context.Context) ([][]string, error) {
		return disk.queryOnce(ctx, "insert into public.t values (2)")
	})
	p.tendUntil("the commit", commit.isDone)
	a.sql("select pg_terminate_backend(pid) from pg_stat_replication")
	p.tendUntil("b knows that it is disconnected", func() bool {
		return b.db.standby.link.info != nil && b.db.standby.link.info.host != "" && !b.db.standby.link.info.Connected
	})
	b.db.standby.machine.starvedSince = time.Now().Add(-time.Hour)
	if c := b.tend(); c.Why != warnReplayPaused || b.db.standby.resync != nil {
		t.Fatalf("%+v", c)
	}
	b.sql("select pg_wal_replay_resume()")
	p.awaitInSync()
}

// TestMistakesStayOnTheirNode checks that invalid files on the primary do not spread, and that correcting them is enough.
func TestMistakesStayOnTheirNode(t *testing.T) {
	p := newRedHatPair(t).start(0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.sh("as $B/psql -h /run/postgresql/a -c \"copy (select) to program 'cat; printenv HOME'\"")
	p.must(appendFileIn(a.db.configDir, hbaFile, "host all all typo\n"))
	a.appendToConf("shared_preload_libraries = typo\nmax_connections = 111")
	p.tendUntil("b has the primary's settings", func() bool { return b.db.rec.Settings["max_connections"] == "111" })
	b.restart()

	t.Log("a declared rule that keeps the standby from starting can be removed")
	p.must(appendFileIn(b.db.configDir, "admins", "x\n"))
	p.declare(declaredSettings{HBA: []string{"host all @admins all reject"}})
	p.tendUntil("b has the rule", func() bool { return len(b.db.applied.HBA) == 1 })
	p.must(errors.Join(b.db.Halt(p.ctx()), removeFileIn(b.db.configDir, "admins")))
	p.tendUntil("b fails", func() bool { return b.tend().Is == state.CopyFailed })
	p.declare(declaredSettings{})
	p.awaitInSync()

	t.Log("commits continue without a lost standby as soon as the primary can reload")
	a.appendToConf("typo = 1")
	p.tendUntil("the warning", func() bool { return strings.Contains(a.condition(reason.DatabaseConfigInvalid), "typo: unrecognized") })
	b.crash()
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "a" })
	wait.Until(t, 2*time.Minute, "the outage is reported", func() bool { return a.condition(reason.DatabaseCommitsBlocked) != "" })
	p.sh("sed -i /^typo/d " + a.db.configDir + "/postgresql.conf")
	wait.Until(t, 2*time.Minute, "the reload", func() bool {
		return a.condition(reason.DatabaseCommitsBlocked) == "" && a.sql("show synchronous_standby_names") == ""
	})
}

func TestLogOfAFailedStart(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.must(p.b.db.Halt(p.ctx()))
	p.b.appendToConf("shared_preload_libraries = typo")
	p.tendUntil("b fails", func() bool { return p.b.tend().Is == state.CopyFailed })
	c := state.ResourceConfig{ID: p.b.db.id, Other: state.NewOther(kindName, options{Version: p.version, Name: "b"})}
	if got := readServerLog(p.ctx(), c, kind.Node{}, time.Time{}); !strings.Contains(got, `could not access file "typo"`) {
		t.Errorf("the log lacks the cause: %q", got)
	}
}
