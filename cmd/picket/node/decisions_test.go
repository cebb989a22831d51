//go:build integration

package node

import (
	"testing"
)

// savedByLeaders: what the cluster of this day decided is on the disks of those that led, and decides the same.
func savedByLeaders(t *testing.T, y *yard) {
	all, acts := 0, 0
	eventually(t, patience, "decisions are saved", func() bool {
		all, acts = 0, 0
		for _, b := range y.boxes {
			list, err := SavedDecisions(b.paths)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range list {
				p, err := ReplayDecision(Version)(b.paths, d.File)
				if err != nil || !p.Same {
					t.Fatalf("%s: %+v, %v", d.File, p, err)
				}
				all, acts = all+1, acts+min(len(d.Do), 1)
			}
		}
		return all > 5 && acts > 1
	})
}
