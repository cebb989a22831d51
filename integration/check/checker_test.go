package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const vip = "192.168.60.200"

// historyBuilder fabricates histories. Its methods take times in milliseconds.
type historyBuilder struct {
	h    History
	seqs map[string]uint64
}

func newHistoryBuilder() *historyBuilder {
	return &historyBuilder{
		h:    History{MACs: map[string]string{"m1": "node1", "m2": "node2", "m3": "node3"}},
		seqs: make(map[string]uint64),
	}
}

func ms(n int) int64 { return int64(n+1000) * int64(time.Millisecond) } // the offset avoids the special time 0

func (s *historyBuilder) add(r Record) { s.h.Records = append(s.h.Records, r) }

// boot and off add the power records of one boot of a node.
func (s *historyBuilder) boot(at int, node, boot string) {
	s.add(Record{T: ms(at), Stream: StreamPower, Kind: KindBoot, Node: node, Boot: boot, From: ms(at)})
}

func (s *historyBuilder) off(at int, node, boot string) {
	s.add(Record{T: ms(at), Stream: StreamPower, Kind: KindOff, Node: node, Boot: boot, Source: "bmc"})
}

// holdVIP adds a sighting of the VIP on a node every 5 ms between from and to. If release is true, a release
// record follows.
func (s *historyBuilder) holdVIP(from, to int, node, boot string, release bool) {
	seq := uint64(0)
	rec := func(at int, kind string) {
		seq++
		s.add(Record{T: ms(at) + 2000, Stream: StreamWriter, Kind: kind, Node: node, Boot: boot, VIP: vip, From: ms(at), To: ms(at) + 1000, Seq: seq})
	}
	rec(from, KindAcquire)
	s.lock(from, KindLocked, node, boot, 0)
	for at := from + 5; at <= to; at += 5 {
		rec(at, KindWrite)
	}
	if release {
		rec(to, KindRelease)
		s.lock(to, KindUnlocked, node, boot, 0)
	}
}

func (s *historyBuilder) lock(at int, kind, node, boot string, wait int) {
	s.add(Record{T: ms(at) + 2500, Stream: StreamLock, Kind: kind, Node: node, Boot: boot, VIP: vip, Wait: int64(wait) * int64(time.Millisecond)})
}

// arp adds a probe every 20 ms between from and to, each with replies from macs.
func (s *historyBuilder) arp(from, to int, macs ...string) {
	for at := from; at < to; at += 20 {
		s.add(Record{T: ms(at + 20), From: ms(at), Stream: StreamARP, Kind: KindProbe, VIP: vip, MACs: macs})
	}
}

// failoverHistory builds a correct history. node1 has the VIP and is fenced, node2 takes over, and the VIP then
// moves to the next boot of node1.
func failoverHistory() *historyBuilder {
	s := newHistoryBuilder()
	s.boot(0, "node1", "a")
	s.boot(0, "node2", "b")
	s.holdVIP(100, 1000, "node1", "a", false)
	s.arp(100, 1000, "m1")
	s.off(1300, "node1", "a")
	s.arp(1000, 1400)
	s.holdVIP(1400, 3000, "node2", "b", true)
	s.arp(1400, 3000, "m2")
	s.boot(1800, "node1", "c")
	s.holdVIP(3001, 4000, "node1", "c", true)
	s.arp(3000, 4000, "m1")
	return s
}

// checkCase is a fabricated history and the report that Run must produce for it.
type checkCase struct {
	name        string
	build       func() *historyBuilder
	rules       string // the broken rules, sorted and separated by spaces
	notObserved string // substring of the expected Report.NotObserved; empty if none
	maxOwners   int
}

// ownerCases returns the cases for presence intervals.
func ownerCases() []checkCase {
	return []checkCase{
		{"takeover and return", failoverHistory, "", "", 1},
		{"nothing at all", newHistoryBuilder, "", "arp stream is empty", 0},
		{"the owner was shot after its successor began", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", false)
			s.arp(0, 500, "m1")
			s.holdVIP(700, 900, "node2", "b", true)
			s.arp(700, 900, "m2")
			s.off(800, "node1", "a") // node1 sends nothing after 500, but is not known to be down until 800
			return s
		}, "two-owners", "", 2},
		{"the owner was never shot and fell silent", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", false)
			s.arp(0, 500, "m1")
			s.holdVIP(700, 900, "node2", "b", true)
			return s
		}, "two-owners", "", 2},
		{"another boot of the owner was shot", func() *historyBuilder {
			s := newHistoryBuilder()
			s.holdVIP(0, 500, "node1", "a", false)
			s.arp(0, 500, "m1")
			s.off(600, "node1", "z")
			s.holdVIP(700, 900, "node2", "b", true)
			return s
		}, "two-owners", "", 2},
		{"overlap of one sample", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", true)
			s.arp(0, 500, "m1")
			s.holdVIP(495, 900, "node2", "b", true)
			return s
		}, "two-owners", "", 2},
		{"hand-over with no gap is no overlap", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", true)
			s.holdVIP(500, 900, "node2", "b", true)
			s.arp(0, 500, "m1")
			return s
		}, "", "", 1},
	}
}

// arpCases returns the cases for neighbour probes.
func arpCases() []checkCase {
	return []checkCase{
		{"three owners", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", true)
			s.holdVIP(100, 500, "node2", "b", true)
			s.holdVIP(200, 500, "node3", "c", true)
			s.arp(0, 500, "m1")
			return s
		}, "two-owners two-owners two-owners", "", 3},
		{"two hosts answer one probe", func() *historyBuilder {
			s := failoverHistory()
			s.arp(4000, 4020, "m1", "m2")
			return s
		}, "old-mac two-macs", "", 2},
		{"the old owner answers after the new one", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", true)
			s.arp(0, 500, "m1")
			s.holdVIP(600, 2000, "node2", "b", true)
			s.arp(600, 1500, "m2")
			s.arp(1500, 1520, "m1")
			s.arp(1520, 2000, "m2")
			return s
		}, "old-mac old-mac", "", 1},
		{"a dead node answers", func() *historyBuilder {
			s := failoverHistory()
			s.off(4100, "node1", "c")
			s.arp(4200, 4220, "m1")
			return s
		}, "dead-answers", "", 1},
	}
}

// lockAndCompletenessCases returns the cases for lock contention and missing observations.
func lockAndCompletenessCases() []checkCase {
	return []checkCase{
		{"the lock was contended for long", func() *historyBuilder {
			s := failoverHistory()
			s.lock(3001, KindBusy, "node1", "c", 0)
			s.lock(4200, KindLocked, "node1", "c", 1199)
			return s
		}, "lock", "", 1},
		{"the lock was contended within the grace", func() *historyBuilder {
			s := failoverHistory()
			s.lock(3001, KindBusy, "node1", "c", 0)
			s.lock(3200, KindLocked, "node1", "c", 199)
			return s
		}, "", "", 1},
		{"the lock was never free", func() *historyBuilder {
			s := failoverHistory()
			s.boot(4000, "node3", "x")
			s.add(Record{T: ms(4100), Stream: StreamWriter, Kind: KindAcquire, Node: "node3", Boot: "x", VIP: vip, From: ms(4100), To: ms(4100), Seq: 1})
			s.lock(4100, KindBusy, "node3", "x", 0)
			for at := 4105; at < 5300; at += 5 {
				s.add(Record{T: ms(at), Stream: StreamWriter, Kind: KindWrite, Node: "node3", Boot: "x", VIP: vip, From: ms(at), To: ms(at)})
			}
			return s
		}, "lock", "", 1},
		{"the prober stalled", func() *historyBuilder {
			s := failoverHistory()
			s.arp(5500, 5600, "m1")
			return s
		}, "", "ARP prober recorded nothing", 1},
		{"the agent stalled", func() *historyBuilder {
			s := failoverHistory()
			s.holdVIP(4100, 4200, "node1", "c", false)
			s.add(Record{T: ms(5900), Stream: StreamWriter, Kind: KindWrite, Node: "node1", Boot: "c", VIP: vip, From: ms(5900), To: ms(5900)})
			return s
		}, "", "agent on node1 sent no records", 1},
		{"nobody ever answered", func() *historyBuilder {
			s := newHistoryBuilder()
			s.boot(0, "node1", "a")
			s.holdVIP(0, 500, "node1", "a", true)
			s.arp(0, 500)
			return s
		}, "", "no ARP probe was ever answered", 1},
	}
}

// TestSince checks that a gap in the records is reported only if it ended after Options.Since.
func TestSince(t *testing.T) {
	cases := lockAndCompletenessCases()
	for _, name := range []string{"the prober stalled", "the agent stalled"} {
		i := slices.IndexFunc(cases, func(c checkCase) bool { return c.name == name })
		if i < 0 {
			t.Fatalf("there is no case named %q", name)
		}
		c := cases[i]
		h := c.build().h
		if r := Run(h, Options{Since: ms(5000)}); len(r.NotObserved) != 1 {
			t.Errorf("%s: NotObserved = %q, want one entry", c.name, r.NotObserved)
		}
		if r := Run(h, Options{Since: ms(5950)}); len(r.NotObserved) != 0 {
			t.Errorf("%s, with a later Since: NotObserved = %q, want none", c.name, r.NotObserved)
		}
	}
}

func TestRun(t *testing.T) {
	for _, c := range slices.Concat(ownerCases(), arpCases(), lockAndCompletenessCases()) {
		t.Run(c.name, func(t *testing.T) {
			r := Run(c.build().h, Options{})
			var rules []string
			for _, v := range r.Violations {
				rules = append(rules, v.Rule)
			}
			var b strings.Builder
			if err := r.Write(&b); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(sorted(rules), " "); got != c.rules {
				t.Errorf("violated rules = %q, want %q\n%s", got, c.rules, b.String())
			}
			if got := strings.Join(r.NotObserved, "; "); (c.notObserved == "") != (got == "") || !strings.Contains(got, c.notObserved) {
				t.Errorf("not observed: %q, want %q", got, c.notObserved)
			}
			if r.MaxOwners != c.maxOwners {
				t.Errorf("MaxOwners = %d, want %d", r.MaxOwners, c.maxOwners)
			}
			if r.OK() != (c.rules == "" && c.notObserved == "") {
				t.Errorf("OK() = %v, want the opposite", r.OK())
			}
			for _, v := range r.Violations {
				if len(v.Timeline) == 0 {
					t.Errorf("the violation of %s has no timeline", v.Rule)
				}
			}
		})
	}
}

func sorted(s []string) []string {
	for i := range s {
		for j := i; j > 0 && s[j] < s[j-1]; j-- {
			s[j], s[j-1] = s[j-1], s[j]
		}
	}
	return s
}

// TestEveryStreamIsRequired checks that a correct history fails if any required stream is removed from it.
func TestEveryStreamIsRequired(t *testing.T) {
	for _, s := range []Stream{StreamARP, StreamWriter, StreamLock, StreamPower} {
		var h History
		for _, r := range failoverHistory().h.Records {
			if r.Stream != s {
				h.Records = append(h.Records, r)
			}
		}
		if r := Run(h, Options{}); r.OK() || !strings.Contains(r.Summary(), "NOT OBSERVED") {
			t.Errorf("without %s: %s", s, r.Summary())
		}
	}
}

// TestOrderOfInputDoesNotMatter checks that reversing the records does not change the result.
func TestOrderOfInputDoesNotMatter(t *testing.T) {
	h := failoverHistory().h
	want := Run(h, Options{})
	for i, j := 0, len(h.Records)-1; i < j; i, j = i+1, j-1 {
		h.Records[i], h.Records[j] = h.Records[j], h.Records[i]
	}
	got := Run(h, Options{})
	if got.Summary() != want.Summary() || got.Failovers != 2 || want.Failovers != 2 {
		t.Errorf("the result depends on the input order: forward %s (%d failovers), reversed %s (%d); want equal summaries and 2 failovers", want.Summary(), want.Failovers, got.Summary(), got.Failovers)
	}
}

func TestOutage(t *testing.T) {
	var h History
	for at := 0; at < 2000; at += 5 {
		if at < 1000 || at >= 1480 {
			h.Records = append(h.Records, Record{T: ms(at), Stream: StreamEcho, Kind: KindReply, VIP: vip})
		}
		if at%1000 == 0 {
			h.Records = append(h.Records, Record{T: ms(at), Stream: StreamEcho, Kind: KindTally, VIP: vip})
		}
	}
	for _, c := range []struct {
		from, to int
		want     time.Duration
		open     bool
	}{
		{0, 1995, 485 * time.Millisecond, false},
		{0, 900, 5 * time.Millisecond, false},
		{500, 1200, 205 * time.Millisecond, true},
		{1200, 1990, 280 * time.Millisecond, false},
	} {
		g, err := h.LongestOutage(vip, ms(c.from), ms(c.to))
		if err != nil || g.Length() != c.want || g.Open != c.open {
			t.Errorf("%d..%d: %s open=%v %v, want %s", c.from, c.to, g.Length(), g.Open, err, c.want)
		}
	}
	if late := (History{Records: h.Records[2:]}); late.WatchedSince(vip) != ms(5) {
		t.Errorf("WatchedSince = %d, want 5ms", late.WatchedSince(vip))
	}
	if _, err := h.LongestOutage("192.168.60.201", ms(0), ms(2000)); err == nil {
		t.Error("Outage returned no error for an address that was never probed")
	}
	if g, err := h.LongestOutage(vip, ms(990), ms(1400)); err != nil || !g.Open {
		t.Errorf("Outage while the VIP does not respond and the prober runs = %+v, %v; want an open outage", g, err)
	}
}

func TestTimelineIsBounded(t *testing.T) {
	s := failoverHistory()
	for i := range 500 {
		s.add(Record{T: ms(4000) + int64(i), Stream: StreamFault, Kind: "inject", Text: fmt.Sprint(i)})
	}
	s.arp(4000, 4020, "m1", "m2")
	var b strings.Builder
	if err := Run(s.h, Options{}).Write(&b); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(b.String(), "\n"); n > 3*maxTimelineLines {
		t.Errorf("%d lines", n)
	}
}

// TestInfrequentProbes checks that a VIP may return to its former owner between two infrequent probes. Such a
// probe is recorded long after its reply, so the return must still count as a new acquisition.
func TestInfrequentProbes(t *testing.T) {
	s := newHistoryBuilder()
	s.boot(0, "node1", "a")
	s.boot(0, "node2", "b")
	s.holdVIP(0, 400, "node1", "a", true)
	s.holdVIP(450, 600, "node2", "b", true)
	s.holdVIP(650, 1500, "node1", "a", true)
	for i, mac := range []string{"m1", "m2", "m1"} {
		s.add(Record{T: ms(500*i + 500), From: ms(500 * i), Stream: StreamARP, Kind: KindProbe, VIP: vip, MACs: []string{mac}})
	}
	if r := Run(s.h, Options{}); !r.OK() {
		t.Error(r.Violations, r.NotObserved)
	}
}

// TestLongestLoss checks that unanswered requests count as a loss, and that a prober which was not scheduled causes none.
func TestLongestLoss(t *testing.T) {
	var h History
	for _, reply := range [][2]int{{0, 1}, {50, 2}, {2000, 3}, {2050, 4}, {2500, 13}} {
		h.Records = append(h.Records, Record{T: ms(reply[0]), Stream: StreamEcho, Kind: KindReply, VIP: vip, N: uint64(reply[1])})
	}
	for _, c := range []struct{ from, to, want int }{{0, 2100, 0}, {0, 3000, 400}, {2400, 3000, 100}} {
		if got := h.LongestLoss(vip, ms(c.from), ms(c.to), 50*time.Millisecond); got != time.Duration(c.want)*time.Millisecond {
			t.Errorf("from %d to %d ms: lost %v, want %d ms", c.from, c.to, got, c.want)
		}
	}
}
