//go:build slow

package plan_test

import "testing"

// TestDecisionsGrowWithTheFile: four times the groups that all keep apart are sixteen times the names, and a decision on
// them may take that much longer, and some more.
func TestDecisionsGrowWithTheFile(t *testing.T) {
	if few, all := decides(t, apart(t, 50)), decides(t, apart(t, 200)); all > 100*few {
		t.Errorf("a decision on 50 groups takes %v, on 200 %v", few, all)
	}
}
