//go:build integration && slow

package postgresql

import (
	"context"
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

// deposeA deposes the primary a, whose daemon no longer runs, and waits until b has detached.
func (p *testPair) deposeA() {
	p.Helper()
	p.updatePeer("a", func(*resources.Peer) { p.view.Deposed, p.view.Leaving = true, true })
	wait.Until(p, time.Minute, "b detaches", func() bool { return p.b.tend().Detached })
}

// beginBlockedCommit begins an insert, and waits until its commit is waiting although no standby is connected. The
// channel receives the outcome.
func (m *testNode) beginBlockedCommit() <-chan error {
	m.p.Helper()
	ctx := m.p.ctx()
	c, err := m.db.connect(ctx)
	m.p.must(err)
	done := make(chan error, 1)
	go func() {
		defer c.Close(ctx)
		_, err := execSQL(ctx, c, "insert into public.t values (2)")
		done <- err
	}()
	wait.Until(m.p, time.Minute, "the commit waits", func() bool {
		if len(done) > 0 {
			m.p.Fatalf("the commit has returned: %v", <-done)
		}
		return m.sql(`select exists (select from pg_stat_activity where wait_event = 'SyncRep')
			and not exists (select from pg_stat_replication)`) == "t"
	})
	return done
}

// TestDetachedStandbyFencesPrimary checks that a standby detaches even while its replay is paused, and stays detached
// when it is started without picket. It also confirms the exception that the manual lists.
func TestDetachedStandbyFencesPrimary(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		p.b.sql("select pg_wal_replay_pause()")
		p.a.sql("insert into public.t values (1)")
		if p.b.tend().Detached {
			p.Fatal("b has detached from a primary that is not deposed")
		}
		p.deposeA()
		commit := p.a.beginBlockedCommit()

		p.must(errors.Join(p.b.db.Close(), p.b.db.startServer(p.ctx())))
		_, err := p.b.db.awaitStatus(p.ctx(), serverStatus.isResponsive)
		p.must(err)
		if upstream := p.b.sql("show primary_conninfo"); upstream != "" || !p.b.tend().Detached || len(commit) > 0 {
			p.Fatalf("b does not stay detached: its upstream is %q", upstream)
		}

		p.a.sql(localCommit + "insert into public.t values (3)")
		p.a.sql("select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'")

		p.updatePeer("a", func(a *resources.Peer) { a.Up, p.view.Deposed, p.view.Leaving = false, false, false })
		p.b.promote()
		p.must(p.a.db.Stop(p.ctx()))
		if <-commit == nil {
			p.Error("the deposed primary has acknowledged a canceled commit")
		}
		p.a.boot()
		p.awaitInSync()
		if got := p.a.sql("select n from public.t"); got != "1 1" {
			p.Errorf("the former primary has the rows %s", got)
		}
	})
}

// TestFormerPrimaryKeepsWaiting checks that a later configuration does not release the commits of a former primary that
// refuses new connections, and that a promotion for an epoch that has ended is refused.
func TestFormerPrimaryKeepsWaiting(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	epoch := p.a.View().Epoch
	p.deposeA()
	commit := p.a.beginBlockedCommit()
	p.must(errors.Join(p.a.db.Close(), unix.Kill(postmasterPID(p.a.db.processes()), unix.SIGTERM)))
	wait.Until(p, time.Minute, "the smart shutdown begins", func() bool { return !p.a.db.isRunningPrimary() })
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner, p.view.Epoch, p.view.Deposed = "", 0, false })
	p.a.db.MaxLoss = 1 << 20
	p.a.tend()
	if <-commit == nil {
		t.Error("the former primary has acknowledged a commit")
	}
	if err := p.a.db.Start(p.ctx(), epoch, false); !errors.Is(err, errOwnershipEnded) {
		t.Errorf("a late promotion returned %v", err)
	}
}

// TestUnlistedStandbyIsAwaitedUntilItsExclusion checks that commits keep waiting for a node whose Include may still be
// committed, even if a new configuration has removed the node from the group.
func TestUnlistedStandbyIsAwaitedUntilItsExclusion(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.failIncludes = true
	p.updatePeer("b", func(b *resources.Peer) { b.Complete = false })
	p.tendUntil("an Include of b has an unknown outcome", func() bool { return p.sawEvent("perhaps") })

	// The primary applies a configuration without b, and is cut off before it learns of the Include that follows in the log.
	p.must(errors.Join(p.b.db.Close(), p.b.db.stopServer(p.ctx())))
	p.mu.Lock()
	p.view.Nodes, p.failExcludes = p.view.Nodes[:1], true
	p.mu.Unlock()
	p.a.tend()

	ctx, cancel := context.WithTimeout(p.ctx(), 5*time.Second)
	defer cancel()
	c, err := p.a.db.connect(ctx)
	p.must(err)
	defer c.Close(ctx)
	if _, err := execSQL(ctx, c, "insert into public.t values (2)"); err == nil {
		t.Errorf("a commit was acknowledged without b, whose exclusion has failed; synchronous_standby_names is %q", p.a.sql("show synchronous_standby_names"))
	}
}
