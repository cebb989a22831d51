package sim

import (
	"testing"
	"time"
)

// TestConfirmationSeeds checks the invariants in random worlds whose operator applies configurations with a time limit.
// No rollback may come early or follow a confirmation, and no revision may remain unconfirmed at the end.
func TestConfirmationSeeds(t *testing.T) {
	var sum totals
	window{normal: 2, slow: 60, required: func() map[string]int {
		return map[string]int{"rollback": sum.RolledBack, "confirmation": sum.Confirmed}
	}}.run(t, func(n uint64) bool {
		seed := spreadSeed(n)
		o := SeedOptions(seed)
		o.Confirm, o.Older, o.Duration = true, false, *faultDuration
		r := Run(seed, o)
		sum.add(r.Stats)
		return checkResult(t, seed, r)
	})
}

// TestConfirmationDelay checks the delays of a rollback that the manual states.
func TestConfirmationDelay(t *testing.T) {
	const within = 40 * time.Second
	for _, c := range []struct {
		name    string
		ppm     int64
		disturb func(*World)
		most    time.Duration
	}{
		{"no fault", 0, func(*World) {}, time.Second},
		{"every clock is slewed forward", 80_000, func(*World) {}, time.Second},
		{"the leader fails", 0, func(w *World) { w.after(19*time.Second, func() { w.leader().m.killDaemon() }) }, time.Second},
		{"all nodes are down for 5s", 0, func(w *World) {
			w.after(19*time.Second, func() { w.restartAllDaemons(5 * time.Second) })
		}, 16 * time.Second},
		{"all nodes restart every 6s", 0, func(w *World) {
			for at := 6 * time.Second; at < 3*within; at += 6 * time.Second {
				w.after(at, func() { w.restartAllDaemons(0) })
			}
		}, within},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(1, Options{Groups: 1, Confirm: true})
			w.wallClocksJump = true
			for _, m := range w.machines {
				m.ppm = c.ppm
			}
			w.start()
			w.run(time.Minute)
			config := w.baseConfig()
			config.Groups[0].Resources = config.Groups[0].Resources[:1]
			w.applyUnconfirmed(config, within)
			c.disturb(w)
			if w.run(within + c.most); w.stats.RolledBack != 1 || !w.hasBaseConfig() {
				w.violationf("the configuration is not rolled back %v after its time ran out", c.most)
			}
			w.reportViolations(t, 1)
		})
	}
}

// TestConfirmationRegression runs a world in which a rollback returns a reserved disk to a running group.
func TestConfirmationRegression(t *testing.T) {
	const seed = 1945
	o := SeedOptions(seed)
	o.Confirm, o.Older = true, false
	if r := Run(seed, o); len(r.Violations) > 0 {
		checkResult(t, seed, r)
	}
}
