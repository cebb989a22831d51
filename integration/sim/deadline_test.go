package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
)

// newDeadlineWorld returns a settled world without fence devices, and the owner of db, which leads only if asked to.
func newDeadlineWorld(t *testing.T, seed uint64, o Options, ownerLeads bool) (*World, *machine) {
	t.Helper()
	o.Expiry, o.NoFence, o.Deadline, o.Groups = true, true, true, 1
	w := newWorld(seed, o)
	w.hideLinkEvents = true
	w.start()
	owner := w.machines[0]
	w.runUntil("the owner arms its deadline", func() bool { return w.isHealthy() && w.ledger.head.Node(owner.name).AddressDeadline.After > 0 })
	w.submitOperatorCommand(state.Move{Group: "db", To: owner.name, Operator: "root"})
	w.run(time.Second)
	leader := w.machines[len(w.machines)-1]
	if ownerLeads {
		leader = owner
	}
	if w.leader().m != leader {
		w.leader().raft.transferLeadership(leader.name)
	}
	w.run(w.randomDuration(6*time.Second, 7*time.Second))
	if w.leader().m != leader || !owner.answersForAddress() || w.ledger.head.Node(owner.name).AddressDeadline.After == 0 {
		t.Fatalf("the cluster is not ready:\n%s", strings.Join(w.trace, "\n"))
	}
	return w, owner
}

// answersForAddress reports whether the machine answers for the first address of db.
func (m *machine) answersForAddress() bool {
	r := m.w.ledger.head.Config.Group("db").Resources[0].ID
	return m.isOn() && m.running[r] != nil && !m.isBlocked(r)
}

// forEachDeadlineCluster runs f for every timing profile, with three nodes and with two.
func forEachDeadlineCluster(t *testing.T, f func(t *testing.T, seed uint64, o Options)) {
	for _, profile := range state.Profiles {
		for nodes, pair := range map[int]string{3: "", 2: defaultStore} {
			t.Run(fmt.Sprintf("%s/%d-nodes", profile, nodes), func(t *testing.T) {
				for seed := range uint64(byTier(1, 10)) {
					f(t, seed+1, Options{Profile: profile, Pair: pair})
				}
			})
		}
	}
}

// TestDeadlineShortensFailover checks that the ownership of a frozen daemon ends one deadline wait after the fault, and that an
// election does not add to that.
func TestDeadlineShortensFailover(t *testing.T) {
	forEachDeadlineCluster(t, func(t *testing.T, seed uint64, o Options) {
		for _, leads := range []bool{false, true} {
			w, m := newDeadlineWorld(t, seed, o, leads)
			m.proc.pause()
			took := w.runUntil("db lapses", func() bool { return w.ledger.head.Group("db").Owner.Node != m.name })
			if limit := lease.DeadlineWait(w.timing().EffectiveAddressDeadline()) * 9 / 8; took > limit {
				w.violationf("the ownership ended after %v, want at most %v (the owner was the leader: %t)", took, limit, leads)
			}
			w.run(5 * time.Second)
			w.reportViolations(t, seed)
		}
	})
}

// TestDeadlineSparesAHealthyOwner checks that events elsewhere in the cluster, and a reload, never silence the owner.
func TestDeadlineSparesAHealthyOwner(t *testing.T) {
	events := map[string]func(w *World, owner *machine){
		"the leader freezes":            func(w *World, _ *machine) { w.leader().pause() },
		"the leader is killed":          func(w *World, _ *machine) { w.leader().m.killDaemon() },
		"the leadership is handed over": func(w *World, m *machine) { w.leader().raft.transferLeadership(m.name) },
		"the leader loses only TCP":     func(w *World, _ *machine) { w.leader().m.tcpBlocked = true },
		"the owner reloads for a second": func(w *World, m *machine) {
			m.proc.step(core.SuspendAddressDeadline{For: time.Minute})
			w.runUntil("the deadline is disarmed", func() bool { return m.proc.core.View().AddressDeadline == 0 })
			m.killDaemon()
			w.after(time.Second, m.startDaemon)
		},
	}
	forEachDeadlineCluster(t, func(t *testing.T, seed uint64, o Options) {
		o.Adjust = withCoveredServices
		for name, event := range events {
			w, m := newDeadlineWorld(t, seed, o, false)
			w.firstElectionWins = o.Profile == "fastest" // A repeated election can outlast its deadline (docs/concepts/address-deadline.md).
			event(w, m)
			for end := w.now + 8*time.Second; w.now < end && len(w.violations) == 0; w.run(2 * time.Millisecond) {
				if !m.answersForAddress() || slices.ContainsFunc(m.runningResources(), m.isSilenced) {
					w.violationf("%s: the owner's address or service is interrupted", name)
				}
			}
			if len(w.violations) == 0 && w.ledger.head.Node(m.name).AddressDeadline.After == 0 {
				w.violationf("%s: the deadline is not armed afterward", name)
			}
			w.reportViolations(t, seed)
		}
	})
}

// TestDeadlineOfManyGroups checks that the waits of many groups run side by side, and that a stop lifts the deadline.
func TestDeadlineOfManyGroups(t *testing.T) {
	w, m := newDeadlineWorld(t, 1, Options{Many: 70}, false)
	m.proc.pause()
	took := w.runUntil("all groups lapse", func() bool { return len(w.ledger.head.OwnedGroups(m.name, m.boot)) == 0 })
	if limit := lease.DeadlineWait(w.timing().EffectiveAddressDeadline()) * 3 / 2; took > limit {
		w.violationf("the last ownership ended after %v, want at most %v", took, limit)
	}
	m.proc.resume()
	w.runUntil("the former owner lifts its deadlines", func() bool { return len(m.addrs.blocks) == 0 })
	w.reportViolations(t, 1)
}

// TestDeadlineIsLiftedWithoutQuorum checks that starting the daemon is enough to make an address usable by hand again.
func TestDeadlineIsLiftedWithoutQuorum(t *testing.T) {
	w, m := newDeadlineWorld(t, 1, Options{}, false)
	for _, x := range w.machines {
		x.killDaemon()
	}
	m.startDaemon()
	w.runUntil("the deadlines are lifted", func() bool { return len(m.addrs.blocks) == 0 })
	if m.boots != 1 || !m.isOn() || len(m.running) > 0 {
		w.violationf("the machine was reset, or still runs %v", m.runningResources())
	}
	w.reportViolations(t, 1)
}

// TestDeadlineWithALaggingVoter elects a node that has missed the former leader's last rounds.
func TestDeadlineWithALaggingVoter(t *testing.T) {
	for seed := range uint64(6) {
		w, m := newDeadlineWorld(t, seed+1, Options{}, true)
		w.setBlocked(m.name, w.machines[1+seed%2].name, true)
		w.run(3 * time.Second)
		m.proc.pause()
		w.runUntil("another node answers", func() bool { return slices.ContainsFunc(w.machines[1:], (*machine).answersForAddress) })
		w.reportViolations(t, seed+1)
	}
}

// TestDeadlineSeeds checks rules 29, 30 and 33 with random faults, and with clocks that are being slewed.
func TestDeadlineSeeds(t *testing.T) {
	var sum totals
	const cancelsWaitingStart = 123456864 // The start of an address is canceled while it waits for a lease.
	window{normal: 4, slow: 120, recorded: []uint64{cancelsWaitingStart}, required: func() map[string]int {
		return map[string]int{"failover that relied on a deadline": sum.ByDeadline}
	}}.run(t, func(seed uint64) bool {
		o := Options{Expiry: true, Deadline: true, NoFence: seed%5 != 0, Relay: seed%2 == 0, Reconfigure: seed%3 == 0, Disk: seed%7 == 0,
			Hangs: seed%7 == 1, Log: seed%7 == 2, Profile: state.Profiles[seed/4%3]}
		if seed%4 == 3 {
			o.Pair, o.Changes, o.Reconfigure = defaultStore, seed%8 == 3, false
		}
		if seed%11 < 6 && !o.Log {
			o.Adjust = withCoveredServices
		}
		w := newWorld(seed, o)
		if seed%2 == 0 {
			w.randomMachine().ppm = []int64{-95_000, 95_000}[seed/2%2]
		}
		sum.add(w.runSeed(seed).Stats)
		return w.reportViolations(t, seed)
	})
}

// TestAddressOutlastsASlowAdoption checks that a restarted daemon keeps an address whose start takes longer than its lifetime.
func TestAddressOutlastsASlowAdoption(t *testing.T) {
	const seed = 1
	w, m := newDeadlineWorld(t, seed, Options{}, false)
	r := w.ledger.head.Config.Group("db").Resources[0]
	m.opFaults["start "+string(r.ID)] = "slow"
	m.runRecord[0].Start = 4 * r.IP.Lifetime
	m.killDaemon()
	m.startDaemon()
	took := w.runUntil("the address is adopted or gone", func() bool { return m.running[r.ID] == nil || m.running[r.ID].startedBy == m.proc })
	if m.running[r.ID] == nil {
		w.violationf("the address was gone after %v", took)
	} else if took < r.IP.Lifetime+maxKernelDelay {
		w.violationf("the adoption took only %v, which proves nothing", took)
	}
	w.reportViolations(t, seed)
}
