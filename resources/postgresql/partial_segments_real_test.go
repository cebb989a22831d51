//go:build integration && slow

package postgresql

import (
	"fmt"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestPartialSegment checks that an in-sync standby keeps every acknowledged write if it was interrupted while it
// received the first segment of a new timeline, and must then take over.
func TestPartialSegment(t *testing.T) {
	t.Run("crash", func(t *testing.T) { promoteWithPartialSegment(t, true, "") })
	t.Run("later-page-on-disk", func(t *testing.T) { promoteWithPartialSegment(t, true, "truncate -s +64K $new; echo WAL >>$new") })
	t.Run("running", func(t *testing.T) { promoteWithPartialSegment(t, false, "") })
}

// promoteWithPartialSegment runs the shell commands in damage on the partial segment, which is named $new.
func promoteWithPartialSegment(t *testing.T, crash bool, damage string) {
	p := newPair(t).start(0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.awaitRows("1")
	received := a.sql("select (pg_walfile_name_offset(pg_current_wal_lsn())).file_offset")
	a.sql("insert into public.t values (2)")
	segment, end := a.sql("select pg_walfile_name(pg_current_wal_lsn())"), a.sql("select pg_current_wal_flush_lsn()")
	a.crash()
	if crash {
		b.crash()
	}

	// These are the files that a WAL receiver has written by then. A third node was promoted, and has failed as well.
	timeline, _ := b.db.readTimelineHistory()
	p.sh(fmt.Sprintf(`cd /var/lib/postgresql/$V/b/pg_wal
		{ cat %08[1]X.history 2>/dev/null || true; printf '%[1]d\t%[3]s\tno recovery target specified\n'; } >%08[2]X.history
		new=%08[2]X%[6]s
		head -c %[4]s %[5]s >$new
		%[7]s
		truncate -r %[5]s $new
		chown postgres: %08[2]X*`, timeline, timeline+1, end, received, segment, segment[8:], damage))
	b.boot()
	p.tendUntil("b is ready", func() bool { return b.tend().Is == state.CopyReady })
	b.promote()
	if got := b.sql("select n from public.t order by n"); got != "1 2" {
		t.Fatalf("got the rows %q, want 1 2", got)
	}
}
