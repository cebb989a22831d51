package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// isolationWorld is a world with a running database, whose clients write without waiting for a standby.
type isolationWorld struct {
	*World
	primary *machine
}

func (w isolationWorld) isolate(isolated bool) {
	for i := range w.primary.nics {
		w.primary.setNIC(i, nic{outCut: isolated, inCut: isolated})
	}
}

// silentFor runs the world, and returns for how much of that time the primary was silenced.
func (w isolationWorld) silentFor(span time.Duration) (silent time.Duration) {
	const step = 10 * time.Millisecond
	for range span / step {
		if w.run(step); w.primary.db.primary != nil && w.primary.db.primary.isSilenced() {
			silent += step
		}
	}
	return silent
}

func (w isolationWorld) expectNoSilence(span time.Duration) {
	if silent := w.silentFor(span); silent > 0 {
		w.violationf("the primary was silenced for %v", silent)
	}
}

// expectSilence isolates the primary, whose fence device does not answer. checkIsolation judges how soon the silence begins.
func (w isolationWorld) expectSilence(span time.Duration) {
	w.primary.bmc.dead = true
	w.isolate(true)
	if w.silentFor(span) == 0 {
		w.violationf("the isolated primary was not silenced")
	}
}

func (w isolationWorld) other() *machine {
	if w.machines[0] == w.primary {
		return w.machines[1]
	}
	return w.machines[0]
}

// TestIsolatedPrimary checks that a primary is silenced when its node is cut off and could be replaced, and at no other time.
func TestIsolatedPrimary(t *testing.T) {
	for _, tt := range []struct {
		name string
		opt  Options
		run  func(isolationWorld)
	}{
		{"power fencing", Options{}, func(w isolationWorld) { w.expectSilence(10 * time.Second) }},
		{"proof: replication", Options{Expiry: true, Detach: true, NoFence: true}, func(w isolationWorld) { w.expectSilence(10 * time.Second) }},
		{"two nodes", Options{Pair: defaultStore}, func(w isolationWorld) { w.expectSilence(10 * time.Second) }},
		{"after a reload", Options{}, func(w isolationWorld) {
			w.reload(w.primary, nil)
			w.expectNoSilence(3 * time.Second)
			w.expectSilence(10 * time.Second)
		}},
		{"a hung stop", Options{NoFence: true, Stop: time.Minute}, func(w isolationWorld) {
			w.primary.opFaults["stop "+string(dataResource)] = "hang"
			w.expectSilence(20 * time.Second)
		}},
		{"a hung disk", Options{NoFence: true}, func(w isolationWorld) {
			w.primary.db.hung = true
			w.expectSilence(3 * time.Second)
		}},
		{"contact returns", Options{NoFence: true}, func(w isolationWorld) {
			w.expectSilence(1500 * time.Millisecond)
			w.isolate(false)
			w.run(time.Second)
			w.expectNoSilence(time.Second)
		}},
		{"maintenance mode", Options{}, func(w isolationWorld) {
			w.submitOperatorCommand(state.NodeMaintenance{Node: w.primary.name, Operator: "root"})
			w.run(time.Second)
			w.isolate(true)
			w.expectNoSilence(3 * time.Second)
		}},
		{"no leader", Options{NoFence: true}, func(w isolationWorld) {
			w.primary.tcpBlocked = true
			w.expectNoSilence(2 * time.Second)
		}},
		{"another node fails", Options{}, func(w isolationWorld) {
			w.other().killDaemon()
			w.expectNoSilence(10 * time.Second)
		}},
		{"the partner's daemon restarts", Options{Pair: defaultStore}, func(w isolationWorld) {
			w.other().killDaemon()
			w.expectNoSilence(2 * time.Second)
		}},
		{"the partner fails", Options{Pair: defaultStore}, func(w isolationWorld) {
			for i := range w.other().nics {
				w.other().setNIC(i, nic{outCut: true, inCut: true})
			}
			t.Logf("silent for %v until the node has the witness vote", w.silentFor(3*time.Second))
			w.expectNoSilence(10 * time.Second)
		}},
	} {
		for seed := range uint64(byTier(2, 20)) {
			t.Run(fmt.Sprint(tt.name, "/", seed), func(t *testing.T) {
				o := tt.opt
				o.Groups, o.Profile, o.Sound, o.Replicas, o.Silences, o.Async = 1, "default", true, true, true, !o.Detach
				w := newWorld(seed, o)
				w.start()
				w.run(15 * time.Second)
				w.runUntil("the database is served", w.isDatabaseServed)
				tt.run(isolationWorld{w, w.machine(w.ledger.head.Group(dataGroup).Owner.Node)})
				w.reportViolations(t, seed)
			})
		}
	}
}

// TestIsolatedPrimarySeeds combines rule 34 with random faults and operator commands.
func TestIsolatedPrimarySeeds(t *testing.T) {
	window{normal: 2, slow: 30}.run(t, func(seed uint64) bool {
		o := replicaWorldOptions(seed, 2+int(seed%2))
		o.Silences = true
		return checkResult(t, seed, Run(seed, o))
	})
}

// isolationMutants each remove a part of rule 34.
var isolationMutants = []mutant{
	{"an isolated primary keeps answering", []sourceEdit{{"core/isolation.go", "2*silent >= voters", "2*silent > voters+1"}}, caughtByIsolation},
	{"an election silences a primary", []sourceEdit{{"core/isolation.go", "if i.lacksQuorumOfHeartbeats() {", "if true {"}}, caughtByIsolation},
	{"an unmanaged primary is silenced", []sourceEdit{{"core/isolation.go", " || o.isUnmanaged(l, g)", ""}}, caughtByIsolation},
	{"a primary with the witness vote stays silent", []sourceEdit{{"core/isolation.go", "|| ok && ", "|| false && ok && "}}, caughtByIsolation},
}
