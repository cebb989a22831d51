package sim

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// testDrain is longer than the stop timeout and the leader's allowance together, so a drain that counted against the stop
// timeout would get the node fenced.
const testDrain = 20 * time.Second

// runUntil runs the world in steps of 10 ms until done returns true, and returns the time that has passed. It reports a
// violation if that takes more than two minutes.
func (w *World) runUntil(what string, done func() bool) time.Duration {
	began := w.now
	for !done() && !w.shouldStop() {
		if w.run(10 * time.Millisecond); w.now-began > 2*time.Minute {
			w.violationf("it never happens that %s", what)
			break
		}
	}
	return w.now - began
}

// awaitFirstStop waits until m answers 503 for db, and returns how much later it asks for one of its resources to be stopped.
func (w *World) awaitFirstStop(m *machine) time.Duration {
	p := m.proc
	w.runUntil("the owner answers 503", func() bool { return !m.answers200("db") })
	return w.runUntil("the owner stops a resource", func() bool { return p.audit.stops > 0 })
}

// newServingWorld returns a settled world in which node1, which is also returned, answers 200 for db.
func newServingWorld(t *testing.T, o Options) (*World, *machine) {
	t.Helper()
	w := newSettledWorld(t, 2, o)
	m := w.machines[0]
	if !m.answers200("db") {
		t.Fatalf("the owner of a healthy group answers 503:\n%s", strings.Join(w.trace, "\n"))
	}
	m.proc.audit.stops = 0
	return w, m
}

// changeConfig applies the base configuration after change has modified a copy of the group db.
func (w *World) changeConfig(change func(*state.GroupConfig)) {
	c := w.baseConfig()
	change(&c.Groups[0])
	w.applyConfig(c)
}

// TestServingDrainsBeforePlannedStops checks that every planned stop begins a whole connection drain after the first 503,
// and that the leader does not take the wait for a failed stop.
func TestServingDrainsBeforePlannedStops(t *testing.T) {
	submit := func(cmd state.Command) func(*World) { return func(w *World) { w.submitOperatorCommand(cmd) } }
	for name, begin := range map[string]func(*World){
		"move":     submit(state.Move{Group: "db", To: "node2", Operator: "root"}),
		"standby":  submit(state.NodeMode{Node: "node1", Standby: true, Operator: "root"}),
		"stop":     submit(state.GroupMode{Group: "db", Stopped: true, Operator: "root"}),
		"restart":  submit(state.GroupRestart{Group: "db", Operator: "root"}),
		"shutdown": func(w *World) { w.machines[0].proc.step(core.Shutdown{}) },
		"failback": func(w *World) {
			w.changeConfig(func(g *state.GroupConfig) { slices.Reverse(g.Nodes); g.Failback = true })
		},
		"new parameters": func(w *World) { w.changeConfig(func(g *state.GroupConfig) { g.Resources[0].IP.Interface = "eth1" }) },
		"removal": func(w *World) {
			c := w.baseConfig()
			c.Groups = nil
			w.applyConfig(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, m := newServingWorld(t, Options{ConnectionDrain: testDrain})
			w.gentle = true // Any fence is a violation.
			begin(w)
			if waited := w.awaitFirstStop(m); (waited - testDrain).Abs() > 50*time.Millisecond {
				w.violationf("the stop began %v after the first 503, want %v", waited, testDrain)
			}
			w.run(10 * time.Second)
			serves := slices.ContainsFunc(w.machines, func(m *machine) bool { return m.answers200("db") })
			if want := name != "stop" && name != "removal"; serves != want {
				w.violationf("afterward, a node answers 200: %t, want %t", serves, want)
			}
			w.reportViolations(t, 2)
		})
	}
}

// TestServingKeepsTheStopTimeout checks that a stop that hangs after a drain is given its whole timeout, and no more.
func TestServingKeepsTheStopTimeout(t *testing.T) {
	const timeout = 15 * time.Second
	w, m := newServingWorld(t, Options{ConnectionDrain: testDrain, Stop: timeout})
	m.opFaults["stop db"] = "hang"
	w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
	w.awaitFirstStop(m)
	waited := w.runUntil("the stop fails", func() bool { return w.ledger.head.Groups[0].Phase != state.PhaseRevoked })
	if waited < timeout*9/10 || waited > timeout+time.Second {
		w.violationf("the stop counted as failed after %v, want %v", waited, timeout)
	}
	w.reportViolations(t, 2)
}

// TestServingNeverDelaysAForcedStop checks that the end of the lease and a failed resource cut a drain short, and that a
// stop that they cause has no drain.
func TestServingNeverDelaysAForcedStop(t *testing.T) {
	faults := map[string]func(*World, *machine){
		"lost quorum": func(w *World, _ *machine) { w.machines[1].killDaemon(); w.machines[2].killDaemon() },
		"failure":     func(_ *World, m *machine) { m.opFaults["monitor db"] = "fail" },
	}
	for name, fault := range faults {
		for _, draining := range []bool{false, true} {
			w, m := newServingWorld(t, Options{ConnectionDrain: testDrain})
			boot := m.boot
			if draining {
				w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
				w.run(time.Second)
			}
			began := w.now
			fault(w, m)
			if w.awaitFirstStop(m); w.now-began > w.timing().Lease {
				w.violationf("%s (draining: %t): the stop began only after %v", name, draining, w.now-began)
			}
			if w.run(w.timing().Lease); m.boot != boot {
				w.violationf("%s (draining: %t): the machine was reset", name, draining)
			}
			w.reportViolations(t, 2)
		}
	}
}

// TestServingEndsWithoutTheCore checks that the answer turns to 503 before the lease ends although the core takes no step.
func TestServingEndsWithoutTheCore(t *testing.T) {
	w, m := newServingWorld(t, Options{})
	w.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"}) // The node is not fenced.
	w.run(time.Second)
	m.proc.pause()
	if waited := w.runUntil("the paused node answers 503", func() bool { return !m.answers200("db") }); waited > w.timing().Lease {
		w.violationf("the paused node answered 200 for %v", waited)
	}
	w.reportViolations(t, 2)
}

// TestServingContinues checks that events that do not interrupt the service never turn the answer to 503.
func TestServingContinues(t *testing.T) {
	unmanage := func(w *World) {
		w.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"})
	}
	reload := func(w *World) { w.machines[0].reloadDaemon() }
	for name, steps := range map[string][]func(*World){
		"election":           {func(w *World) { w.leader().m.powerOff("the test says so") }},
		"reload":             {reload},
		"maintenance":        {unmanage, reload, func(w *World) { w.submitOperatorCommand(state.NodeMode{Node: "node1", Operator: "root"}) }},
		"a resource removed": {func(w *World) { w.changeConfig(func(g *state.GroupConfig) { g.Resources = g.Resources[:1] }) }},
	} {
		t.Run(name, func(t *testing.T) {
			w, m := newServingWorld(t, Options{ConnectionDrain: testDrain})
			for _, step := range steps {
				step(w)
				// The health endpoint holds back its answer while a new process has not adopted the group.
				undecided := func() bool {
					return m.proc == nil || m.proc.serving == nil || m.proc.serving.Group("db").IsUndecided()
				}
				for end := w.now + 10*time.Second; w.now < end && !w.shouldStop(); w.run(time.Millisecond) {
					if !m.answers200("db") && (!undecided() || end-w.now < 8*time.Second) {
						w.violationf("the owner answers 503")
					}
				}
			}
			w.reportViolations(t, 2)
		})
	}
}

// TestServingEndsBeforeExpiry pauses the owner of a group that fails over without fencing, under a timing whose lease
// outlasts the wait for expiry. checkAnswers detects an overlap.
func TestServingEndsBeforeExpiry(t *testing.T) {
	awaitFailover := func(w *World) {
		w.runUntil("another node answers 200", func() bool { return w.machines[1].answers200("db") || w.machines[2].answers200("db") })
		w.reportViolations(t, 2)
	}
	t.Run("the owner knows", func(t *testing.T) {
		w, m := newServingWorld(t, Options{Profile: "cautious", Expiry: true, NoFence: true})
		m.proc.pause()
		awaitFailover(w)
	})
	t.Run("the group expires only under a configuration that the owner has not seen", func(t *testing.T) {
		w, m := newServingWorld(t, Options{Profile: "cautious"})
		c := w.baseConfig()
		for i := range c.Nodes {
			c.Nodes[i].Fence = nil
		}
		service := state.ResourceConfig{ID: "systemd:db.service", Monitor: time.Second, Systemd: &state.SystemdResource{Unit: "db.service"}}
		c.Groups[0].Resources = []state.ResourceConfig{service}
		w.applyConfig(c)
		w.run(20 * time.Second)
		m.proc.pause()
		delete(m.running, service.ID) // The simulator's other checks do not know resources that may run twice.
		addr := netip.MustParsePrefix("192.168.60.200/24")
		service.MayRunTwice = true
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Resources = []state.ResourceConfig{service, {
			ID: ids.Resource("ip:" + addr.Addr().String()), Monitor: time.Second,
			IP: &state.IPResource{Prefix: addr, Interface: "eth0", Lifetime: c.Timing.AddressLifetime()},
		}}
		w.applyConfig(c)
		awaitFailover(w)
	})
}

// TestServingSeeds is like TestSeeds with a connection drain, so that faults hit groups that are draining.
func TestServingSeeds(t *testing.T) {
	window{normal: 8, slow: 16}.run(t, func(seed uint64) bool {
		o := SeedOptions(seed * 13) // Consecutive seeds differ only in their class of faults.
		o.Older, o.ConnectionDrain = false, time.Duration(1+seed%4)*1500*time.Millisecond
		w := newWorld(seed, o)
		w.runSeed(seed)
		return w.reportViolations(t, seed)
	})
}
