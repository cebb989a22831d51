package ping

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

var gw, otherAddr = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// trackerHarness drives a tracker by ticks, and answers for those addresses that are alive.
type trackerHarness struct {
	*tracker
	t     *testing.T
	now   time.Duration
	alive []netip.Addr
	sent  int
}

func newTrackerHarness(t *testing.T, targets ...Target) *trackerHarness {
	b := &trackerHarness{t: t, now: time.Hour}
	b.tracker = newTracker(Config{Targets: targets, Interval: 200 * ms, Timeout: 600 * ms}, b.now)
	return b
}

func (b *trackerHarness) run(d time.Duration) {
	for end := b.now + d; b.now < end; b.now = min(b.nextTickAt, end) {
		for _, a := range b.tick(b.now) {
			b.sent++
			if slices.Contains(b.alive, a.to) {
				b.recordReply(b.now+2*ms, a.to, a.seq)
			}
		}
	}
}

func (b *trackerHarness) wantStates(want ...string) {
	b.t.Helper()
	var got []string
	for _, v := range b.view(b.now) {
		w := v.Name + " unknown"
		if v.Known {
			w = v.Name + map[bool]string{true: " reached", false: " missing"}[v.Reached]
		}
		got = append(got, w)
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("%v, want %v", got, want)
	}
}

// A ping node is unknown until it has answered or had the time to, is reached while it answers, and lost Timeout after
// the last question that it answered.
func TestReachedAndLost(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}}, Target{"far", []netip.Addr{otherAddr}})
	b.wantStates("gw unknown", "far unknown")
	b.alive = []netip.Addr{gw}
	b.run(300 * ms)
	b.wantStates("gw reached", "far unknown")
	b.run(500 * ms)
	b.wantStates("gw reached", "far missing")
	if b.sent != 8 {
		t.Errorf("%d questions to two addresses in 800 ms at an interval of 200 ms", b.sent)
	}
	b.alive = []netip.Addr{otherAddr}
	b.run(350 * ms)
	b.wantStates("gw reached", "far missing") // not yet: it was missing
	b.run(350 * ms)
	b.wantStates("gw missing", "far reached")
	b.alive = nil
	b.run(2 * time.Second)
	b.wantStates("gw missing", "far missing")
	for i := range b.targets {
		if n := len(b.targets[i].addrs[0].pending); n > 4 {
			t.Errorf("%d questions are open", n)
		}
	}
}

// Of several addresses of one ping node any will do.
func TestAnyAddress(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw, otherAddr}})
	for _, alive := range [][]netip.Addr{{gw}, {otherAddr}, {gw, otherAddr}} {
		b.alive = alive
		b.run(time.Second)
		b.wantStates("gw reached")
	}
	b.alive = nil
	b.run(time.Second)
	b.wantStates("gw missing")
}

// An answer counts for the question it answers: not one that comes too late, comes twice, comes from elsewhere, or was
// never asked for.
func TestInvalidRepliesAreIgnored(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}})
	first := b.tick(b.now)[0]
	b.recordReply(b.now, otherAddr, first.seq)
	b.recordReply(b.now, gw, first.seq+1)
	b.run(700 * ms)
	b.recordReply(b.now, gw, first.seq) // 700 ms late
	b.wantStates("gw missing")
	b.alive = []netip.Addr{gw}
	b.run(800 * ms)
	b.wantStates("gw reached")
	b.alive = nil
	for range 8 { // an answer that is played again and again
		b.run(100 * ms)
		b.recordReply(b.now, gw, first.seq+4)
	}
	b.wantStates("gw missing")
}

// A network that is failing lets single packets through, and a good one loses some: neither is news.
func TestSinglePacketsDoNotChangeState(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}})
	b.run(time.Second)
	for range 10 {
		b.alive = []netip.Addr{gw}
		b.run(200 * ms)
		b.wantStates("gw missing")
		b.alive = nil
		b.run(time.Second)
		b.wantStates("gw missing")
	}
	b = newTrackerHarness(t, Target{"gw", []netip.Addr{gw}})
	b.cfg.Timeout = 2 * b.cfg.Interval // as short as it may be
	for range 10 {
		b.alive = []netip.Addr{gw}
		b.run(time.Second)
		b.alive = nil
		for n := b.sent; b.sent == n; {
			b.run(10 * ms)
		}
		b.alive = []netip.Addr{gw}
		for range 50 {
			b.run(10 * ms)
			b.wantStates("gw reached")
		}
	}
}

// While this process did not run nobody could answer it: that time is held against no ping node, and the next
// silence counts from there.
func TestStallIsNotSilence(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}})
	b.alive = []netip.Addr{gw}
	b.run(time.Second)
	b.alive = nil
	b.now += 10 * time.Second
	b.run(100 * ms)
	b.wantStates("gw reached")
	b.run(700 * ms)
	b.wantStates("gw missing")
	if late := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}}); true {
		late.run(100 * ms)
		late.now += 10 * time.Second
		late.run(100 * ms)
		late.wantStates("gw unknown") // it has not had its time yet
	}
}
