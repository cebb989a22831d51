package lease

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

// testConfig has the values of the default timing profile.
var testConfig = Config{Renew: 800 * ms, Retry: 300 * ms, Lease: 5000 * ms, Budget: 1000 * ms}

func newTestOwner() *Owner {
	o := &Owner{}
	o.SetConfig(testConfig)
	return o
}

// TestIsDue checks that a renewal is due immediately in a new streak, then after every Renew interval, and
// after Retry while the last one is unanswered.
func TestIsDue(t *testing.T) {
	o := newTestOwner()
	if !o.IsRenewalDue(0) || !o.IsIdle() {
		t.Error("a new owner is not idle with a renewal due immediately")
	}
	r := o.BeginRenewal(1000 * ms)
	if r != (Renewal{K: 1, StreakStart: 1}) || o.IsIdle() {
		t.Errorf("the first renewal is %+v, want K = 1, StreakStart = 1 and an owner that is not idle", r)
	}
	for at, due := range map[time.Duration]bool{1000 * ms: false, 1299 * ms: false, 1300 * ms: true, 1800 * ms: true} {
		if o.IsRenewalDue(at) != due {
			t.Errorf("with an unanswered renewal, IsDue(%v) = %t, want the opposite", at, !due)
		}
	}
	o.RecordGrant(1, 50)
	for at, due := range map[time.Duration]bool{1300 * ms: false, 1799 * ms: false, 1800 * ms: true} {
		if o.IsRenewalDue(at) != due {
			t.Errorf("with an answered renewal, IsDue(%v) = %t, want the opposite", at, !due)
		}
	}
	if r = o.BeginRenewal(1800 * ms); r != (Renewal{K: 2, StreakStart: 1, LastGrant: 1}) {
		t.Errorf("the second renewal is %+v, want K = 2, StreakStart = 1 and LastGrant = 1", r)
	}
	o.EndStreak()
	if !o.IsRenewalDue(1801*ms) || !o.IsIdle() {
		t.Error("after EndStreak the owner is not idle with a renewal due immediately")
	}
	if r = o.BeginRenewal(9000 * ms); r != (Renewal{K: 3, StreakStart: 3}) {
		t.Errorf("the new streak begins with %+v, want K = 3, StreakStart = 3 and no LastGrant", r)
	}
}

// TestStopDeadline checks that the deadline is measured from the send time of the newest granted renewal, or
// from the time at which the caller became responsible if that is later. It also checks that there is no lease
// before the first grant.
func TestStopDeadline(t *testing.T) {
	o := newTestOwner()
	if _, ok := o.LeaseEnd(); ok || o.LatestStopStart(2000*ms) != 6000*ms {
		t.Error("without a grant, want no lease and a stop deadline counted from the given start time")
	}
	o.BeginRenewal(1000 * ms)
	o.RecordGrant(1, 50)
	if u, ok := o.LeaseEnd(); !ok || u != 6000*ms {
		t.Errorf("LeaseEnd = %v, want 6s", u)
	}
	for from, by := range map[time.Duration]time.Duration{0: 5000 * ms, 1000 * ms: 5000 * ms, 3000 * ms: 7000 * ms} {
		if o.LatestStopStart(from) != by {
			t.Errorf("StopDeadline(%v) = %v, want %v", from, o.LatestStopStart(from), by)
		}
	}
	o.BeginRenewal(2000 * ms) // never granted, so it changes nothing
	if o.LatestStopStart(0) != 5000*ms {
		t.Error("a renewal that was never granted extended the lease")
	}
	o.SetConfig(Config{Renew: testConfig.Renew, Retry: testConfig.Retry, Lease: 3000 * ms, Budget: 500 * ms})
	if o.LatestStopStart(0) != 3500*ms {
		t.Error("a shorter lease did not take effect immediately")
	}
	o.EndStreak()
	if _, ok := o.LeaseEnd(); ok {
		t.Error("the lease is still valid after EndStreak")
	}
}

// TestOwnerRecordGrant checks that a grant counts only if its renewal was sent in the current streak and is
// newer than the last granted one.
func TestOwnerRecordGrant(t *testing.T) {
	o := newTestOwner()
	o.RecordGrant(1, 9)
	o.RecordGrant(0, 9)
	if _, ok := o.LeaseEnd(); ok {
		t.Error("a grant for a renewal that was never sent was accepted")
	}
	for i := range 4 {
		o.BeginRenewal(time.Duration(i+1) * 1000 * ms) // renewals 1 to 4, at 1 s to 4 s
	}
	o.RecordGrant(3, 70)
	o.RecordGrant(2, 60) // arrives out of order
	o.RecordGrant(9, 99) // never sent
	if u, _ := o.LeaseEnd(); u != 8000*ms {
		t.Errorf("LeaseEnd = %v, want 8s (3s plus the lease)", u)
	}
	o.EndStreak()
	o.BeginRenewal(10000 * ms)
	o.RecordGrant(4, 80) // belongs to the previous streak
	if _, ok := o.LeaseEnd(); ok {
		t.Error("a grant from an earlier streak was accepted")
	}
	for range 2 * maxRemembered {
		o.BeginRenewal(11000 * ms)
	}
	o.RecordGrant(5, 90) // no longer remembered, so it is ignored
	if _, ok := o.LeaseEnd(); ok || len(o.recent) > maxRemembered {
		t.Errorf("a grant for an evicted renewal was accepted, or too many renewals are stored (%d)", len(o.recent))
	}
}

// TestMayStart checks that a start requires a lease that was requested no earlier than the Grant entry was
// applied, has more than the stop budget left, and whose log index has been applied (rules 6 and 7).
func TestMayStart(t *testing.T) {
	for name, c := range map[string]struct {
		now, since time.Duration
		applied    uint64
		granted    bool
		may        bool
	}{
		"fresh":                    {2100 * ms, 2000 * ms, 50, true, true},
		"sent before the grant":    {2100 * ms, 2001 * ms, 50, true, false},
		"the log is ahead":         {2100 * ms, 2000 * ms, 51, true, true},
		"the log lags":             {2100 * ms, 2000 * ms, 49, true, false},
		"just before the budget":   {5999 * ms, 2000 * ms, 50, true, true},
		"within the stop budget":   {6000 * ms, 2000 * ms, 50, true, false},
		"the lease is over":        {7001 * ms, 2000 * ms, 50, true, false},
		"nothing was ever granted": {2100 * ms, 0, 50, false, false},
	} {
		o := newTestOwner()
		o.BeginRenewal(2000 * ms)
		if c.granted {
			o.RecordGrant(1, 50)
		}
		if o.MayStart(c.now, c.since, c.applied) != c.may {
			t.Errorf("%s: MayStart = %t, want the opposite", name, !c.may)
		}
	}
}

func TestNeedsRenewalSince(t *testing.T) {
	o := newTestOwner()
	if !o.NeedsRenewalSince(0) {
		t.Error("NeedsRenewalSince = false although no renewal was sent")
	}
	o.BeginRenewal(2000 * ms)
	if o.NeedsRenewalSince(2000*ms) || !o.NeedsRenewalSince(2001*ms) {
		t.Error("a renewal must count exactly for grants applied no later than it was sent")
	}
}

// TestIsStale checks that a streak is stale after a whole lease without a grant, and that the first renewal
// after EndStreak acknowledges no old grant.
func TestIsStale(t *testing.T) {
	const s = time.Second
	var o Owner
	o.SetConfig(Config{Renew: s, Retry: s, Lease: 5 * s, Budget: s})
	if o.IsStreakStale(100 * s) {
		t.Error("IsStale = true before any streak began")
	}
	r := o.BeginRenewal(100 * s)
	if o.IsStreakStale(104*s) || !o.IsStreakStale(105*s) {
		t.Error("a streak without a grant did not become stale exactly one lease after its first renewal")
	}
	o.RecordGrant(r.K, 7)
	r = o.BeginRenewal(103 * s)
	o.RecordGrant(r.K, 8)
	if o.IsStreakStale(107*s) || !o.IsStreakStale(108*s) {
		t.Error("the streak did not become stale exactly one lease after its last granted renewal")
	}
	if r := o.BeginRenewal(109 * s); r.LastGrant == 0 || r.StreakStart == r.K {
		t.Errorf("the streak ended without a call to EndStreak: %+v", r)
	}
	o.EndStreak()
	if o.IsStreakStale(200 * s) {
		t.Error("IsStale = true after EndStreak")
	}
	if r := o.BeginRenewal(110 * s); r.LastGrant != 0 || r.StreakStart != r.K || o.IsStreakStale(111*s) {
		t.Errorf("the renewal after EndStreak did not begin a fresh streak: %+v", r)
	}
}

// TestDeadlines checks that, for any sequence of renewals and grants, the passage of time changes IsRenewalDue and
// IsStreakStale only at the times that Deadlines returns.
func TestDeadlines(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	o, now := Owner{}, time.Duration(1)
	o.SetConfig(Config{Renew: 40, Retry: 20, Lease: 300, Budget: 50})
	for range 20000 {
		due, stale, moments := o.IsRenewalDue(now), o.IsStreakStale(now), o.Deadlines()
		now++
		if (o.IsRenewalDue(now) != due || o.IsStreakStale(now) != stale) && !slices.Contains(moments, now) {
			t.Fatalf("at %d IsDue went from %t to %t and IsStale from %t to %t, but the deadlines are %d", now, due, o.IsRenewalDue(now), stale, o.IsStreakStale(now), moments)
		}
		switch r.IntN(100) {
		case 0, 1:
			o.BeginRenewal(now)
		case 2:
			o.RecordGrant(o.k-uint64(r.IntN(2)), 1)
		case 3:
			if r.IntN(5) == 0 {
				o.EndStreak()
			}
		}
	}
}
