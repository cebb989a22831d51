package sim

import "testing"

// TestMistakes checks that a mistake with one group never interrupts another group, and causes no fence except
// for the one that a failed stop requires.
func TestMistakes(t *testing.T) {
	var sum totals
	window{normal: 1, slow: 6}.run(t, func(seed uint64) bool {
		for kind := range numMistakes {
			r := RunMistake(seed, kind)
			if sum.add(r.Stats); !checkResult(t, seed, r) {
				t.Logf("mistake %d", kind)
				return false
			}
		}
		return true
	})
	if sum.Fences == 0 && !t.Failed() {
		t.Error("no failed stop led to fencing, so the runs are not meaningful")
	}
}
