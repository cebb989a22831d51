package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestDurability adds restored snapshots and changes of min_standbys to the worlds of TestAvailability.
func TestDurability(t *testing.T) { checkAvailability(t, durabilityOptions) }

func durabilityOptions(seed uint64) Options {
	return Options{
		Groups: 1, Expiry: true, Orders: true, Sound: true, Confirm: true, Relay: true, Replicas: true, Durability: true,
		Detach: seed%4 == 1, Async: seed%4 == 2, Witness: seed%5 == 0,
	}
}

// restoreSnapshots stops the group and, if the primary has stopped gracefully, returns some data disks to an earlier state. Unlike
// with damageData, their nodes are not told.
func (w *lastingWorld) restoreSnapshots(m *machine, gc *state.GroupConfig) {
	w.submitOperatorCommand(state.GroupMode{Group: gc.Name, Stopped: true, Operator: "root"})
	w.run(3 * time.Second)
	if w.beforeRestore == nil {
		w.beforeRestore = map[*machine]history{}
	}
	for _, o := range w.machines {
		if w.clients.drained && !w.clients.wasDeposed && len(o.db.data) > 0 && !w.isStillRestored(o) && (o == m || w.chance(60)) {
			w.tracef("fault: the data disk of %s is restored from a snapshot", o.name)
			o.stopDatabase()
			w.beforeRestore[o], o.db.data = o.db.data, o.db.data.upTo(w.rng.IntN(len(o.db.data)))
			w.until("the newer disk of "+string(o.name)+" is missing", func() {
				if w.isStillRestored(o) && o.db.upstream == nil && o.db.primary == nil {
					o.db.data = w.beforeRestore[o]
				}
			})
		}
	}
	if current := &w.ledger.head.Config.Groups[0]; w.chance(60) {
		[]func(*machine, *state.GroupConfig){w.reconfigure, w.setMode, w.reload}[w.rng.IntN(3)](m, current)
		w.run(time.Second)
	}
	w.submitOperatorCommand(state.GroupMode{Group: w.ledger.head.GroupOf(dataResource), Operator: "root"})
	w.noteDisturbance()
}

func (j *availabilityJudge) isStillRestored(m *machine) bool {
	before := j.beforeRestore[m]
	return len(m.db.data) < len(before) && before.extends(m.db.data)
}

func (w *lastingWorld) changeMinStandbys(_ *machine, gc *state.GroupConfig) {
	if w.opt.Async {
		return
	}
	c := w.ledger.head.Config
	c.Groups = slices.Clone(c.Groups)
	g := c.Group(gc.Name)
	g.Resources = slices.Clone(g.Resources)
	g.Resource(dataResource).MinStandbys = w.rng.IntN(len(g.Nodes))
	w.applyConfig(c)
}

// lacksStandbys reports whether too few nodes could keep a replica in sync for min_standbys.
func (j *availabilityJudge) lacksStandbys(gc *state.GroupConfig) bool {
	st, r := &j.ledger.head, gc.Resource(dataResource)
	if r == nil || r.MinStandbys == 0 {
		return false
	}
	usable := 0
	for _, n := range gc.Nodes {
		m := j.machine(n)
		isManaged := !st.Node(n).Maintenance && !st.Group(gc.Name).Unmanaged && len(m.opFaults) == 0
		if m.takesPart() && (isManaged || m.db.upstream != nil && m.db.upstream.epoch == st.Group(gc.Name).Epoch || st.Group(gc.Name).Owner.Node == n) {
			usable++
		}
	}
	return usable <= r.MinStandbys
}
