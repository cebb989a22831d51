package sim

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// statusScenario is a scripted scenario for the status judge. It begins with db running on node1 and with node3
// as the leader.
type statusScenario struct {
	name    string
	options Options
	play    func(w *World, node1 *machine)
	// mustSee lists what the judge must have seen, so that a scenario cannot pass without reaching its intended
	// situation.
	mustSee []reason.Code
}

var statusScenarios = []statusScenario{
	{"failed stop", Options{Stop: 15 * time.Second}, func(w *World, node1 *machine) {
		node1.opFaults["stop ip:192.168.60.200"] = "hang" // The other address is stopped first.
		w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
		w.run(17 * time.Second)
		clear(node1.opFaults)
		w.run(10 * time.Second)
	}, []reason.Code{"down", "downtime"}},

	{"slow switchover", Options{Stop: 10 * time.Second}, func(w *World, node1 *machine) {
		node1.opFaults["stop ip:192.168.60.200"] = "slow"
		w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
		w.run(10 * time.Second)
	}, []reason.Code{"down", "downtime"}},

	{"cleanup fails after a reboot", Options{}, func(w *World, node1 *machine) {
		node1.bmc.dead = true
		node1.opFaults["stop db"] = "hang"
		node1.reset("it reboots")
		w.run(25 * time.Second)
		clear(node1.opFaults)
		w.run(8 * time.Second)
	}, []reason.Code{"fence confirm", reason.NodeRejoining, reason.CleanupBlocksRejoin, "downtime"}},

	{"switchover after a restart in place", Options{}, func(w *World, node1 *machine) {
		w.tracef("fault: an address of db disappears")
		delete(node1.running, "ip:192.168.60.201")
		w.run(4 * time.Second)
		w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
		w.run(2 * time.Second)
	}, []reason.Code{"downtime", "location"}},

	{"power failure", Options{}, func(w *World, node1 *machine) {
		node1.powerOff("power cut")
		w.run(8 * time.Second)
		w.submitOperatorCommand(state.GroupMode{Group: "db", Stopped: true, Operator: "root"})
		w.run(time.Second)
		w.submitOperatorCommand(state.GroupMode{Group: "db", Operator: "root"})
		node1.powerOn(0)
		w.run(5 * time.Second)
	}, []reason.Code{"unreachable", "downtime", "running again"}},

	{"service is changed by hand during maintenance", Options{}, func(w *World, node1 *machine) {
		w.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"})
		w.run(time.Second)
		c := w.baseConfig()
		changed := &c.Groups[0].Resources[1]
		old, address := changed.ID, netip.MustParsePrefix("192.168.60.209/24")
		changed.ID, changed.IP.Prefix = "ip:192.168.60.209", address
		w.tracef("operator: replaces an address of db by hand")
		node1.running[changed.ID] = node1.running[old]
		delete(node1.running, old)
		w.applyConfig(c)
		w.run(10 * time.Second)
	}, []reason.Code{reason.CheckOutdated}},

	{"daemon hangs and cannot be fenced", Options{}, func(w *World, node1 *machine) {
		node1.bmc.dead, node1.proc.paused = true, true
		w.run(12 * time.Second)
	}, []reason.Code{"unknown", "down"}},

	{"the only eligible node loses its carrier", Options{}, func(w *World, node1 *machine) {
		w.submitOperatorCommand(state.NodeMode{Node: "node2", Standby: true, Operator: "root"})
		w.submitOperatorCommand(state.NodeMode{Node: "node3", Standby: true, Operator: "root"})
		w.run(time.Second)
		node1.setNIC(0, nic{noCarrier: true})
		node1.proc.step(core.Connectivity{Down: []string{"eth0"}})
		w.run(8 * time.Second)
	}, []reason.Code{"down"}},

	{"leader is cut off", Options{}, func(w *World, _ *machine) {
		m := w.leader().m
		w.tracef("fault: %s is cut off", m.name)
		m.setNIC(0, nic{outCut: true, inCut: true})
		m.setNIC(1, nic{outCut: true, inCut: true})
		w.run(8 * time.Second)
	}, []reason.Code{reason.NoQuorum, reason.NoLeader, "no heartbeats are arriving from NODE"}},

	{"running node is fenced", Options{}, func(w *World, node1 *machine) {
		node1.tcpBlocked = true // It does not learn of the fence, and sends heartbeats until it loses its power.
		w.submitOperatorCommand(state.FenceIntent{Target: w.ledger.head.Node("node1").Up, Operator: "root",
			Reason: reason.New(reason.OperatorFence, "why", "test")})
		w.run(6 * time.Second)
	}, []reason.Code{reason.WaitsForSilence}},
}

// TestStatus checks that status, why and the reported downtime are true on every node, in scripted scenarios
// and in random worlds.
func TestStatus(t *testing.T) {
	for _, scenario := range statusScenarios {
		t.Run(scenario.name, func(t *testing.T) {
			o := scenario.options
			o.Profile, o.Groups = "default", 1
			seen := runJudged(t, newWorld(1, o), func(w *World) {
				w.start()
				w.run(10 * time.Second)
				w.machine("node3").proc.raft.campaign(true)
				w.run(2 * time.Second)
				scenario.play(w, w.machine("node1"))
			})
			for _, what := range scenario.mustSee {
				if seen[string(what)] == 0 {
					t.Errorf("the status checker never saw %s, only %v", what, slices.Sorted(maps.Keys(seen)))
				}
			}
		})
	}
}

// TestStatusSeeds runs the status judge in random worlds.
func TestStatusSeeds(t *testing.T) {
	const leaderSleepsThroughOutage, ownerIsCutOffBeforeItsLeaseEnds, preferredNodeJoinsLate = 72560257, 300006, 300029
	recorded := []uint64{leaderSleepsThroughOutage, ownerIsCutOffBeforeItsLeaseEnds, preferredNodeJoinsLate}
	window{normal: 2, slow: 50, recorded: recorded}.run(t, func(seed uint64) bool {
		return t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runJudged(t, newWorld(seed, statusOptions(seed)), func(w *World) { w.runSeed(seed) })
		})
	})
}

// statusOptions derives a world from a seed. It leaves out the gentle classes, in which status has little to say.
func statusOptions(seed uint64) Options {
	return Options{
		Class:    []Class{ClassAll, ClassNetwork, ClassProcess, ClassPower, ClassService}[seed%5],
		Profile:  []string{"default", "fast"}[seed/5%2],
		Groups:   1 + int(seed%2),
		Duration: 40 * time.Second,
		Sound:    true,
		Relay:    seed%3 != 0,
		Orders:   seed%3 == 1,
		Failback: seed%4 == 2,
		Witness:  seed%7 == 5,
		Watchdog: seed%7 == 6,
		Log:      seed%11 == 7,
		Hangs:    seed%11 == 8,
	}
}

// runJudged runs play under the status judge, reports the violations, and returns the counts of what the judge
// has seen.
func runJudged(t *testing.T, w *World, play func(*World)) (seen map[string]int) {
	synctest.Test(t, func(*testing.T) {
		j := newStatusJudge(w)
		defer j.close()
		play(w)
		seen, w.violations = j.seen, append(w.violations, j.violations...)
	})
	if *printTrace {
		t.Log(strings.Join(w.trace, "\n"))
	}
	for _, v := range w.violations {
		t.Errorf("VIOLATION %s", v)
	}
	return seen
}
