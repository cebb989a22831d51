package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// reportConnectivity tells the daemon what its machine can reach on the client network: the carrier of the
// service NIC, and the given ping nodes.
func (m *machine) reportConnectivity(pings ...string) {
	if m.proc == nil || m.role != state.Member {
		return
	}
	r := core.Connectivity{Up: []string{"eth0"}, Reached: pings}
	if m.nics[0].noCarrier {
		r.Up, r.Down = nil, []string{"eth0"}
	}
	for _, n := range pingNodes {
		if !slices.Contains(pings, n) {
			r.Missing = append(r.Missing, n)
		}
	}
	m.proc.runOrQueue(func() { m.proc.step(r) })
}

// TestFlappingNodeLimitsMoves checks that an intermittent fault of the preferred node does not make a group
// move back and forth indefinitely, whether the leader changes every minute or never. The group leaves whenever
// it must, but the node has to be healthy for twice as long before each further failback. The length of the
// healthy periods therefore limits the number of moves.
func TestFlappingNodeLimitsMoves(t *testing.T) {
	const long = 8 * time.Minute
	faults := map[string]func(m *machine, bad bool){
		"carrier": func(m *machine, bad bool) { m.setNIC(0, nic{noCarrier: bad}) },
		"port":    func(m *machine, bad bool) { m.setNIC(0, nic{inCut: bad, outCut: bad}) },
		"machine": func(m *machine, bad bool) {
			if bad {
				m.powerOff("it dies again")
			} else {
				m.powerOn(time.Second)
			}
		},
		"disk": func(m *machine, bad bool) {
			m.proc.runOrQueue(func() { m.proc.step(core.DiskSpace{Short: bad, Full: bad}) })
		},
		"gateway": nil, // The loop below simulates this fault.
	}
	// The default tier covers each fault, each pause and both kinds of leadership. The slow tier covers every combination.
	sample := []string{"carrier7s true", "port50s false", "machine15s false", "disk7s false", "gateway15s true"}
	for what, fault := range faults {
		for _, pause := range []time.Duration{7 * time.Second, 15 * time.Second, 50 * time.Second} {
			for _, elects := range []bool{false, true} {
				name := fmt.Sprint(what, pause, elects)
				if !tier.Slow && !slices.Contains(sample, name) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					w := newWorld(1, Options{Groups: 1, Failback: true, Sound: true})
					w.hideLinkEvents = true
					w.start()
					w.run(5 * time.Second)
					c := w.baseConfig()
					c.Connectivity = pingConfig()
					w.applyConfig(c)
					for _, o := range w.machines {
						o.reportConnectivity(pingNodes...)
					}
					w.run(5 * time.Second)
					m, bad, grants, elected := w.machine(w.ledger.head.Groups[0].Owner.Node), false, w.stats.Grants, w.now
					for next := w.now; w.now < long; w.run(time.Second) {
						if w.now >= next {
							if bad, next = !bad, w.now+pause; fault != nil {
								fault(m, bad)
							}
						}
						for _, o := range w.machines {
							if o.reportConnectivity(pingNodes...); o == m && bad && fault == nil {
								o.reportConnectivity()
							}
						}
						if elects && w.now > elected+time.Minute {
							elected = w.now
							w.randomOtherMachine(m).proc.raft.campaign(true)
						}
					}
					most := 1 // The group leaves once, and each failback adds two moves.
					for hold := 10 * time.Second; hold <= pause; hold *= 2 {
						most += 2
					}
					if n := w.stats.Grants - grants; n == 0 || n > most {
						t.Errorf("the group moved %d times, want 1 to %d", n, most)
					}
					for _, v := range w.violations {
						t.Error(v)
					}
				})
			}
		}
	}
}

// TestLinkFaultAttribution breaks links between two members and a witness node. It checks that the group leaves
// its owner only if a third node can show that the owner's NIC is at fault.
func TestLinkFaultAttribution(t *testing.T) {
	for name, cut := range map[string]func(w *World){
		"a dead switch": func(w *World) {
			for _, m := range w.machines {
				m.setNIC(0, nic{inCut: true, outCut: true})
			}
		},
		"one way between the two that are left": func(w *World) {
			w.machines[2].powerOff("somebody pulls the plug")
			w.blocked[link{"node1", "node2", 0}] = true
		},
		"one way, long before their witness dies": func(w *World) {
			w.blocked[link{"node1", "node2", 0}] = true
			w.run(10 * time.Second)
			w.machines[2].powerOff("somebody pulls the plug")
		},
		"the other way": func(w *World) {
			w.machines[2].powerOff("somebody pulls the plug")
			w.blocked[link{"node2", "node1", 0}] = true
		},
		"a witness with that link alone tells": func(w *World) {
			w.machines[2].setNIC(1, nic{inCut: true, outCut: true})
			w.machines[0].setNIC(0, nic{inCut: true, outCut: true})
		},
		"a witness without that link": func(w *World) {
			w.machines[2].setNIC(0, nic{inCut: true, outCut: true})
			w.machines[0].setNIC(0, nic{inCut: true, outCut: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1, Options{Groups: 1, Witness: true, Sound: true})
			w.hideLinkEvents = true
			w.start()
			w.run(10 * time.Second)
			was := w.ledger.head.Groups[0].Epoch
			cut(w)
			for range 60 {
				for _, o := range w.machines {
					o.reportConnectivity(pingNodes...)
				}
				w.run(time.Second)
			}
			g := w.ledger.head.Groups[0]
			if moved := g.Epoch != was; moved != strings.HasSuffix(name, "tells") || g.Phase != state.PhaseStarted {
				t.Errorf("the group is %s on %s (%s), want it started, and moved only if the fault can be attributed", g.Phase, g.Owner, g.Why)
			}
		})
	}
}

// TestFaultyNICStaysAvoided checks that the blame for a broken service NIC stays with its node after the third
// node, which showed whose NIC is at fault, has been powered off. A group that is placed afterward must go to
// the healthy node.
func TestFaultyNICStaysAvoided(t *testing.T) {
	for name, fault := range map[string]nic{
		"receives nothing": {inCut: true},
		"sends nothing":    {outCut: true},
		"both":             {inCut: true, outCut: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1, Options{Groups: 1, Sound: true})
			w.hideLinkEvents = true
			w.start()
			run := func(seconds int) {
				for range seconds {
					for _, m := range w.machines {
						m.reportConnectivity()
					}
					w.run(time.Second)
				}
			}
			run(10)
			w.machines[0].setNIC(0, fault)
			run(10)
			w.machines[2].powerOff("power cut")
			run(10)
			for _, stopped := range []bool{true, false} {
				w.submitOperatorCommand(state.GroupMode{Group: groupName(0), Stopped: stopped, Operator: "root"})
				run(2)
			}
			if g := w.ledger.head.Groups[0]; g.Owner.Node != "node2" || g.Phase != state.PhaseStarted {
				w.violationf("the group is %s on %s, want it started on node2", g.Phase, g.Owner.Node)
			}
			w.reportViolations(t, 1)
		})
	}
}
