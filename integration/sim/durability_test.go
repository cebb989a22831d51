package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestDurability adds restored snapshots and changes of min_standbys to the worlds of TestAvailability.
func TestDurability(t *testing.T) { checkAvailability(t, durabilityOptions) }

// TestNewLeaderLetsAnOlderNodeFence replays a power cut that is followed by the reboot of the next leader. Only the third node has seen
// the BMC report "on".
func TestNewLeaderLetsAnOlderNodeFence(t *testing.T) {
	runLastingWorld(t, 928, durabilityOptions(928)).reportViolations(t, 928)
}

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
			w.forgetStandby(o)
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
	w.applyOrTry(c)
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
		owner := j.machine(st.Group(gc.Name).Owner.Node)
		if m.takesPart() && (owner == nil || owner == m || !owner.takesPart() || j.canConnect(m, owner)) && (isManaged || m.db.upstream != nil && m.db.upstream.epoch == st.Group(gc.Name).Epoch || st.Group(gc.Name).Owner.Node == n) {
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

// interludes are the events that a scripted scenario must withstand at its critical moment. Each concerns machine m, and is over when
// it returns.
var interludes = []func(w *World, m *machine){
	func(*World, *machine) {},
	func(w *World, _ *machine) {
		w.restartAllDaemons(200 * time.Millisecond)
		w.run(10 * time.Second)
	},
	func(w *World, m *machine) {
		w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
		w.run(time.Second)
		w.reload(m, nil)
		w.run(10 * time.Second)
		w.submitOperatorCommand(state.NodeMode{Node: m.name, Operator: "root"})
		w.run(time.Second)
	},
	func(w *World, _ *machine) {
		c := w.ledger.head.Config
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Name += "-new"
		w.applyUnconfirmed(c, state.MinConfirmWithin)
		w.runUntil("the renaming is rolled back", func() bool { return w.stats.RolledBack > 0 })
		w.run(20 * time.Second)
	},
	func(w *World, m *machine) {
		m.hangDataDisk(5 * time.Second)
		w.run(10 * time.Second)
	},
}

// forEachInterlude runs play with each interlude and each of the given number of variants, and with more seeds in the slow tier.
func forEachInterlude(t *testing.T, variants int, play func(seed uint64, variant int, interlude func(*World, *machine)) *World) {
	t.Helper()
	for i := range byTier(1, 8) * variants * len(interludes) {
		play(uint64(i), i/len(interludes)%variants, interludes[i%len(interludes)]).reportViolations(t, uint64(i))
	}
}

// primaryMachine waits for a primary, and returns its machine.
func (w *World) primaryMachine() *machine {
	isPrimary := func(m *machine) bool { return m.db.primary != nil }
	w.runUntil("there is a primary", func() bool { return slices.ContainsFunc(w.machines, isPrimary) })
	return w.machines[max(0, slices.IndexFunc(w.machines, isPrimary))]
}

// hasCondition reports whether the leader shows a condition with the given code.
func (w *World) hasCondition(code reason.Code) bool {
	return slices.ContainsFunc(w.leader().statusConditions(), func(c plan.Condition) bool { return c.Reason.Code == code })
}

// TestStalledStandbysBlockWrites checks that a primary with default settings acknowledges nothing alone, and that the status says so. One
// standby must release the writes. If the primary is lost instead, a standby that has every acknowledged write must take over.
func TestStalledStandbysBlockWrites(t *testing.T) {
	const oneRecovers, primaryFenced, primaryDetached, variants = 0, 1, 2, 3
	forEachInterlude(t, variants, func(seed uint64, variant int, interlude func(*World, *machine)) *World {
		detach := variant == primaryDetached
		w := newPostgreSQLWorld(seed, Options{Confirm: true, Expiry: detach, Detach: detach, NoFence: detach})
		owner := w.primaryMachine()
		for _, m := range w.machines {
			m.db.stalled = m != owner
			w.run(time.Duration(seed%2) * 5 * time.Second) // The first standby then lacks acknowledged writes.
		}
		w.run(10 * time.Second)
		interlude(w, owner)
		owner = w.primaryMachine()
		for _, m := range w.machines {
			m.db.stalled = m != owner
		}
		if w.run(10 * time.Second); w.isDatabaseServed() || !w.hasCondition(reason.TooFewStandbys) {
			w.violationf("writes are acknowledged (%t), or the status does not say that they wait", w.isDatabaseServed())
		}
		if variant == oneRecovers {
			w.randomOtherMachine(owner).db.stalled = false
		} else {
			owner.keptOff = true
			owner.powerOff("power cut")
			for _, m := range w.machines {
				m.db.stalled = false
			}
		}
		w.runUntil("a write is acknowledged", w.isDatabaseServed)
		if w.run(5 * time.Second); w.hasCondition(reason.TooFewStandbys) {
			w.violationf("the status still says that writes wait")
		}
		return w
	})
}

// TestWaivedStandbyBlocksNoWrites checks that a primary with 'min_standbys: 0' continues without its standbys.
func TestWaivedStandbyBlocksNoWrites(t *testing.T) {
	w := newPostgreSQLWorld(1, Options{})
	c := w.ledger.head.Config
	c.MayCommitAlone = []ids.Resource{dataResource}
	w.applyConfig(c)
	owner := w.primaryMachine()
	for _, m := range w.machines {
		m.db.stalled = m != owner
	}
	w.run(10 * time.Second)
	w.runUntil("a write is acknowledged", w.isDatabaseServed)
	w.reportViolations(t, 1)
}

// TestDeafPrimaryKeepsStandbys checks that a database fails over although its primary has received no heartbeats.
func TestDeafPrimaryKeepsStandbys(t *testing.T) {
	w := newPostgreSQLWorld(1, Options{Expiry: true, Detach: true, NoFence: true})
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
