package sim

import "testing"

// TestMistakes checks that a mistake with one group never interrupts another group, and causes no fence except
// for the one that a failed stop requires.
func TestMistakes(t *testing.T) {
	fences := 0
	for seed := uint64(1); seed <= uint64(max(1, *seedCount/50)); seed++ {
		for kind := range numMistakes {
			r := RunMistake(seed, kind)
			fences += r.Stats.Fences
			if len(r.Violations) > 0 {
				t.Logf("mistake %d", kind)
				reportSeed(t, seed, r)
				return
			}
		}
	}
	if fences == 0 {
		t.Error("no failed stop led to fencing, so the runs are not meaningful")
	}
}
