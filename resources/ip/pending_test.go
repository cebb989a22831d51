package ip

import (
	"testing"
	"time"
)

// TestPendingQueries checks that oldestAge returns the age of the oldest unanswered request.
func TestPendingQueries(t *testing.T) {
	var d pendingQueries
	now := time.Now()
	expect := func(what string, want time.Duration) {
		t.Helper()
		if maxAge := d.oldestAge(now.Add(time.Minute)); maxAge != want {
			t.Errorf("%s: %v, want %v", what, maxAge, want)
		}
	}
	expect("nothing was asked", 0)
	first := d.begin(now)
	second := d.begin(now.Add(50 * time.Second))
	expect("two questions", time.Minute)
	first()
	expect("the older one has its answer", 10*time.Second)
	second()
	expect("both have", 0)
}
