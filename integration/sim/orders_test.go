package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestWorkingOwnerKeepsItsGroup checks that the deadline of an order (rule 35) spares an owner that is within its own timeouts.
func TestWorkingOwnerKeepsItsGroup(t *testing.T) {
	const first, second = "systemd:first.service", "systemd:second.service"
	unit := func(id ids.Resource) state.ResourceConfig {
		return state.ResourceConfig{ID: id, Monitor: time.Second, Systemd: &state.SystemdResource{Unit: string(id[len("systemd:"):])}}
	}
	for name, c := range map[string]struct {
		onFail string // of the first unit
		order  func(*World, *machine)
	}{
		"restart beside an ignored failure": {state.OnFailIgnore, func(w *World, m *machine) {
			delete(m.running, first)
			w.run(3 * time.Second)
			delete(m.running, second)
		}},
		"restart behind a slow stop": {"", func(w *World, m *machine) {
			m.opFaults["stop "+second] = "slow"
			delete(m.running, first)
		}},
		"removal with a slow stop": {"", func(w *World, m *machine) {
			m.opFaults["stop "+second] = "slow"
			w.changeConfig(func(g *state.GroupConfig) { g.Resources = g.Resources[:len(g.Resources)-1] })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1, Options{Groups: 1, Sound: true, Stop: time.Minute, Adjust: func(conf *state.Config) {
				g := &conf.Groups[0]
				g.Resources = append(slices.Clone(g.Resources[:1]), unit(first), unit(second))
				g.Resources[1].OnFail = c.onFail
			}})
			w.start()
			w.run(10 * time.Second)
			before := *w.ledger.head.Group("db")
			c.order(w, w.machine(before.Owner.Node))
			w.run(2 * time.Minute)
			if g := w.ledger.head.Group("db"); g.Epoch != before.Epoch || g.RestartAt != 0 || len(g.Dropped) > 0 {
				w.violationf("the order was not carried out in place: %+v", g)
			}
			w.reportViolations(t, 1)
		})
	}
}

// TestLaggingOwnerLosesOnlyBalancedGroups checks that the health endpoint's refusals count as an outage only if someone asks it.
func TestLaggingOwnerLosesOnlyBalancedGroups(t *testing.T) {
	for _, isBalanced := range []bool{false, true} {
		w := newWorld(1, Options{Groups: 2, Sound: true, Balancers: isBalanced})
		w.start()
		w.run(10 * time.Second)
		lagging, other := *w.ledger.head.Group("db"), *w.ledger.head.Group("web")
		if w.leader().m.name == lagging.Owner.Node {
			lagging, other = other, lagging
		}
		w.machine(lagging.Owner.Node).blockWrites(time.Minute)
		w.submitOperatorCommand(state.GroupRestart{Group: other.Name, Operator: "root"})
		if w.run(40 * time.Second); (w.ledger.head.Group(lagging.Name).Epoch != lagging.Epoch) != isBalanced {
			w.violationf("with balancers %t, the group is %+v", isBalanced, w.ledger.head.Group(lagging.Name))
		}
		w.reportViolations(t, 1)
	}
}

// TestUnattendedFailureMovesTheGroup checks that a service fails over from an owner that cannot store the order to restart it.
func TestUnattendedFailureMovesTheGroup(t *testing.T) {
	const unit = "systemd:only.service"
	w := newWorld(1, Options{Groups: 1, Sound: true, Adjust: func(conf *state.Config) {
		conf.Groups[0].Resources = []state.ResourceConfig{{ID: unit, Monitor: time.Second, Systemd: &state.SystemdResource{Unit: "only.service"}}}
	}})
	w.start()
	w.run(10 * time.Second)
	owner := w.machine("node1")
	owner.setDiskFaults(diskFaults{writeTime: hungWriteTime})
	w.run(5 * time.Second)
	delete(owner.running, unit)
	w.expectRunningElsewhere(availabilityBound)
	w.reportViolations(t, 1)
}
