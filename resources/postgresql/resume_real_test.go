//go:build integration && slow

package postgresql

import (
	"testing"

	"github.com/picket-ha/picket/resources"
)

// TestCleanRestartKeepsUnloggedTables restarts a primary within its epoch and under a new grant, and then moves it away and back.
func TestCleanRestartKeepsUnloggedTables(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b, stamp := p.a, p.b, p.b.db.rec.Stamp
	a.sql("create unlogged table public.u as select generate_series(1, 1000) n")
	assertRows := func(m *testNode, want string) {
		p.Helper()
		if got := m.sql("select count(*) from public.u"); got != want {
			p.Fatalf("%s has %s unlogged rows, want %s", m.name, got, want)
		}
	}

	p.must(a.db.Stop(p.ctx()))
	a.tend()
	p.must(a.db.Start(p.ctx(), a.View().Epoch, false))
	assertRows(a, "1000")
	p.awaitInSync()

	p.Log("the first commit waits for a standby that is down")
	p.must(a.db.Stop(p.ctx()))
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "" })
	if own, standby := a.tend(), b.tend(); own.Score < standby.Score || own.Unreplicated == "" {
		p.Errorf("the stopped primary reports %+v, and its standby %+v", own, standby)
	}
	p.must(b.db.Halt(p.ctx()))
	a.promote()
	assertRows(a, "1000")
	committed := make(chan error, 1)
	disk := a.db.diskState
	go func() {
		_, err := disk.queryOnce(p.ctx(), "set synchronous_commit = on; insert into public.t values (2)")
		committed <- err
	}()
	pollUntil(p.ctx(), func() bool {
		return len(committed) > 0 || a.sql("select count(*) from pg_stat_activity where wait_event = 'SyncRep'") == "1"
	})
	if len(committed) > 0 {
		p.Fatalf("the commit has not waited: %v", <-committed)
	}
	p.awaitInSync()
	p.must(<-committed)
	if b.db.rec.Stamp != stamp {
		p.Error("the standby was rebuilt")
	}

	p.Log("a primary that has been succeeded is promoted, even if it has not noticed")
	p.must(a.db.Stop(p.ctx()))
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "" })
	b.tend()
	b.promote()
	p.must(b.db.Stop(p.ctx()))
	p.updatePeer("a", func(self *resources.Peer) { p.view.Owner, self.Copy.After, self.Complete = "", p.view.LastEpoch, true })
	a.promote()
	assertRows(a, "0")
}
