//go:build slow

package plan_test

import "testing"

// TestDecisionTimeScalesWithConstraints checks that the decision time grows roughly in proportion to the number
// of constraints. Four times as many mutually anti-colocated groups have sixteen times as many constraints, and
// the limit adds a generous margin to that.
func TestDecisionTimeScalesWithConstraints(t *testing.T) {
	if few, all := minDecisionTime(t, clusterWithAntiColocation(t, 50)), minDecisionTime(t, clusterWithAntiColocation(t, 200)); all > 100*few {
		t.Errorf("a decision takes %v for 50 groups and %v for 200, want at most 100 times as long", few, all)
	}
}
