//go:build integration

package node

import (
	"testing"
)

// testSavedDecisions checks that the leaders have saved the decisions of the preceding subtests, and that each
// one replays to the same result.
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
				p, err := NewDecisionReplayer(Version)(m.paths, d.File)
				if err != nil || !p.Same {
					t.Fatalf("%s: %+v, %v", d.File, p, err)
				}
				all, acts = all+1, acts+min(len(d.Do), 1)
			}
		}
		return all > 5 && acts > 1
	})
}
