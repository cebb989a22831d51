package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const testMaxPause = 15 * time.Second

// newPoolWorld returns a settled world whose group db ends with a pool, which every daemon polls once a second.
func newPoolWorld(t *testing.T, o Options) *World {
	t.Helper()
	o.Adjust = func(c *state.Config) {
		c.Groups[0].Resources = append(c.Groups[0].Resources, state.ResourceConfig{ID: "pgbouncer:x", Other: state.NewOther(state.PoolKind, struct{}{})})
	}
	w := newSettledWorld(t, 2, o)
	timers := map[*process]resources.PauseTimer{}
	var poll func()
	poll = func() {
		for _, m := range w.machines {
			timer := timers[m.proc]
			if m.proc != nil && !m.frozen && timer.Observe(m.clock(), w.pool.paused, testMaxPause) {
				w.pool.paused = false
			}
			timers[m.proc] = timer
		}
		w.after(time.Second, poll)
	}
	poll()
	return w
}

func movePooledGroup(w *World) {
	w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
}

func loseOtherMachines(w *World) {
	w.machines[1].freeze()
	w.machines[2].freeze()
}

// TestPoolPausesOnlyForHandovers checks that a pause covers every planned interruption, and delays no other stop.
func TestPoolPausesOnlyForHandovers(t *testing.T) {
	submit := func(cmd state.Command) func(*World) { return func(w *World) { w.submitOperatorCommand(cmd) } }
	change := func(f func(*state.GroupConfig)) func(*World) { return func(w *World) { w.changeConfig(f) } }
	afterWeb := func(cmd state.Command) func(*World) {
		return func(w *World) {
			w.opt.Groups = 2
			w.applyConfig(w.baseConfig())
			w.run(time.Second)
			w.changeConfig(func(g *state.GroupConfig) { g.After = []ids.Group{"web"} })
			w.run(time.Second)
			w.submitOperatorCommand(cmd)
		}
	}
	for name, tt := range map[string]struct {
		begin  func(*World)
		drain  time.Duration
		pauses int
	}{
		"move":                 {movePooledGroup, 0, 1},
		"drained move":         {movePooledGroup, time.Second, 1},
		"standby":              {submit(state.NodeMode{Node: "node1", Standby: true, Operator: "root"}), 0, 1},
		"restart":              {submit(state.GroupRestart{Group: "db", Operator: "root"}), 0, 1},
		"shutdown":             {func(w *World) { w.machines[0].proc.step(core.Shutdown{}) }, 0, 1},
		"new parameters":       {change(func(g *state.GroupConfig) { g.Resources[0].IP.Interface = "eth1" }), 0, 1},
		"stop":                 {submit(state.GroupMode{Group: "db", Stopped: true, Operator: "root"}), 0, 0},
		"prerequisite moved":   {afterWeb(state.Move{Group: "web", To: "node3", Operator: "root"}), 0, 1},
		"prerequisite stopped": {afterWeb(state.GroupMode{Group: "web", Stopped: true, Operator: "root"}), 0, 0},
		"pool removed":         {change(func(g *state.GroupConfig) { g.Resources = g.Resources[:2] }), 0, 0},
		"failure":              {func(w *World) { w.machines[0].opFaults["monitor db"] = "fail" }, 0, 0},
		"lost quorum":          {loseOtherMachines, 0, 0},
		"lost quorum during a move": {func(w *World) {
			movePooledGroup(w)
			w.run(time.Second)
			loseOtherMachines(w)
		}, testDrain, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPoolWorld(t, Options{ConnectionDrain: tt.drain})
			tt.begin(w)
			w.run(testMaxPause - time.Second)
			if p := w.pool; p.pauses != tt.pauses || p.paused || p.pauses > 0 && p.interrupted {
				w.violationf("the pool is %+v, want %d pauses that have hidden the interruption and ended", p, tt.pauses)
			}
			w.reportViolations(t, 2)
		})
	}
}

// TestPoolPauseEndsWithTheLease checks that a long transaction does not keep a group running on a node that has been cut off.
func TestPoolPauseEndsWithTheLease(t *testing.T) {
	w := newPoolWorld(t, Options{Groups: 1, Stop: time.Minute})
	w.pool.busy = true
	movePooledGroup(w)
	w.run(time.Second)
	loseOtherMachines(w)
	w.run(w.timing().Lease)
	if len(w.machines[0].running) > 0 {
		w.violationf("the group is still running")
	}
	w.reportViolations(t, 2)
}

// TestPoolIsNeverLeftPaused interrupts a switchover as soon as the pool is paused.
func TestPoolIsNeverLeftPaused(t *testing.T) {
	for name, fault := range map[string]func(*World){
		"the daemon dies":      func(w *World) { w.machines[0].killDaemon() },
		"the machine dies":     func(w *World) { w.machines[0].powerOff("a power failure") },
		"the successor dies":   func(w *World) { w.machines[1].powerOff("a power failure") },
		"only the owner lives": loseOtherMachines,
		"only a third lives":   func(w *World) { w.machines[0].freeze(); w.machines[1].freeze() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newPoolWorld(t, Options{})
			w.resourceBehavior.maxDuration = 200 * time.Millisecond
			movePooledGroup(w)
			w.runUntil("the pool is paused", func() bool { return w.pool.paused })
			fault(w)
			w.run(testMaxPause + 3*time.Second)
			if w.pool.paused {
				w.violationf("the pool is still paused")
			}
			w.reportViolations(t, 2)
		})
	}
}

// poolMutants each remove a rule about pausing clients.
var poolMutants = []mutant{
	{"pool: a shutdown does not pause", []sourceEdit{{"core/owner_local.go", "why.Code == reason.CleanStop || ", ""}}, caughtByPool},
	{"pool: a failed group pauses", []sourceEdit{{"core/owner_local.go", " && o.isHealthy(l, g)", ""}}, caughtByPool},
	{"pool: a group that stays stopped pauses", []sourceEdit{{"core/owner_local.go", " || g.Stopped", ""}}, caughtByPool},
	{"pool: a removed pool is paused", []sourceEdit{{"core/owner_local.go", "next != nil && ", "next == nil || "}}, caughtByPool},
	{"pool: a pause begins when the lease ends", []sourceEdit{
		{"core/owner_local.go", " && !o.reachedOrWakeAt(o.latestStopStartTime(l))", ""}}, caughtByPool},
	{"pool: a pause outlasts the lease", []sourceEdit{{"core/owner_stop.go", "o.cancelPause(l)", ""}}, caughtByPool},
	{"pool: only a start ends a pause", []sourceEdit{{"../resources/pause.go", "return now-t.since >= limit", "return false"}}, caughtByPool},
}
