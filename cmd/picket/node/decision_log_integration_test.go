//go:build integration

package node

import (
	"testing"
)

// testSavedDecisions: what the cluster of this day decided is on the disks of those that led, and decides the same.
func testSavedDecisions(t *testing.T, tc *testCluster) {
	all, acts := 0, 0
	eventually(t, waitTimeout, "decisions are saved", func() bool {
		all, acts = 0, 0
		for _, m := range tc.machines {
			list, err := SavedDecisions(m.paths)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range list {
				p, err := ReplayDecision(Version)(m.paths, d.File)
				if err != nil || !p.Same {
					t.Fatalf("%s: %+v, %v", d.File, p, err)
				}
				all, acts = all+1, acts+min(len(d.Do), 1)
			}
		}
		return all > 5 && acts > 1
	})
}
