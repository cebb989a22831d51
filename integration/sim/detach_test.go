package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// detachWorldOptions returns the options of a world with 'proof: replication'. One in four has two nodes, and about one
// in three also has fence devices.
func detachWorldOptions(seed uint64) Options {
	o := ReplicaOptions(seed, "")
	if seed%4 == 3 {
		o = ReplicaOptions(seed, defaultStore)
	}
	o.Detach, o.Expiry, o.Async, o.Unfinalized = true, true, false, false
	o.NoFence = seed/4%3 != 2
	o.Watchdog = o.Watchdog && !o.NoFence
	return o
}

// TestFencingByReplication checks rule 28 with random faults and operator commands: a primary that outlives its
// ownership acknowledges no new write, nothing is lost, and the cluster survives the loss of a machine without a device.
func TestFencingByReplication(t *testing.T) {
	var sum totals
	window{normal: 8, slow: 100}.run(t, func(seed uint64) bool {
		r := Run(seed, detachWorldOptions(seed))
		sum.add(r.Stats)
		return checkResult(t, seed, r)
	})
	if sum.FormerPrimaries == 0 && *seedCount == 0 && !t.Failed() {
		t.Error("no primary outlived its ownership")
	}
}

// TestFencingByReplicationAfterMaintenance isolates a primary in maintenance mode until it has stopped for lack of a lease. Its standbys
// have every acknowledged write, so one of them must take over when it returns. TestAvailability would excuse their removal from the
// in-sync set.
func TestFencingByReplicationAfterMaintenance(t *testing.T) {
	for seed := range uint64(byTier(4, 64)) {
		w := newWorld(seed, Options{Groups: 1, Sound: true, Replicas: true, Expiry: true, Detach: true, Durability: true, NoFence: seed&1 == 0})
		w.start()
		w.run(10 * time.Second)
		m := w.machine(w.ledger.head.Group(dataGroup).Owner.Node)
		setNICs := func(n nic) { m.setNIC(0, n); m.setNIC(1, n) }
		banned := w.machines[2].name // The primary begins its removals with the other standby.
		w.submitOperatorCommand(state.GroupBan{Group: dataGroup, Node: banned, Operator: "root"})
		w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
		w.run(time.Second)
		if seed&2 != 0 {
			w.reload(m, nil)
			w.run(3 * time.Second)
		}
		setNICs(nic{outCut: true, inCut: true})
		w.run(3 * w.timing().Lease)
		setNICs(nic{})
		w.run(availabilityBound)
		if r := w.result(); !w.isDatabaseServed() || len(r.Violations) > 0 {
			t.Fatalf("seed %d: VIOLATION %q, or the database is not served (%s)", seed, r.Violations, w.describePlan(dataGroup))
		}
	}
}

// withoutDetachCheck disables the state's own check of rule 28, so that the simulated clients must find the fault.
var withoutDetachCheck = sourceEdit{"state/detach.go", "if r.Copies == Promoted && !(", "if false && !("}

// detachMutants each remove a part of rule 28.
var detachMutants = []mutant{
	{"detach: an isolated primary removes its standbys when it returns", []sourceEdit{
		{"core/core.go", "c.replicas.withdraw(e.Token)", "c.replicas.abandon(e.Token)"}}, caughtByDetach},
	{"detach: DRBD is not told of a former primary", []sourceEdit{
		{"core/replica_view.go", "v.FormerPrimary = f.Owner.Node", `v.FormerPrimary = ""`}}, caughtByDetach},
	{"detach: a former DRBD primary never resets itself", []sourceEdit{
		{"core/lifecycle.go", "if isStuck && n.isResetHarmless(f) {", "if isStuck && false {"}}, caughtByDetach},
	{"detach: a former DRBD primary resets itself at any cost", []sourceEdit{
		{"core/lifecycle.go", "if isStuck && n.isResetHarmless(f) {", "if isStuck {"}}, caughtByDetach},
	{"detach: an ownership lapses before a standby has detached", []sourceEdit{withoutDetachCheck,
		{"state/detach.go", "return c == nil || c.Detached != g.Epoch", "return c == nil"}}, caughtByDetach},
	{"detach: a standby outside the in-sync set counts", []sourceEdit{withoutDetachCheck,
		{"state/detach.go", "return cloneWithout(x.Complete,", "return cloneWithout(s.Config.Group(g.Name).Nodes,"}}, caughtByDetach},
	{"detach: a node reports a standby as detached without asking it", []sourceEdit{
		{"core/replica_plan.go", "if c.Detached && p.View.Deposed {", "if p.View.Deposed {"}}, caughtByDetach},
	{"detach: the standbys are not told to detach", []sourceEdit{
		{"core/replica_view.go", "v.Deposed = h.LapseAt != 0", "v.Deposed = false"}}, caughtByDetach},
}
