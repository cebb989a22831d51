//go:build integration && slow

package postgresql

import (
	"errors"
	"strings"
	"testing"
)

// TestReplicasAreOrderedWithoutTheLog compares stopped servers, whose WAL ends after their last checkpoints.
func TestReplicasAreOrderedWithoutTheLog(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.switchOver(a, b)
	p.must(a.db.Halt(p.ctx()))
	b.sql(localCommit + "insert into public.t values (2)")
	written := parseInt(b.sql("select pg_current_wal_flush_lsn() - '0/0'"))
	b.sql(localCommit + "insert into public.t values (3)")
	b.crash()
	b.boot()
	p.forgetResource()
	p.tendUntil("both have a position", func() bool { return a.tend().Position.Known() && b.tend().Position.Known() })
	if older, newer := a.tend(), b.tend(); older.Position.Offset >= written || newer.Position.Offset < written || !strings.Contains(newer.Origin, "timeline 2") {
		p.Fatalf("a reports %+v, and b %+v, but the last commit follows %d", older, newer, written)
	}

	p.Log("a is written to separately")
	p.must(errors.Join(removeFileIn(a.db.dataDir, "standby.signal"), a.db.startServer(p.ctx())))
	_, err := a.db.awaitStatus(p.ctx(), serverStatus.isResponsive)
	p.must(errors.Join(err, a.db.stopServer(p.ctx())))
	p.tendUntil("neither has a position", func() bool {
		c := a.tend()
		return strings.Contains(c.Origin, "timeline") && !c.Position.Known() && !b.tend().Position.Known()
	})
}
