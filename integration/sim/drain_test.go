package sim

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// drainWorldOptions returns the options for a seed. Eight consecutive seeds cover three members, a witness node and
// both kinds of pairs, each with and without a database.
func drainWorldOptions(seed uint64) Options {
	o := Options{
		Witness:  seed%4 == 1,
		Pair:     []string{"", "", defaultStore, vote.BMC}[seed%4],
		Replicas: seed/4%2 == 1,
		Groups:   1 + int(seed%3),
		Failback: seed%5 == 0,
		Watchdog: seed%7 == 0,
		Sound:    true,
	}
	if o.Groups > 1 && seed%16 == 8 { // Groups that must stay apart need a third member.
		o.Policies = colocatedPolicies
	}
	return o
}

// forEachDrainWorld runs a test in a range of worlds that have just started, and reports their violations.
func forEachDrainWorld(t *testing.T, run func(w *World, seed uint64)) {
	window{normal: 3, slow: 64}.run(t, func(seed uint64) bool {
		w := newWorld(seed, drainWorldOptions(seed))
		w.hideLinkEvents = true
		w.start()
		w.run(30 * time.Second)
		run(w, seed)
		return w.reportViolations(t, seed)
	})
}

// rollingReboot runs a script on every machine at once, which drains the machine and takes it down.
type rollingReboot struct {
	w *World
	// calm is set if nothing else goes wrong, so that the scripts must not affect quorum or any group.
	calm bool
	// permitted is the machine whose drain command has succeeded and that is not back yet, or nil.
	permitted *machine
	// remaining counts the machines whose script has not finished.
	remaining int
	reboots   int
}

// runScript drains m and takes it down, the given number of times.
func (r *rollingReboot) runScript(m *machine, rounds int) {
	w := r.w
	if rounds == 0 || w.healed {
		r.remaining--
		return
	}
	timeout := time.Minute
	if w.chance(15) {
		timeout = w.randomDuration(0, time.Second)
	}
	m.runDrainCommand(timeout, func(drained bool) {
		if !drained {
			w.after(w.randomDuration(0, 90*time.Second), func() { r.runScript(m, rounds) })
			return
		}
		w.tracef("operator: %s may go down", m.name)
		if r.permitted != nil && r.calm {
			w.violationf("%s and %s may go down at the same time", r.permitted.name, m.name)
		}
		if r.calm && len(m.running) > 0 {
			w.violationf("%s may go down while it runs %v", m.name, m.runningResources())
		}
		r.permitted = m
		if w.chance(30) {
			w.tracef("operator: reloads picket on %s", m.name)
			m.killDaemon()
			m.afterInBoot(100*time.Millisecond, m.startDaemon)
		}
		w.after(w.randomDuration(500*time.Millisecond, 8*time.Second), func() {
			r.takeDown(m, func() {
				if r.permitted == m {
					r.permitted = nil
				}
				w.after(w.randomDuration(0, 3*time.Second), func() { r.runScript(m, rounds-1) })
			})
		})
	})
}

// takeDown ends a drain in one of the possible ways, and calls back when the machine is up again.
func (r *rollingReboot) takeDown(m *machine, back func()) {
	w := r.w
	when := func(holds func() bool, then func()) {
		var poll func()
		poll = func() {
			if holds() || w.healed {
				then()
			} else {
				w.after(20*time.Millisecond, poll)
			}
		}
		poll()
	}
	way, downtime := w.rng.IntN(6), w.randomDuration(time.Second, 20*time.Second)
	if way == 0 {
		r.permitted = nil
		entry := w.ledger.head.Drain.Entry
		when(func() bool {
			if w.ledger.head.Drain.Entry == entry {
				w.submitOperatorCommand(state.NodeDrain{Node: m.name, Step: state.DrainRelease, Operator: "root"})
			}
			return w.ledger.head.Drain.Entry != entry || entry == 0
		}, back)
		return
	}
	r.reboots++
	if way == 1 {
		m.powerOff("it is reset")
	} else if m.proc != nil {
		m.proc.stopViaServiceManager()
	}
	when(func() bool { return m.proc == nil }, func() {
		if way != 2 {
			m.powerOff("it reboots")
		}
		w.after(downtime, func() {
			m.powerOn(0)
			m.startDaemon()
			back()
		})
	})
}

// watchServices checks, as long as the scripts run, that every group runs while a machine may be down.
func (r *rollingReboot) watchServices() {
	w := r.w
	for i := range w.ledger.head.Groups {
		if g := &w.ledger.head.Groups[i]; r.permitted != nil && !w.opt.Failback && w.groupProblem(g) != "" {
			w.violationf("group %s is down while %s may be down: %s", g.Name, r.permitted.name, w.groupProblem(g))
		}
	}
	if r.remaining > 0 {
		w.after(50*time.Millisecond, r.watchServices)
	}
}

func (w *World) startRollingReboot(calm bool) *rollingReboot {
	r := &rollingReboot{w: w, calm: calm, remaining: len(w.machines)}
	for _, m := range w.machines {
		r.runScript(m, 2)
	}
	return r
}

// TestDrainRollingReboot checks that all nodes can ask for a reboot at once while the leadership moves around. They must
// go down one at a time, without a fence, the loss of a lease or an outage other than the switchovers.
func TestDrainRollingReboot(t *testing.T) {
	var reboots atomic.Int64
	forEachDrainWorld(t, func(w *World, _ uint64) {
		w.gentle, w.forbidLeaseLoss = true, true
		r := w.startRollingReboot(true)
		r.watchServices()
		for end := w.now + 10*time.Minute; (r.remaining > 0 || !w.ledger.head.Drain.IsZero()) && w.now < end && !w.shouldStop(); {
			w.run(w.randomDuration(time.Second, 15*time.Second))
			if p := w.leader(); p != nil && r.permitted == nil {
				p.raft.transferLeadership("")
			}
		}
		if w.run(15 * time.Second); r.remaining > 0 || !w.ledger.head.Drain.IsZero() {
			w.violationf("NOT ALIVE: %d scripts have not finished, and the drain lock is %+v", r.remaining, w.ledger.head.Drain)
		}
		w.checkRecovered()
		reboots.Add(int64(r.reboots))
	})
	t.Logf("%d reboots", reboots.Load())
}

// TestDrainAfterUndetectedFailure checks that no node is drained just after another has died, although nobody has
// noticed that yet.
func TestDrainAfterUndetectedFailure(t *testing.T) {
	forEachDrainWorld(t, func(w *World, _ uint64) {
		dead := w.randomMachine()
		dead.keptOff = true
		dead.powerOff("it is broken")
		w.traps["state.NodeDrain"] = func() { w.violationf("a node gets the drain lock although %s is dead", dead.name) }
		for _, m := range w.machines {
			m.runDrainCommand(20*time.Second, func(bool) {})
		}
		w.run(30 * time.Second)
	})
}

// TestDrainOfRebootingNode checks that the return from one reboot does not release the lock that another node has
// requested for the next reboot in the meantime.
func TestDrainOfRebootingNode(t *testing.T) {
	forEachDrainWorld(t, func(w *World, seed uint64) {
		i := int(seed/8) % len(w.machines)
		m, host, successes := w.machines[i], w.machines[(i+1)%len(w.machines)], 0
		count := func(drained bool) {
			if drained {
				successes++
			}
		}
		m.runDrainCommand(time.Minute, count)
		w.run(time.Minute)
		m.powerOff("it reboots")
		w.run(10 * time.Second)
		m.runDrainCommandOn(host, time.Minute, count)
		w.run(5 * time.Second)
		m.powerOn(0)
		m.startDaemon()
		if w.run(time.Minute); successes != 2 {
			w.violationf("NOT ALIVE: %d of 2 drains of %s have succeeded", successes, m.name)
		} else if !w.ledger.head.IsDrained(m.name) {
			w.violationf("%s may go down again, but the drain lock is %+v", m.name, w.ledger.head.Drain)
		}
	})
}

// TestDrainDuringFaults checks that rolling reboots break no invariant during random faults, and that no drain keeps the
// cluster from recovering.
func TestDrainDuringFaults(t *testing.T) {
	forEachDrainWorld(t, func(w *World, seed uint64) {
		w.opt.Class, w.dropProposals = []Class{ClassAll, ClassNetwork, ClassProcess, ClassPower, ClassService}[seed%5], true
		w.opt.Operator = w.opt.Replicas
		if w.opt.Operator {
			w.runOperatorVisit()
		}
		w.startRollingReboot(false)
		for end := w.now + 90*time.Second; w.now < end && !w.shouldStop(); {
			w.run(w.randomDuration(200*time.Millisecond, 15*time.Second))
			w.injectRandomEvent()
		}
		w.heal()
		for end := w.now + 5*time.Minute; w.now < end && !w.shouldStop() && (w.now < end-4*time.Minute || !w.isHealthy()); {
			w.run(5 * time.Second)
			w.powerOnAsAdvised()
		}
		if !w.shouldStop() {
			w.checkRecovered()
		}
	})
}
