//go:build slow

package plan_test

import "testing"

// TestDecisionTimeScalesWithConstraints: four times the groups that all keep apart are sixteen times the names, and a decision on
// them may take that much longer, and some more.
func TestDecisionTimeScalesWithConstraints(t *testing.T) {
	if few, all := minDecisionTime(t, apart(t, 50)), minDecisionTime(t, apart(t, 200)); all > 100*few {
		t.Errorf("a decision on 50 groups takes %v, on 200 %v", few, all)
	}
}
