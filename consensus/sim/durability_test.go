package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestDurability adds restored snapshots and changes of min_standbys to the worlds of TestAvailability.
func TestDurability(t *testing.T) { checkAvailability(t, durabilityOptions) }

func durabilityOptions(seed uint64) Options {
	o := Options{
		Groups: 1, Expiry: true, Orders: true, Sound: true, Confirm: true, Relay: true, Replicas: true, Durability: true,
		Detach: seed%4 == 1, Async: seed%4 == 2, Witness: seed%5 == 0,
	}
	if !o.Async && seed%3 != 2 {
		o.Adjust = withDatabaseKind("postgresql", 0)
	}
	return o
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
	r := g.Resource(dataResource)
	r.MinStandbys, c.MayCommitAlone = w.rng.IntN(len(g.Nodes)), nil
	if g.DefaultsToStandby(r) && w.chance(50) {
		c.MayCommitAlone = []ids.Resource{dataResource}
	}
	if w.chance(70) {
		w.applyConfig(c)
	} else {
		w.applyUnconfirmed(c, state.MinConfirmWithin)
	}
}

// lacksStandbys reports whether too few nodes could keep a replica in sync for min_standbys.
func (j *availabilityJudge) lacksStandbys(gc *state.GroupConfig) bool {
	st := &j.ledger.head
	required := j.promisedStandbys(st)
	if gc.Resource(dataResource) == nil || required == 0 {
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
	return usable <= required
}

// newPostgreSQLWorld returns a world in which three replicas with default settings are in sync.
func newPostgreSQLWorld(seed uint64, o Options) *World {
	o.Groups, o.Sound, o.Replicas, o.Durability, o.Adjust = 1, true, true, true, withDatabaseKind("postgresql", 0)
	w := newWorld(seed, o)
	w.start()
	w.run(15 * time.Second)
	return w
}

// TestStalledStandbysBlockWrites checks that a primary with default settings acknowledges nothing alone, even after a reload or in
// maintenance mode, and that one standby releases the writes.
func TestStalledStandbysBlockWrites(t *testing.T) {
	for seed := range uint64(byTier(2, 40)) {
		w := newPostgreSQLWorld(seed, Options{})
		owner := w.machine(w.ledger.head.Groups[0].Owner.Node)
		for _, m := range w.machines {
			m.db.stalled = m != owner
		}
		w.run(10 * time.Second)
		if seed%2 == 0 {
			w.restartAllDaemons(200 * time.Millisecond)
		} else {
			w.submitOperatorCommand(state.NodeMaintenance{Node: owner.name, Operator: "root"})
		}
		w.run(20 * time.Second)
		if set := w.ledger.head.Replica(dataResource).Complete; len(set) != 1 || w.isDatabaseServed() {
			w.violationf("the in-sync set is %v, and writes are acknowledged: %t", set, w.isDatabaseServed())
		}
		w.randomOtherMachine(owner).db.stalled = false
		w.runUntil("a write is acknowledged", w.isDatabaseServed)
		w.reportViolations(t, seed)
	}
}

// TestDeafPrimaryKeepsStandbys checks that a database fails over although its primary has received no heartbeats.
func TestDeafPrimaryKeepsStandbys(t *testing.T) {
	w := newPostgreSQLWorld(1, Options{Firewalls: true, Expiry: true, Detach: true, NoFence: true})
	c := w.ledger.head.Config
	c.MayCommitAlone = []ids.Resource{dataResource}
	w.applyConfig(c)
	owner := w.machine(w.ledger.head.Groups[0].Owner.Node)
	owner.udp.in = true
	w.run(20 * time.Second)
	if set := w.ledger.head.Replica(dataResource).Complete; len(set) != 3 {
		w.violationf("the in-sync set is %v", set)
	}
	owner.keptOff = true
	owner.powerOff("power cut")
	w.run(3 * time.Second)
	w.runUntil("a write is acknowledged", w.isDatabaseServed)
	w.reportViolations(t, 1)
}

// TestRestoreAfterCrash cuts the power of every node, and restores a snapshot on some of them. The checker reports the promotion of one.
func TestRestoreAfterCrash(t *testing.T) {
	for seed := range uint64(byTier(3, 60)) {
		w := newPostgreSQLWorld(seed, Options{})
		snapshots := map[*machine]history{}
		for _, m := range w.machines {
			snapshots[m] = m.db.data.upTo(len(m.db.data))
		}
		w.run(2 * confirmInterval)
		intact := 3 - int(seed%4) // The value 3 leaves no node intact.
		for i, m := range w.machines {
			m.powerOff("power cut")
			if i != intact {
				m.db.data = snapshots[m]
			}
			m.powerOn(time.Second)
		}
		w.run(time.Minute)
		if want := intact < len(w.machines); w.isDatabaseServed() != want {
			w.violationf("writes are acknowledged: %t, want %t", !want, want)
		}
		w.reportViolations(t, seed)
	}
}
