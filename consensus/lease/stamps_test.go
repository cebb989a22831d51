package lease

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestLeaseAge checks that the age counts from the newest grant to any generation of the given boot, on this
// process's own clock (rules 8 and 12).
func TestLeaseAge(t *testing.T) {
	var s Stamps
	if _, ok := s.LeaseAge(1000*ms, "n1", "a"); ok {
		t.Error("LeaseAge reports an age without any stamp")
	}
	s.RecordGrant(1000*ms, ids.Incarnation{Node: "n1", Boot: "a", Gen: 4}, 7)
	s.RecordGrant(2000*ms, ids.Incarnation{Node: "n1", Boot: "a", Gen: 9}, 1)
	s.RecordGrant(2500*ms, ids.Incarnation{Node: "n1", Boot: "b", Gen: 11}, 1)
	s.RecordGrant(2600*ms, ids.Incarnation{Node: "n2", Boot: "a", Gen: 12}, 1)
	for b, want := range map[ids.Boot]time.Duration{"a": 1000 * ms, "b": 500 * ms} {
		if age, ok := s.LeaseAge(3000*ms, "n1", b); !ok || age != want {
			t.Errorf("boot %s: %v %t", b, age, ok)
		}
	}
	if _, ok := s.LeaseAge(3000*ms, "n1", "c"); ok {
		t.Error("LeaseAge reports an age for a boot that never renewed")
	}
	for k := range uint64(1000) {
		s.RecordGrant(4000*ms, ids.Incarnation{Node: "n1", Boot: "b", Gen: 11}, k)
	}
	if len(s.grants["n1"]) > maxStamps {
		t.Errorf("%d stamps are stored, want at most maxStamps", len(s.grants["n1"]))
	}
}

// TestIsReceivingGrants checks that an owner counts as not receiving its grants once the last grant that it
// acknowledges, or the first of its streak if it acknowledges none, is older than the lease.
func TestIsReceivingGrants(t *testing.T) {
	inc := ids.Incarnation{Node: "n1", Boot: "a", Gen: 4}
	var s Stamps
	s.RecordGrant(0, ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}, 99) // an earlier generation
	s.RecordGrant(1000*ms, inc, 5)
	s.RecordGrant(2000*ms, inc, 6)
	s.RecordGrant(3000*ms, inc, 7)
	for name, c := range map[string]struct {
		now time.Duration
		r   Renewal
		ok  bool
	}{
		"heard the newest":                  {7000 * ms, Renewal{K: 8, StreakStart: 5, LastGrant: 7}, true},
		"heard one within the lease":        {6000 * ms, Renewal{K: 8, StreakStart: 5, LastGrant: 5}, true},
		"heard none since longer than L":    {6001 * ms, Renewal{K: 8, StreakStart: 5, LastGrant: 5}, false},
		"heard none of its streak":          {6000 * ms, Renewal{K: 8, StreakStart: 5}, true},
		"heard none of its streak too long": {6001 * ms, Renewal{K: 8, StreakStart: 5}, false},
		"a new streak":                      {60000 * ms, Renewal{K: 9, StreakStart: 9}, true},
		"granted before this process came":  {60000 * ms, Renewal{K: 30, StreakStart: 20, LastGrant: 29}, true},
		"the streak began between ticks":    {7000 * ms, Renewal{K: 8, StreakStart: 6}, true},
	} {
		if got := s.IsReceivingGrants(c.now, inc, c.r, testConfig.Lease); got != c.ok {
			t.Errorf("%s: hears %t", name, got)
		}
	}
	inc.Gen++
	if !s.IsReceivingGrants(60000*ms, inc, Renewal{K: 1, StreakStart: 1}, testConfig.Lease) {
		t.Error("a new generation was judged by the renewals of the previous one")
	}
}
