package lease_test

import (
	"math/rand"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// TestWatchdogBound checks the figures in docs/reference/cluster-configuration.md, and the direction of
// rounding.
func TestWatchdogBound(t *testing.T) {
	const s = time.Second
	for _, x := range []struct {
		longest, drain time.Duration
		held           bool
		want           time.Duration
		sum            string
	}{
		{4 * s, 1 * s, true, 9009 * time.Millisecond, "1.001 x (2 x 4s + 1s)"},
		{4 * s, 1 * s, false, 13013 * time.Millisecond, "1.001 x (3 x 4s + 1s)"},
		{6 * s, 2 * s, true, 14014 * time.Millisecond, "1.001 x (2 x 6s + 2s)"},
		{6 * s, 2 * s, false, 20020 * time.Millisecond, "1.001 x (3 x 6s + 2s)"},
		{11 * s, 10 * s, true, 32032 * time.Millisecond, "1.001 x (2 x 11s + 10s)"},
		{11 * s, 10 * s, false, 43043 * time.Millisecond, "1.001 x (3 x 11s + 10s)"},
		{1, 0, false, 4, "1.001 x (3 x 1ns + 0s)"}, // rounded up
		{0, s, false, 0, "1.001 x (3 x 0s + 1s)"},  // without a watchdog, there is no bound
		{-s, s, false, 0, "1.001 x (3 x -1s + 1s)"},
	} {
		if got := lease.WatchdogBound(x.longest, x.drain, x.held); got != x.want {
			t.Errorf("Bound(%v, %v, %t) = %v, want %v", x.longest, x.drain, x.held, got, x.want)
		}
		if got := lease.WatchdogBoundFormula(x.longest, x.drain, x.held); got != x.sum {
			t.Errorf("%q, want %q", got, x.sum)
		}
	}
}

// TestWatchdogBoundCoversClockDrift checks that the wait is long enough even if the waiting node's clock is
// fast by one part in Rho.
func TestWatchdogBoundCoversClockDrift(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	for range 10_000 {
		longest, drain := time.Duration(rng.Int63n(int64(time.Hour)))+1, time.Duration(rng.Int63n(int64(time.Hour)))
		held := rng.Intn(2) == 0
		w := lease.WatchdogBound(longest, drain, held)
		n := time.Duration(3)
		if held {
			n = 2
		}
		// On a clock that is fast by 1/1000, w lasts for w x 1000/1001 of real time.
		if realTime := w / (lease.Rho + 1) * lease.Rho; realTime+2*lease.Rho < n*longest+drain || w < n*longest+drain {
			t.Fatalf("Bound(%v, %v, %t) = %v is too short", longest, drain, held, w)
		}
	}
}

// TestSinceEntry checks that the wait is measured from exactly the given entry, on the slower clock, and
// without stalls.
func TestSinceEntry(t *testing.T) {
	const s = time.Second
	at := func(boot, raw time.Duration) lease.ClockReading { return lease.ClockReading{Boot: boot, Raw: raw} }
	inc := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}
	var st lease.Stamps
	st.StartEntryWait(at(10*s, 5*s), "n1", 100, false)
	st.StartEntryWait(at(11*s, 6*s), "n1", 110, false)
	for what, x := range map[string]struct {
		now   lease.ClockReading
		index uint64
		want  time.Duration
	}{
		"that entry":                        {at(15*s, 10*s), 110, 4 * s},
		"an older one":                      {at(15*s, 10*s), 100, 5 * s},
		"BOOTTIME slewed fast":              {at(16*s, 10*s), 110, 4 * s},
		"RAW faster":                        {at(15*s, 12*s), 110, 4 * s},
		"suspended: RAW stood still":        {at(500*s, 7*s), 110, s},
		"a clock that went back":            {at(5*s, 7*s), 110, 0},
		"an entry that was never seen here": {at(15*s, 10*s), 111, 0},
		"no entry":                          {at(15*s, 10*s), 0, -1},
	} {
		if got := st.SinceEntry(x.now, x.index); got != x.want {
			t.Errorf("%s: %v, want %v", what, got, x.want)
		}
	}
	if got := st.SinceEntry(at(19*s, 13*s), 111); got != 3*s {
		t.Errorf("age of an unknown entry = %v, want 3s since the first query", got)
	}
	st.DiscountStall(20*s, 2*s)
	if got := st.SinceEntry(at(20*s, 15*s), 110); got != 7*s {
		t.Errorf("age after discounting a 2s stall = %v, want 7s", got)
	}
	if got := st.SinceEntry(at(20*s, 15*s), 111); got != 3*s {
		t.Errorf("age of an unknown entry after discounting a 2s stall = %v, want 3s", got)
	}
	// A restarted process has none of its predecessor's stamps (rule 12).
	var restarted lease.Stamps
	if got := restarted.SinceEntry(at(100*s, 100*s), 110); got != 0 {
		t.Errorf("age in a restarted process = %v, want 0", got)
	}
	// A stamp without a log index is never used as evidence.
	restarted.RecordGrant(100*s, inc, 3)
	if got := restarted.SinceEntry(at(200*s, 200*s), 120); got != 0 {
		t.Errorf("age from a stamp without an index = %v, want 0", got)
	}
}

// TestRetainWaits checks that any number of waits run at the same time, and that one which has been forgotten starts over.
func TestRetainWaits(t *testing.T) {
	var st lease.Stamps
	for i := range uint64(1000) {
		st.SinceEntry(lease.ClockReading{Boot: time.Second, Raw: time.Second}, i+1)
	}
	later := lease.ClockReading{Boot: time.Minute, Raw: time.Minute}
	st.RetainWaits(map[uint64]bool{1: true})
	if got := st.SinceEntry(later, 1); got != 59*time.Second {
		t.Errorf("age of the oldest entry = %v, want 59s", got)
	}
	if got := st.SinceEntry(later, 1000); got != 0 {
		t.Errorf("age of a forgotten entry = %v, want 0", got)
	}
}

// TestRecordIntent checks when the wait for an intent starts. For the leader that created the intent, it starts
// at the newest accepted renewal or at the start of its leadership, whichever is later. For other nodes, it
// starts when they apply the intent, or at the first query if they never did. Stalls are excluded in every
// case.
func TestRecordIntent(t *testing.T) {
	const s = time.Second
	at := func(boot, raw time.Duration) lease.ClockReading { return lease.ClockReading{Boot: boot, Raw: raw} }
	for name, x := range map[string]struct {
		taken []time.Duration
		leads bool
		late  time.Duration
		want  time.Duration
	}{
		"a follower":                 {[]time.Duration{4 * s, 8 * s}, false, 0, 10 * s},
		"a leader that took nothing": {nil, true, 0, 15 * s},
		"from before it led":         {[]time.Duration{4 * s}, true, 0, 15 * s},
		"the newest renewal":         {[]time.Duration{4 * s, 6 * s, 8 * s}, true, 0, 12 * s},
		// only 1s of the stall follows the renewal
		"that process stood still for 2s": {[]time.Duration{8 * s}, true, 2 * s, 11 * s},
	} {
		var st lease.Stamps
		led := false
		for _, r := range x.taken {
			if led = led || r > 5*s; led {
				st.RecordLeadership(at(5*s, 1*s))
			}
			st.RecordPossibleFeed(at(r, r-4*s), "n1")
		}
		if !led {
			st.RecordLeadership(at(5*s, 1*s))
		}
		st.DiscountStall(9*s, x.late)
		st.StartEntryWait(at(10*s, 6*s), "n1", 77, x.leads)
		if got := st.SinceEntry(at(20*s, 16*s), 77); got != x.want {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
		if got := st.SinceEntry(at(20*s, 6*s), 77); got != max(0, x.want-10*s)+x.late/2 {
			t.Errorf("%s, with a stalled raw clock: got %v, want %v", name, got, max(0, x.want-10*s)+x.late/2)
		}
	}
	var st lease.Stamps
	if got := st.SinceEntry(at(20*s, 16*s), 77); got != 0 {
		t.Errorf("age of an intent that this node never applied = %v, want 0", got)
	}
}
