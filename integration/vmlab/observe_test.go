package vmlab

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// TestObservedOverlap passes the polls of two machines to the checker. Each character stands for one poll: the resource is present (x) or
// absent (-), or the machine does not respond (?). The new owner is polled just before the old one.
func TestObservedOverlap(t *testing.T) {
	for _, c := range []struct {
		name, old, new string
		owners         int
	}{
		{"switchover between two polls", "xx---", "--xxx", 1},
		{"overlap at one poll", "xxx--", "--xxx", 2},
		{"old owner does not respond until after the takeover", "xx?--", "--xxx", 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			var h check.History
			observe := func(node, polls string, start time.Duration) {
				held := heldResources{}
				for i, result := range polls {
					if result == '?' {
						continue
					}
					from := int64(start + time.Duration(i)*observeInterval)
					for _, r := range held.update(map[string]bool{DiskResource: result == 'x'}, from-int64(observeInterval), from, from+1) {
						r.Node, r.T = node, r.To
						h.Records = append(h.Records, r)
					}
				}
			}
			observe("new", c.new, time.Second)
			observe("old", c.old, time.Second+10*time.Millisecond)
			if got := check.Run(h, check.Options{}).MaxOwners; got != c.owners {
				t.Errorf("got %d simultaneous owners, want %d", got, c.owners)
			}
		})
	}
}
