package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// TestPairs is like TestSeeds for two-node clusters with a witness vote. It also checks that either node could
// claim the vote at the end.
func TestPairs(t *testing.T) {
	for _, witness := range [][2]string{{"store", defaultStore}, {"bmc", vote.BMC}} {
		t.Run(witness[0], func(t *testing.T) {
			var sum totals
			window{normal: 10, slow: 50, required: func() map[string]int {
				return map[string]int{"node that continued alone": sum.Alone, "renewal": sum.Renewed, "race": sum.Raced, "store fault": sum.StoreFaults, "fence": sum.Fences}
			}}.run(t, func(seed uint64) bool {
				r := Run(seed, PairOptions(seed, witness[1]))
				sum.add(r.Stats)
				return checkResult(t, seed, r)
			})
		})
	}
}

// TestRegressionPairs checks the two-node worlds that have revealed bugs in the past.
func TestRegressionPairs(t *testing.T) {
	for seed, address := range map[uint64]string{
		2260: defaultStore, // A node that continued alone with a stalled disk requested its next vote in a busy loop.
		929:  vote.BMC,     // The leader's core stalled, and the owner took the vote too late to keep its lease.
		281:  vote.BMC,     // The daemon of a lone node restarted, and became leader too late to feed its watchdog.
		1341: defaultStore, // An overruled node used its own claim before it had listened for its peer.
		641:  vote.BMC,     // The leader's core stalled after an earlier stall had raised its stall limit.
		1193: vote.BMC,     // The leader's core stalled, and its daemon was restarted.
	} {
		if r := Run(seed, PairOptions(seed, address)); len(r.Violations) > 0 {
			t.Errorf("world %d:\n%s", seed, strings.Join(r.Trace, "\n"))
		}
	}
}

// newSettledWorld returns a healthy, stable world whose only group runs on node1.
func newSettledWorld(t *testing.T, seed uint64, o Options) *World {
	t.Helper()
	o.Groups, o.Sound = 1, true
	w := newWorld(seed, o)
	w.hideLinkEvents = true
	w.start()
	w.run(w.randomDuration(10*time.Second, 20*time.Second))
	if seed%2 == 0 {
		w.run(70 * time.Second) // the leadership has gone to who owns nothing
	}
	if !w.isHealthy() || !w.isWitnessVoteReady() || w.ledger.head.Groups[0].Owner.Node != "node1" {
		t.Errorf("world %d (%+v) does not come to rest:\n%s", seed, o, strings.Join(w.trace, "\n"))
	}
	return w
}

// TestPairsDoNotNeedTheirStore checks that faults of the witness store cause no restart and no election while
// both nodes are healthy.
func TestPairsDoNotNeedTheirStore(t *testing.T) {
	window{normal: 1, slow: 10}.run(t, func(seed uint64) bool {
		w := newSettledWorld(t, seed*2, Options{Pair: []string{defaultStore, vote.BMC}[seed%2]})
		was := w.stats
		for range 20 {
			w.injectWitnessStoreFault()
			w.run(w.randomDuration(0, 8*time.Second))
		}
		w.healWitnessStores()
		w.run(time.Minute)
		if is := w.stats; is.Starts != was.Starts || is.Elections != was.Elections || is.Alone != 0 || !w.isHealthy() || !w.isWitnessVoteReady() {
			w.violationf("faults of the store alone have cost something: %+v, then %+v", was, is)
		}
		return w.reportViolations(t, seed)
	})
}

// TestPairsRollback checks that a node whose disk was rolled back while it was off does not become leader when
// it boots without contact with its peer.
func TestPairsRollback(t *testing.T) {
	for _, before := range []string{"an earlier vote", "its own claim", "the end of a gift"} {
		for seed, address := range []string{defaultStore, vote.BMC} {
			w := newSettledWorld(t, uint64(seed), Options{Pair: address})
			a, b := w.machines[0], w.machines[1]
			old := a.disk
			old.log = slices.Clone(old.log)
			switch before {
			case "an earlier vote":
				w.opt.Pair = alternateStore
				w.undoOperatorChanges()
			case "the end of a gift":
				w.shutDownWhileStoresHang(b)
				old = a.disk
				old.log = slices.Clone(old.log)
				w.heal()
			default:
				w.submitOperatorCommand(state.Cleanup{Group: "db", Operator: "root"})
				w.run(time.Second)
				b.powerOff("power cut")
			}
			w.run(20 * time.Second)
			a.powerOff("power cut")
			b.powerOff("power cut")
			a.disk = old
			w.partitionPair(time.Hour)
			a.powerOn(time.Second)
			w.run(2 * time.Minute)
			if w.leader() != nil {
				w.violationf("a log from before %s leads", before)
			}
			w.reportViolations(t, uint64(seed))
		}
	}
}

// shutDownWhileStoresHang gracefully stops a node's daemon while no witness store answers, so that the log has
// to assign the vote to the remaining node.
func (w *World) shutDownWhileStoresHang(leaves *machine) {
	for _, p := range vote.Places(w.opt.Pair, []ids.Node{"node1", "node2"}) {
		w.witnessStoreAt(p).extraDelay = time.Hour
	}
	leaves.proc.stopViaServiceManager()
	w.run(30 * time.Second)
}

// TestPairsKeepServing checks situations in which a two-node cluster must keep its service. Each scenario
// returns the longest outage that is allowed after it.
func TestPairsKeepServing(t *testing.T) {
	for name, scenario := range map[string]func(w *World, owner, standby *machine) (pause time.Duration){
		"the standby leaves while the witness hangs": func(w *World, _, standby *machine) time.Duration {
			w.forbidLeaseLoss = true
			w.shutDownWhileStoresHang(standby)
			return 0
		},
		"the owner leaves while the witness hangs": func(w *World, owner, _ *machine) time.Duration {
			w.forbidLeaseLoss = true
			w.shutDownWhileStoresHang(owner)
			return 0
		},
		"the standby does not hear the owner": func(w *World, owner, standby *machine) time.Duration {
			w.setBlocked(owner.name, standby.name, true)
			return 0
		},
		"the owner does not hear the standby": func(w *World, owner, standby *machine) time.Duration {
			w.setBlocked(standby.name, owner.name, true)
			return 0
		},
		"the dead owner is unplugged, and the other one reboots": func(w *World, owner, standby *machine) time.Duration {
			owner.setBroken(true)
			w.run(10 * time.Second)
			owner.pluggedIn = false
			standby.reset("it reboots")
			return time.Minute
		},
	} {
		t.Run(name, func(t *testing.T) {
			window{normal: 2, slow: 8}.run(t, func(n uint64) bool {
				seed := (n - 1) * 5 % 8 // The first two use a store and the BMCs, with different leaders.
				w := newSettledWorld(t, seed, Options{Pair: []string{defaultStore, vote.BMC}[seed/4], Profile: "default"})
				most := scenario(w, w.machines[0], w.machines[1])
				if pause, served := w.measureOutage(most + 20*time.Second); !served || pause > most {
					w.violationf("%s: no service for %v", name, pause)
				}
				return w.reportViolations(t, seed)
			})
		})
	}
}
