//go:build integration && slow

package postgresql

import (
	"testing"

	"github.com/picket-ha/picket/resources"
)

// TestFormerPrimaryServesNoOutdatedReads checks that a former primary accepts TCP only when it has caught up, or is promoted again.
func TestFormerPrimaryServesNoOutdatedReads(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	listens := func() bool { return p.sh("$B/pg_isready -q -h 127.0.0.1 && echo yes || true") == "yes" }
	awaitHidden := func() {
		p.tendUntil("a runs as a standby", func() bool { return p.a.db.queryStatus(p.ctx()).isResponsive() })
		if listens() {
			t.Fatal("the former primary accepts clients")
		}
	}
	p.updatePeer("b", func(b *resources.Peer) { b.Silent = true })
	p.must(p.a.db.Stop(p.ctx()))
	awaitHidden()
	p.updatePeer("b", func(b *resources.Peer) { b.Silent = false })
	p.a.promote()
	p.awaitInSync()

	p.must(p.a.db.Stop(p.ctx()))
	p.a.crash()
	p.b.tend()
	p.b.promote()
	p.b.sql("insert into public.t values (2)")
	p.a.boot()
	awaitHidden()
	p.tendUntil("a accepts clients", listens)
	if got := p.a.sql("select max(n) from public.t"); got != "2" {
		t.Errorf("a client reads %s", got)
	}
	p.awaitInSync()
}
