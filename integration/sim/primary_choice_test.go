package sim

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// The tests in this file compare the choice of a primary with what is on the simulated disks.

// TestFailoverDuringMove lets a primary fail while it is to move to a standby that lags. The standby with the most data must take over,
// and no second outage may follow.
func TestFailoverDuringMove(t *testing.T) {
	variants := []Options{{Async: true}, {}, {Expiry: true, Detach: true, NoFence: true}}
	forEachInterlude(t, len(variants), func(seed uint64, variant int, interlude func(*World, *machine)) *World {
		o := variants[variant]
		o.Groups, o.Replicas, o.Sound, o.Confirm = 1, true, true, true
		w := newWorld(seed, o)
		w.start()
		w.run(15 * time.Second)
		interlude(w, w.primaryMachine())
		w.runUntil("all replicas are in sync", func() bool { return w.databaseProblem() == "" })
		owner := w.primaryMachine()
		target := w.randomOtherMachine(owner)
		best := w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m != owner && m != target })]
		target.db.stalled = true
		w.runUntil("the target lags", func() bool { return len(best.db.data) > len(target.db.data) })
		owner.opFaults["stop "+string(dataResource)] = "stuck"
		w.submitOperatorCommand(state.Move{Group: dataGroup, To: target.name, Operator: "root"})
		w.runUntil("the move is pending", func() bool { return w.ledger.head.Group(dataGroup).MoveTo == target.name })
		w.run(w.randomDuration(0, 500*time.Millisecond))
		owner.keptOff = true
		owner.powerOff("power cut")
		survived, before := best.db.data, w.stats.Promotions
		target.db.stalled = false
		w.run(30 * time.Second)
		if n := w.stats.Promotions - before; n != 1 || !w.primaryMachine().db.data.extends(survived) {
			w.violationf("%d promotions have followed the failure, or the primary lacks writes that %s had", n, best.name)
		}
		return w
	})
}

// newWorldWithData returns a world in which the database has just been added to a stopped group. The disks already hold the given
// histories, in which each letter is a write.
func newWorldWithData(seed uint64, disks []string) *World {
	var full state.Config
	w := newWorld(seed, Options{Groups: 1, Sound: true, Confirm: true, Replicas: true, Adjust: func(c *state.Config) {
		full = *c
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Resources = c.Groups[0].Resources[1:]
	}})
	for i, m := range w.machines {
		for pos, letter := range disks[i] {
			m.db.data = append(m.db.data, write{id: -int(letter), pos: pos})
		}
		m.db.origin = disks[i]
	}
	w.start()
	w.run(15 * time.Second)
	w.submitOperatorCommand(state.GroupMode{Group: dataGroup, Stopped: true, Operator: "root"})
	w.run(3 * time.Second)
	w.applyConfig(full)
	w.run(3 * time.Second)
	return w
}

// recommendedLoss returns the accept-loss command that the leader's status recommends after every replica has reported, if any.
func (w *World) recommendedLoss() (state.ReplicaAccept, bool) {
	for _, c := range w.leader().statusConditions() {
		if f := acceptLossAdvice.FindStringSubmatch(c.Reason.Advice()); f != nil && c.Reason.Code == reason.DataUnknown && w.machine(ids.Node(f[1])) != nil {
			loss, _ := strconv.ParseUint(f[2], 10, 64)
			return state.ReplicaAccept{Group: dataGroup, Node: ids.Node(f[1]), Loss: loss, Operator: "root"}, true
		}
	}
	return state.ReplicaAccept{}, false
}

// TestFirstStart starts a database whose disks already have data, while the node with the most is slow to report. Neither picket nor its
// advice may lose a write of any disk, so a tie must hold the group. Otherwise it must run.
func TestFirstStart(t *testing.T) {
	delays := []func(*World, *machine){
		func(*World, *machine) {},
		func(_ *World, m *machine) { m.hangDataDisk(20 * time.Second) },
		func(w *World, m *machine) { m.killDaemon(); w.after(20*time.Second, m.startDaemon) },
		func(w *World, m *machine) {
			w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
			w.reload(m, nil)
			w.after(20*time.Second, func() { w.submitOperatorCommand(state.NodeMode{Node: m.name, Operator: "root"}) })
		},
	}
	const tie = "abx"
	for _, disks := range [][]string{{"", "", "abc"}, {"ab", "ab", "abc"}, {"abc", "abc", "abc"}, {"", tie, "abc"}} {
		for seed, delay := range delays {
			t.Run(fmt.Sprint(disks, seed), func(t *testing.T) {
				w, isTie := newWorldWithData(uint64(seed), disks), disks[1] == tie
				for _, m := range w.machines {
					m.db.unlabelled = isTie && m.db.origin != "" // The positions of different histories cannot be compared.
					for _, x := range m.db.data {
						w.clients.mustSurvive = append(w.clients.mustSurvive, acknowledgement{write: x})
					}
				}
				delay(w, w.machines[2])
				w.submitOperatorCommand(state.GroupMode{Group: dataGroup, Operator: "root"})
				for range 6 {
					w.run(5 * time.Second)
					if accept, ok := w.recommendedLoss(); ok && len(w.missingWrites(w.machine(accept.Node))) > 0 {
						w.violationf("BAD ADVICE: status recommends the data of %s", accept.Node)
					} else if ok {
						w.submitOperatorCommand(accept)
					}
				}
				if w.run(5 * time.Second); w.isDatabaseServed() == isTie {
					w.violationf("writes are acknowledged: %t", isTie)
				}
				w.reportViolations(t, uint64(seed))
			})
		}
	}
}

// TestUnreplicatedData gives a primary a slot while a node that the group prefers is away. Nothing but a failure or an operator's move
// may then take the database from that primary, and the group must fail back once the slot is gone.
func TestUnreplicatedData(t *testing.T) {
	const restarts, variants = 1, 2
	forEachInterlude(t, variants, func(seed uint64, variant int, interlude func(*World, *machine)) *World {
		w := newPostgreSQLWorld(seed, Options{Failback: true, Confirm: true})
		preferred := w.machines[0]
		w.submitOperatorCommand(state.NodeMode{Node: preferred.name, Standby: true, Operator: "root"})
		w.runUntil("another node is the primary", func() bool { return w.primaryMachine() != preferred })
		owner := w.primaryMachine()
		owner.db.hasSlot = true
		w.run(3 * time.Second)
		w.submitOperatorCommand(state.NodeMode{Node: preferred.name, Operator: "root"})
		w.run(time.Second)
		interlude(w, owner)
		if variant == restarts {
			w.submitOperatorCommand(state.GroupMode{Group: dataGroup, Stopped: true, Operator: "root"})
			w.run(5 * time.Second)
			owner.hangDataDisk(3 * time.Second) // The other replicas are ready first.
			w.submitOperatorCommand(state.GroupMode{Group: dataGroup, Operator: "root"})
		}
		if w.run(30 * time.Second); !owner.db.hasSlot || !w.isDatabaseServed() {
			w.violationf("the slot of %s is lost, or no write is acknowledged", owner.name)
		}
		owner.db.hasSlot = false
		w.runUntil("the group fails back", func() bool { return preferred.db.primary != nil })
		return w
	})
}

// TestMoveOfUnreplicatedData checks that a move destroys a slot only after an operator has accepted that.
func TestMoveOfUnreplicatedData(t *testing.T) {
	forEachInterlude(t, 1, func(seed uint64, _ int, interlude func(*World, *machine)) *World {
		w := newPostgreSQLWorld(seed, Options{Confirm: true})
		owner := w.primaryMachine()
		target := w.randomOtherMachine(owner)
		owner.db.hasSlot = true
		interlude(w, owner)
		w.run(10 * time.Second)
		move := state.Move{Group: dataGroup, To: target.name, Operator: "root"}
		w.submitOperatorCommand(move)
		w.run(time.Second)
		w.reload(owner, nil)
		if w.run(15 * time.Second); !owner.db.hasSlot || !w.isDatabaseServed() {
			w.violationf("the slot of %s is lost, or no write is acknowledged", owner.name)
		}
		move.AcceptLoss = true
		w.submitOperatorCommand(move)
		w.runUntil("the group moves", func() bool { return target.db.primary != nil })
		return w
	})
}
