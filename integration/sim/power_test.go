package sim

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// TestPower checks short worlds in which machines lose power or are isolated while their fence devices are
// slow, unreachable or freshly restarted. No operator switches anything on or off. Besides the usual
// invariants, every machine that has power must be running at the end.
func TestPower(t *testing.T) {
	var sum totals
	var worlds atomic.Int64
	window{normal: 10, slow: 80, required: func() map[string]int {
		return map[string]int{"fence per two worlds": 2 * sum.Fences / int(worlds.Load()), "late power command": sum.Late}
	}}.run(t, func(seed uint64) bool {
		w := runPowerWorld(seed)
		sum.add(w.stats)
		worlds.Add(1)
		return w.reportViolations(t, seed)
	})
}

// runPowerWorld runs one world of TestPower. A virtual machine may stay off if its fence lost the answer to a
// command: it may be off, suspended or on another host, so an operator has to check.
func runPowerWorld(seed uint64) *World {
	w := newWorld(seed, Options{Groups: 1 + int(seed%2), Outlets: seed%3 == 0, Virtual: seed%6 == 1, Witness: seed%7 == 0, BMC: true,
		Profile: []string{"default", "default", "fast"}[seed%5%3]})
	w.hideLinkEvents = true
	w.start()
	w.run(w.randomDuration(5*time.Second, 15*time.Second))
	if w.opt.Outlets && w.chance(50) {
		w.raceOutletPowerOn()
	}
	for range 1 + w.rng.IntN(3) {
		w.injectOutage()
		w.run(w.randomDuration(0, 30*time.Second))
	}
	w.run(20 * time.Second)
	w.tracef("---- everything heals ----")
	for _, m := range w.machines {
		m.healPowerFaults()
	}
	for spent := time.Duration(0); spent < 8*time.Minute && !w.areAllNodesUp(); spent += 5 * time.Second {
		w.run(5 * time.Second)
	}
	for _, m := range w.machines {
		if !m.isOn() && !w.cannotRestorePower() && !(w.opt.Virtual && w.ledger.head.DescribePowerConflict(m.name, fencing.OpOn) != "") {
			w.violationf("%s is left off for nothing: %s", m.name, w.describeNode(m.name))
		}
	}
	return w
}

// areAllNodesUp reports whether every machine is running and has announced its current boot in the log.
func (w *World) areAllNodesUp() bool {
	for _, m := range w.machines {
		if n := w.ledger.head.Node(m.name); !m.isOn() || n == nil || n.Up.Boot != m.boot {
			return false
		}
	}
	return true
}

// cannotRestorePower reports whether no running node is allowed to power the others on, which can happen after
// delayed power-offs have hit two machines (rule 15). Either the remaining node has rebooted and cannot trust
// its log without quorum, or there is no leader and the machines have two power supplies.
func (w *World) cannotRestorePower() bool {
	if w.opt.Outlets && w.leader() == nil {
		return true
	}
	for _, m := range w.machines {
		if n := w.ledger.head.Node(m.name); m.isOn() && n != nil && n.Up.Boot == m.boot {
			return false
		}
	}
	return true
}

func (w *World) describeNode(n ids.Node) string {
	if p := w.leader(); p != nil {
		for _, x := range p.core.View().Plan.Nodes {
			if x.Name == n {
				return fmt.Sprintf("%s %s", x.State, x.Reason)
			}
		}
	}
	return "no leader"
}

// healPowerFaults repairs the machine's NICs and fence devices, and resumes its daemon. It does not power the
// machine on, and a stale BMC stays stale.
func (m *machine) healPowerFaults() {
	for i := range m.nics {
		m.setNIC(i, nic{})
	}
	for _, b := range m.fenceDevices() {
		stale := b.stale
		m.clearDeviceFaults(b)
		b.stale = stale
	}
	if m.proc != nil {
		m.proc.resume()
	}
}

// injectOutage unplugs, isolates, pauses or resets a machine, usually an owner, and may make one of its fence
// devices misbehave as well.
func (w *World) injectOutage() {
	m := w.randomMachine()
	if g := w.ledger.head.Groups; len(g) > 0 && w.chance(80) {
		if o := w.machine(g[w.rng.IntN(len(g))].Owner.Node); o != nil {
			m = o
		}
	}
	b := m.fenceDevices()[w.rng.IntN(len(m.fenceDevices()))]
	switch d := w.randomDuration(0, 40*time.Second); w.rng.IntN(5) {
	case 0:
		w.tracef("fault: a fence device of %s is slow for %v", m.name, d)
		b.latency, b.effectDelay = w.randomDuration(0, 3*time.Second), w.randomDuration(0, 50*time.Second)
	case 1:
		w.tracef("fault: a fence device of %s is dead for %v", m.name, d)
		b.dead = true
		w.after(d, func() { b.dead = false })
	case 2:
		if b.stale {
			break // A device that lies about both its status and the command cannot be detected (see fencing/DESIGN.md).
		}
		w.tracef("fault: a fence device of %s says OK and does nothing for %v", m.name, d)
		b.lieMode = "ok"
		w.after(d, func() { b.lieMode = "" })
	}
	d := w.randomDuration(time.Second, 40*time.Second)
	// A virtual machine that is migrated or suspended during a power-off is mistaken for dead (see
	// docs/safety.md), so avoid that case.
	if w.opt.Virtual && w.chance(60) && w.ledger.head.DescribePowerConflict(m.name, fencing.OpOn) == "" {
		if w.chance(40) {
			w.suspendVM(m, d)
			return
		}
		w.migrateVM(m, 5*time.Minute) // The fault below hits the machine while it runs on the other host.
	}
	switch w.rng.IntN(4) {
	case 0:
		w.tracef("fault: the power of %s is cut for %v", m.name, d)
		m.pluggedIn = false
		m.powerOff("cord pulled")
		w.after(d, func() {
			w.tracef("heal: the power of %s is restored", m.name)
			m.pluggedIn = true
			m.powerOn(time.Second)
			if m.secondOutlet.outlet == 0 && w.chance(50) {
				w.makeBMCStale(m)
			}
		})
	case 1:
		w.tracef("fault: %s is cut off for %v", m.name, d)
		m.setNIC(0, nic{outCut: true, inCut: true})
		m.setNIC(1, nic{outCut: true, inCut: true})
		w.after(d, func() { w.tracef("heal: network of %s", m.name); m.setNIC(0, nic{}); m.setNIC(1, nic{}) })
	case 2:
		w.pauseDaemon(m, d)
	case 3:
		m.reset("it panics")
	}
	if w.chance(30) {
		w.submitOperatorCommand(state.Move{Group: groupName(0), To: w.randomMachine().name, Operator: "root"})
	}
}

// raceOutletPowerOn makes the power-on of one fence race with the power-off of the next. A machine with two
// power supplies is fenced, and returns through its second outlet because the first is temporarily unreachable.
// It is then granted a group, and fails again at about the time at which the first outlet recovers.
func (w *World) raceOutletPowerOn() {
	m := w.machines[0]
	cut := func(is bool) {
		for i := range m.nics {
			m.setNIC(i, nic{outCut: is, inCut: is})
		}
	}
	w.traps["state.FenceConfirm"] = func() { m.bmc.dead = true; cut(false) }
	w.submitOperatorCommand(state.Move{Group: "db", To: m.name, Operator: "root"})
	w.run(3 * time.Second)
	w.tracef("fault: %s is cut off", m.name)
	cut(true)
	for end := w.now + 40*time.Second; w.now < end && (m.boots < 2 || !w.areAllNodesUp()); {
		w.run(100 * time.Millisecond)
	}
	w.submitOperatorCommand(state.Move{Group: "db", To: m.name, Operator: "root"})
	w.run(w.randomDuration(2*time.Second, 5*time.Second))
	w.after(w.randomDuration(0, 4*time.Second), func() {
		w.tracef("heal: the first outlet of %s can be switched again", m.name)
		m.bmc.dead = false
	})
	// Many PDUs are configured with a power-off delay.
	m.secondOutlet.effectDelay = w.randomDuration(5*time.Second, 14*time.Second)
	w.pauseDaemon(m, w.randomDuration(20*time.Second, 60*time.Second))
	w.run(20 * time.Second)
}
