package ping

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

var gw, otherAddr = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// trackerHarness drives a tracker with simulated time, and replies for the addresses in alive.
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

// TestReachedAndLost checks that a ping node is unknown until it has replied or timed out, is reached while it
// replies, and is missing once Timeout has elapsed since the last request that it answered.
func TestReachedAndLost(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}}, Target{"far", []netip.Addr{otherAddr}})
	b.wantStates("gw unknown", "far unknown")
	b.alive = []netip.Addr{gw}
	b.run(300 * ms)
	b.wantStates("gw reached", "far unknown")
	b.run(500 * ms)
	b.wantStates("gw reached", "far missing")
	if b.sent != 8 {
		t.Errorf("sent %d echo requests to two addresses in 800ms at an interval of 200ms, want 8", b.sent)
	}
	b.alive = []netip.Addr{otherAddr}
	b.run(350 * ms)
	b.wantStates("gw reached", "far missing") // far was missing, so it must reply for Timeout first
	b.run(350 * ms)
	b.wantStates("gw missing", "far reached")
	b.alive = nil
	b.run(2 * time.Second)
	b.wantStates("gw missing", "far missing")
	for i := range b.targets {
		if n := len(b.targets[i].addrs[0].pending); n > 4 {
			t.Errorf("%d echo requests are pending, want at most 4", n)
		}
	}
}

// TestAnyAddress checks that a ping node is reached if any of its addresses replies.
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

// TestInvalidRepliesAreIgnored checks that a reply does not count if it is late, is a duplicate, comes from
// another address or matches no request.
func TestInvalidRepliesAreIgnored(t *testing.T) {
	b := newTrackerHarness(t, Target{"gw", []netip.Addr{gw}})
	first := b.tick(b.now)[0]
	b.recordReply(b.now, otherAddr, first.seq)
	b.recordReply(b.now, gw, first.seq+1)
	b.run(700 * ms)
	b.recordReply(b.now, gw, first.seq) // 700 ms after the request
	b.wantStates("gw missing")
	b.alive = []netip.Addr{gw}
	b.run(800 * ms)
	b.wantStates("gw reached")
	b.alive = nil
	for range 8 { // replay the same reply
		b.run(100 * ms)
		b.recordReply(b.now, gw, first.seq+4)
	}
	b.wantStates("gw missing")
}

// TestSinglePacketsDoNotChangeState checks that neither a single reply on a failing network nor a single loss
// on a healthy network changes the state of a ping node.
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
	b.cfg.Timeout = 2 * b.cfg.Interval // the shortest timeout that may be configured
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

// TestStallIsNotSilence checks that time during which this process was stalled does not count against a ping
// node, and that silence after the stall does.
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
		late.wantStates("gw unknown") // the target has not had its full time to reply
	}
}
