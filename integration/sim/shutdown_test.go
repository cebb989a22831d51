package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// TestClusterShutdown checks that all nodes can be shut down at once or in any order, even if services are slow
// to stop. No node may be fenced or reset itself, nothing may be left running, and every daemon must report a
// clean exit.
func TestClusterShutdown(t *testing.T) {
	// Every third one of the first twenty seeds is enough to cover each profile, each number of groups, a
	// witness and a watchdog.
	for seed := uint64(0); seed < uint64(byTier(20, 40)); seed += uint64(byTier(3, 1)) {
		w := newWorld(
			seed,
			Options{
				Groups:   int(1 + seed%4),
				Stop:     20 * time.Second,
				Watchdog: seed%2 == 1,
				Witness:  seed%5 == 4,
				Policies: int(seed/4) % numPolicyKinds,
				Profile:  state.Profiles[seed/5%4],
			},
		)
		w.hideLinkEvents, w.onlyPlannedStops = true, true
		w.start()
		w.run(30 * time.Second)
		within := []time.Duration{0, 5 * time.Millisecond, 200 * time.Millisecond, 5 * time.Second, time.Minute}[w.rng.IntN(5)]
		left := 0
		for _, m := range w.machines {
			for _, g := range w.baseConfig().Groups {
				if w.chance(60) {
					m.opFaults["stop "+string(g.Name)] = "slow"
				}
			}
			w.after(w.randomDuration(0, within), func() { m.proc.step(core.Shutdown{}) })
		}
		w.run(within + 4*time.Minute)
		for _, line := range w.trace {
			left += strings.Count(line, "picket exits (clean: true)")
			if strings.Contains(line, "resets itself") || strings.Contains(line, "is marked for fencing") ||
				strings.Contains(line, "clean: false") {
				w.violationf("%s", strings.TrimSpace(line))
			}
		}
		for _, m := range w.machines {
			if len(m.running) > 0 || m.watchdog.armed {
				w.violationf("%s is left with %v, watchdog armed: %t", m.name, m.runningResources(), m.watchdog.armed)
			}
		}
		if left != len(w.machines) {
			w.violationf("%d daemons left in order", left)
		}
		if len(w.violations) > 0 {
			t.Errorf("seed %d, within %v: %s\n%s", seed, within, strings.Join(w.violations, "\n"),
				strings.Join(w.trace[max(0, len(w.trace)-60):], "\n"))
			return
		}
	}
}
