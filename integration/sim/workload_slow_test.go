//go:build slow

package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestManyGroups checks that load alone does not cost a node its lease. A hundred groups start on one node,
// move to another, and fail over when that node dies, on machines with slow disk writes and resource
// operations.
func TestManyGroups(t *testing.T) {
	// Without pacing, the starts or stops would occupy a node for five seconds, which is longer than a lease.
	const many, effort = 100, 50 * time.Millisecond
	for seed := range uint64(2) {
		w := newWorld(seed, Options{Many: many, Effort: effort, Profile: "default", Stop: 20 * time.Second})
		w.gentle = true
		w.start()
		settle := func(what string) {
			t.Helper()
			for end := w.now + 10*time.Minute; !w.isHealthy() && len(w.violations) == 0; w.run(time.Second) {
				if w.now > end {
					w.violationf("%s: not after ten minutes", what)
				}
			}
			for _, b := range w.violations {
				t.Errorf("seed %d, %s: %s", seed, what, b)
			}
			if t.Failed() {
				t.FailNow()
			}
		}
		settle("all come up")
		first := w.ledger.head.Group("many000").Owner.Node
		w.submitOperatorCommand(state.NodeMode{Node: first, Standby: true, Operator: "root"})
		w.run(time.Second)
		settle("all move")
		next := w.ledger.head.Group("many000").Owner.Node
		if next == first {
			t.Fatalf("the resource groups did not fail over from %s", first)
		}
		w.submitOperatorCommand(state.NodeMode{Node: first, Operator: "root"})
		w.run(time.Second)
		w.gentle = false
		w.machine(next).powerOff("a cut")
		w.machine(next).powerOn(10 * time.Second) // picket does not power on a machine that was off before its fence.
		w.run(5 * time.Second)
		settle("all are taken over")
		t.Logf("seed %d: %v in all, %d entries", seed, w.now, w.stats.Entries)
	}
}

// TestStarvedClusterConverges boots machines that are too slow to stop all of their groups at once within the timeout.
func TestStarvedClusterConverges(t *testing.T) {
	w := newWorld(1, Options{Many: 250, Effort: 100 * time.Millisecond, Profile: "default", Stop: 20 * time.Second})
	w.gentle = true
	w.start()
	for w.now < 5*time.Minute && !w.isHealthy() {
		w.run(time.Second)
	}
	if !w.isHealthy() {
		w.violationf("after %v, many000 is %s", w.now, w.describePlan("many000"))
	}
	w.reportViolations(t, 1)
}
