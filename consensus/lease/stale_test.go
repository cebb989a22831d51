package lease

import (
	"testing"
	"time"
)

// TestIsStale checks that a streak is stale after a whole lease without a grant, and that the first renewal
// after EndStreak acknowledges no old grant.
func TestIsStale(t *testing.T) {
	const s = time.Second
	var o Owner
	o.SetConfig(Config{Renew: s, Retry: s, Lease: 5 * s, Budget: s})
	if o.IsStale(100 * s) {
		t.Error("there is no streak yet")
	}
	r := o.NextRenewal(100 * s)
	if o.IsStale(104*s) || !o.IsStale(105*s) {
		t.Error("a streak that was never granted is stale after a lease from its first renewal")
	}
	o.RecordGrant(r.K, 7)
	r = o.NextRenewal(103 * s)
	o.RecordGrant(r.K, 8)
	if o.IsStale(107*s) || !o.IsStale(108*s) {
		t.Error("a streak is stale a lease after the newest renewal that was granted")
	}
	if r := o.NextRenewal(109 * s); r.LastGrant == 0 || r.StreakStart == r.K {
		t.Errorf("nothing ends a streak but rest: %+v", r)
	}
	o.EndStreak()
	if o.IsStale(200 * s) {
		t.Error("a streak that has ended is not stale")
	}
	if r := o.NextRenewal(110 * s); r.LastGrant != 0 || r.StreakStart != r.K || o.IsStale(111*s) {
		t.Errorf("the new streak is not new: %+v", r)
	}
}
