package postgresql

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

func TestArchiveLedger(t *testing.T) {
	const size = 16 << 20
	l := archiveLedger{System: "1", SegmentSize: size}
	l.advance(walHistory{newest: 1}, 0x101, []walFile{{1, 0xFE}, {1, 0xFF}})
	// Two promotions follow before the ledger is updated. The second timeline ends exactly at the end of a segment.
	h := walHistory{3, map[int64]int64{1: 0x101*size + 40, 2: 0x103 * size}, map[int64]ids.Epoch{1: 5, 2: 10, 3: 20}}
	check := func(want string) {
		t.Helper()
		if got := l.describeGap(h); got != want {
			t.Fatalf("the gap is %q, want %q", got, want)
		}
	}
	check("")
	l.advance(h, 0x104, nil)
	check("00000002.history, 0000000100000000000000FE to 000000020000000100000002")
	for f := range l.missingFiles(h) {
		if parsed, _ := l.parse(l.name(f)); parsed != f || !l.mayLack(f) {
			t.Errorf("%v has the name %s", f, l.name(f))
		}
	}
	l.confirmReceipt(archiveProgress{2, 11, 0x200, 3}, h) // This is another timeline with the same number.
	l.confirmReceipt(archiveProgress{1, 0, 0x200, 0}, h)  // This primary wrote beyond the end of its timeline.
	check("00000002.history, 000000020000000100000001 to 000000020000000100000002")
	l.confirmReceipt(archiveProgress{2, 10, 0x102, 3}, h)
	check("000000020000000100000002")
	h = walHistory{4, map[int64]int64{1: 0x50 * size}, map[int64]ids.Epoch{1: 30, 4: 30}}
	l.advance(h, 0x50, nil) // A recovery has returned to a point before the gap.
	check("")
}

func TestArchiveLedgerStaysSmall(t *testing.T) {
	const base = 1 << 40
	l := archiveLedger{System: "7000000000000000000", SegmentSize: 1 << 20, archiveProgress: archiveProgress{1 << 20, base, base, 1 << 20}}
	for i := range int64(100) {
		l.MissingSegments, l.MissingHistories = l.MissingSegments.with(base+2*i, base+2*i+1), l.MissingHistories.with(1<<20+2*i, 1<<20+2*i+1)
	}
	for i := range int64(100) {
		if !l.MissingSegments.contains(base + 2*i) {
			t.Errorf("gap %d was forgotten", i)
		}
	}
	if b, _ := json.Marshal(l); len(b) > 2*state.MaxReason {
		t.Errorf("the ledger has %d bytes", len(b))
	}
}

func TestArchiverProblem(t *testing.T) {
	for _, c := range []struct {
		age, idle    time.Duration
		earlier      bool
		failed, want string
	}{
		{time.Second, time.Hour, false, "f", ""},
		{20 * time.Second, 0, false, "f", "archiving f fails"},
		{20 * time.Second, 0, false, "00000002.history", "another timeline"},
		{20 * time.Second, time.Hour, false, "", ""},
		{time.Minute, time.Hour, false, "", "hangs"},
		{3 * time.Minute, 0, false, "", ""},
		{3 * time.Minute, 0, true, "", "lags"},
		{5 * time.Minute, 0, false, "", "lags"},
	} {
		got := archiverStatus{enabled: true, oldest: "f", age: c.age, idle: c.idle, failed: c.failed}.problem(c.earlier)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestCheckReinit(t *testing.T) {
	for _, c := range []struct {
		owner        ids.Node
		inSync, want string
		force        bool
	}{
		{"a", "abc", "is the primary", true},
		{"", "a", "last in-sync replica", true},
		{"", "ab", "no running primary", true},
		{"b", "ab", "--force", false},
		{"b", "ab", "", true},
		{"b", "abc", "", false},
		{"b", "b", "", false},
	} {
		v := resources.View{Self: "a", Owner: c.owner, Format: state.Format}
		for _, n := range []ids.Node{"a", "b", "c"} {
			v.Nodes = append(v.Nodes, resources.Peer{Name: n, Up: true, Complete: strings.Contains(c.inSync, string(n)), Copy: state.Copy{Primary: n == c.owner}})
		}
		if err := checkReinit(v, c.force); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
