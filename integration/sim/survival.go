package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// ReplicaOptions derives the options for a world with a replicated database and an operator from a seed. pair
// is the address of the witness vote of a two-node cluster, or empty for three nodes.
func ReplicaOptions(seed uint64, pair string) Options {
	o := Options{
		Replicas:    true,
		Operator:    true,
		Orders:      true,
		Pair:        pair,
		Class:       []Class{ClassAll, ClassNetwork, ClassProcess, ClassPower, ClassService}[seed%5],
		Async:       seed/5%3 == 0,
		Witness:     pair == "" && seed/15%3 == 0,
		Groups:      1 + int(seed/45%2),
		Failback:    seed%7 == 0,
		Watchdog:    seed%4 == 0,
		Relay:       pair == "" && seed%2 == 0,
		Disk:        seed%11 == 0,
		Unfinalized: seed%13 == 0,
		Duration:    time.Minute,
		Settle:      5 * time.Minute,
	}
	if seed%3 == 0 {
		o.Profile = "default"
	}
	return o
}

const (
	// survivalTimeout is how long a cluster may take to serve again after a machine has died.
	survivalTimeout = 150 * time.Second
	// voteWindow is the time around the replacement of the witness vote during which, as the manual says, a
	// two-node cluster does not tolerate a node failure. It covers two round trips and a write.
	voteWindow = 20 * time.Millisecond
)

// runMachineLossScenario takes a healthy cluster through a few routine events, and then destroys one machine. If a
// quorum and a complete replica are left, the database must be served again without an operator's help.
func (w *World) runMachineLossScenario() {
	w.tracef("---- no operator from here on ----")
	w.unattended = true
	for range 1 + w.rng.IntN(4) {
		w.injectRoutineEvent()
		w.run(w.randomDuration(0, 6*time.Second))
	}
	dead := w.randomMachine()
	quorum := w.hasQuorumWithout(dead)
	died := w.now
	dead.keptOff = true
	dead.recordCrash()
	dead.powerOff("it is destroyed")
	w.run(10 * time.Second)
	for w.now < died+survivalTimeout && !w.isDatabaseServed() && !w.shouldStop() && quorum && slices.ContainsFunc(w.machines, w.hasUsableData) {
		w.run(time.Second)
	}
	if w.isDatabaseServed() {
		w.stats.Survived++
		return
	}
	if w.voteVoidedAt > died-voteWindow && w.voteVoidedAt < died+voteWindow || !quorum {
		return
	}
	for _, m := range w.machines {
		if w.couldServeDatabase(m) {
			w.violationf("NOT SERVED: %s has a quorum and every write, and nothing is acknowledged (%s)", m.name, w.describePlan(dataGroup))
		}
	}
}

// injectRoutineEvent causes a random event that a cluster should handle without an operator.
func (w *World) injectRoutineEvent() {
	m := w.randomMember()
	switch w.rng.IntN(7) {
	case 0:
		w.submitOperatorCommand(state.Move{Group: dataGroup, To: m.name, Operator: "root"})
	case 1, 2:
		for _, o := range w.machines {
			if o.role == state.Member && o.db.primary == nil && (o == m || w.chance(70)) {
				w.submitOperatorCommand(state.NodeMode{Node: o.name, Standby: true, Operator: "root"})
			}
		}
	case 3:
		m.loseDataDisk(w.randomDuration(0, 3*time.Second))
	case 4:
		if m.db.primary == nil {
			m.hangDataDisk(time.Hour)
		}
	case 5:
		m.stallReplication(w.randomDuration(0, 5*time.Second))
	case 6:
		w.changeWitness()
	}
}

// hasQuorumWithout reports whether the other machines are a quorum.
func (w *World) hasQuorumWithout(dead *machine) bool {
	if slices.ContainsFunc(w.machines, func(m *machine) bool { return m != dead && m.proc == nil }) {
		return false
	}
	if len(w.machines) == 3 {
		return true
	}
	v := w.randomOtherMachine(dead).proc.raft.vote
	s := w.witnessStoreAt(v.Place)
	return v.Place != vote.Nowhere && s.offers[v.Epoch] && s.claims[v.Epoch].By == ""
}

// hasUsableData reports whether a machine runs, and has a primary or a working replica of the in-sync set.
func (w *World) hasUsableData(m *machine) bool {
	return m.proc != nil && m.db.damage == "" && !m.db.hung &&
		(m.db.primary != nil || slices.Contains(w.ledger.head.Replica(dataResource).Complete, m.name))
}

// couldServeDatabase reports whether a machine has every acknowledged write, and the cluster can know that and may use it.
// That takes as many working standbys as the configuration promises.
func (w *World) couldServeDatabase(m *machine) bool {
	st := &w.ledger.head
	if !w.hasUsableData(m) {
		return false
	}
	standbys := 0
	for _, o := range w.machines {
		if o != m && o.role == state.Member && o.proc != nil && !o.db.hung {
			standbys++
		}
	}
	if state.BlocksWrites(standbys, w.promisedStandbys(st)) {
		return false
	}
	if m.db.primary != nil {
		return true
	}
	alive := slices.ContainsFunc(w.machines, func(o *machine) bool { return o.db.primary != nil })
	failed := slices.ContainsFunc(st.Group(dataGroup).Failures, func(f state.Failure) bool { return f.Node == m.name && f.ExcludesNode() })
	return !alive && !failed && !st.Node(m.name).Standby
}
