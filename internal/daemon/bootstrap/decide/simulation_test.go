package decide

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
)

// outcome describes one simulated run.
type outcome struct {
	violation string
	foundings int
	// startedOver is true if reinstallations destroyed the quorum of a cluster, so that an operator had to reset
	// its remaining nodes.
	startedOver bool
}

// simulate runs the machines in random order under random faults, and then without faults until they form one
// cluster.
func simulate(seed uint64, weak weakening) (out outcome) {
	w := newWorld(seed, weak)
	faultRate := []float64{0.005, 0.02, 0.06}[w.rand.IntN(3)]
	for range w.rand.IntN(800) {
		switch h := w.hosts[w.rand.IntN(len(w.hosts))]; {
		case w.rand.Float64() < faultRate:
			w.injectFault()
		case h.process == nil && w.rand.IntN(8) == 0:
			w.boot(h)
		default:
			w.step(h)
		}
	}
	w.repair()
	w.lossRate = 0
	for steps := 0; !w.hasConverged() && w.violation == ""; steps++ {
		h := w.hosts[w.rand.IntN(len(w.hosts))]
		if c := h.disk.cluster; c != nil && !c.canRecover() && steps > 300 { // The others first get time to do harm.
			out.startedOver = true
			w.reinstall(h)
		}
		w.boot(h)
		if w.step(h); steps > 5000 {
			w.violate("the machines do not converge")
		}
	}
	out.violation, out.foundings = w.violation, len(w.clusters)
	return out
}

func TestSimulation(t *testing.T) {
	runs := 3000
	if tier.Slow {
		runs = 100_000
	}
	var refounded, startedOver int
	for seed := range uint64(runs) {
		out := simulate(seed, weakening{})
		if out.violation != "" {
			t.Fatalf("seed %d: %s", seed, out.violation)
		}
		if out.foundings > 1 {
			refounded++
		}
		if out.startedOver {
			startedOver++
		}
	}
	t.Logf("%d runs: %d founded more than once after losing a cluster, and %d lost a quorum of disks and needed a reset", runs, refounded, startedOver)
	if refounded < runs/50 || startedOver < runs/100 || startedOver > runs/4 {
		t.Error("the faults are too rare or too destructive to test the rules")
	}
}

// TestSimulationCatchesWeakenedRules shows that the simulation can fail, and what each rule prevents.
func TestSimulationCatchesWeakenedRules(t *testing.T) {
	for _, c := range []struct {
		name string
		weak weakening
		want string
	}{
		{"majority", weakening{majoritySuffices: true}, "is a member of one"},
		{"promise of a seed not stored", weakening{promiseInMemory: true}, "has broken its promise"},
		{"promise of the founder not stored", weakening{promiseInMemory: true}, "do not converge"},
		{"stopped member looks blank", weakening{stoppedLooksBlank: true}, "is a member of one"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(3000) {
				if v := simulate(seed, c.weak).violation; strings.Contains(v, c.want) {
					t.Logf("seed %d: %s", seed, v)
					return
				}
			}
			t.Errorf("no run ended with %q", c.want)
		})
	}
}
