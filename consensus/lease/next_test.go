package lease

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestDeadlines checks that, for any sequence of renewals and grants, the passage of time changes IsDue and
// IsStale only at the times that Deadlines returns.
func TestDeadlines(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	o, now := Owner{}, time.Duration(1)
	o.SetConfig(Config{Renew: 40, Retry: 20, Lease: 300, Budget: 50})
	for range 20000 {
		due, stale, moments := o.IsDue(now), o.IsStale(now), o.Deadlines()
		now++
		if (o.IsDue(now) != due || o.IsStale(now) != stale) && !slices.Contains(moments, now) {
			t.Fatalf("at %d Due was %t and is %t, Stale was %t and is %t; moments %d", now, due, o.IsDue(now), stale, o.IsStale(now), moments)
		}
		switch r.IntN(100) {
		case 0, 1:
			o.NextRenewal(now)
		case 2:
			o.RecordGrant(o.k-uint64(r.IntN(2)), 1)
		case 3:
			if r.IntN(5) == 0 {
				o.EndStreak()
			}
		}
	}
}
