package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestClientCheckSeeds checks the invariants in random worlds in which services become unreachable from outside, along
// with the other faults. Every fourth world has a replicated database, which must lose no write.
func TestClientCheckSeeds(t *testing.T) {
	var sum totals
	window{normal: 2, slow: 60, required: func() map[string]int {
		return map[string]int{"move by a client check": sum.ClientCheckMoves}
	}}.run(t, func(n uint64) bool {
		seed := spreadSeed(n)
		o := SeedOptions(seed)
		if seed%4 == 0 {
			o = Options{Class: Class(seed / 4 % uint64(numClasses)), Groups: 1, Relay: true, Replicas: true, Async: seed/4%3 == 0, Operator: true, Failback: seed/4%2 == 0}
		}
		o.ClientChecks, o.Older, o.Duration = true, false, *faultDuration
		r := Run(seed, o)
		sum.add(r.Stats)
		return checkResult(t, seed, r)
	})
}

// setUnreachable makes the services on the machines with the given indexes unreachable, and all others reachable.
func (w *World) setUnreachable(indexes ...int) {
	for _, m := range w.machines {
		m.clientFaults.unreachable = slices.Contains(indexes, m.index)
	}
}

// runWithPings runs the world while the machines other than offline reach every ping node.
func (w *World) runWithPings(d time.Duration, offline *machine) {
	c := w.baseConfig()
	c.Connectivity = pingConfig()
	c.Groups[0].Connectivity = state.ConnectivityIgnore
	w.applyConfig(c)
	for end := w.now + d; w.now < end; w.run(time.Second) {
		for _, m := range w.machines {
			if m == offline {
				m.reportConnectivity()
			} else {
				m.reportConnectivity(pingNodes...)
			}
		}
	}
}

// TestClientCheckFaults runs one fault at a time against a group that starts on node1. It counts the moves from
// outside, and checks where the group ends up and what status says.
func TestClientCheckFaults(t *testing.T) {
	db := groupName(0)
	for _, c := range []struct {
		name  string
		opt   Options
		fault func(w *World)
		moves int
		owner ids.Node
		code  reason.Code // a condition that the leader must report, or "" if it must report none about client checks
	}{
		{"no fault", Options{}, func(w *World) {
			index := w.ledger.head.Index
			if w.run(time.Minute); w.ledger.head.Index != index {
				w.violationf("a healthy cluster has written %d entries", w.ledger.head.Index-index)
			}
		}, 0, "node1", ""},
		{"one node", Options{Failback: true}, func(w *World) { w.setUnreachable(0) }, 1, "node2", reason.ClientCheckFailedHere},
		{"one node, with a connection drain", Options{ConnectionDrain: 8 * time.Second}, func(w *World) { w.setUnreachable(0) }, 1, "node2", reason.ClientCheckFailedHere},
		{"two nodes", Options{}, func(w *World) { w.setUnreachable(0, 1) }, 2, "node3", reason.ClientCheckFailedHere},
		{"all nodes", Options{Failback: true}, func(w *World) { w.setUnreachable(0, 1, 2) }, 2, "node3", reason.ClientCheckExhausted},
		{"all nodes, with elections and restarts", Options{}, func(w *World) {
			w.setUnreachable(0, 1, 2)
			for range 4 {
				w.run(20 * time.Second)
				w.randomOtherMachine(w.leader().m).proc.raft.campaign(true)
			}
			w.run(10 * time.Second)
			w.restartAllDaemons(0)
		}, 2, "node3", reason.ClientCheckExhausted},
		{"all nodes, then a repair and a cleanup", Options{}, func(w *World) {
			w.setUnreachable(0, 1, 2)
			w.run(time.Minute)
			w.setUnreachable(1, 2)
			w.submitOperatorCommand(state.Cleanup{Group: db, Operator: "root"})
		}, 3, "node1", reason.ClientCheckFailedHere},
		{"all nodes, intermittently", Options{Failback: true}, func(w *World) {
			for range 8 {
				w.setUnreachable(0, 1, 2)
				w.run(15 * time.Second)
				w.setUnreachable()
				w.run(25 * time.Second)
			}
		}, 2, "node3", reason.ClientCheckFailedHere},
		{"interruptions shorter than fall", Options{}, func(w *World) {
			for range 10 {
				w.setUnreachable(0)
				w.run(1900 * time.Millisecond)
				w.setUnreachable()
				w.run(1100 * time.Millisecond)
			}
		}, 0, "node1", ""},
		{"the other nodes cannot start the group", Options{}, func(w *World) {
			w.machines[1].opFaults["start db"], w.machines[2].opFaults["start db"] = "fail", "fail"
			w.setUnreachable(0)
			w.run(4 * time.Minute)
		}, 3, "node1", reason.ClientCheckExhausted},
		{"an operator's move to an unreachable node", Options{Failback: true}, func(w *World) {
			w.setUnreachable(2)
			w.submitOperatorCommand(state.Move{Group: db, To: "node3", Operator: "root"})
		}, 2, "node1", reason.ClientCheckFailedHere},
		{"one prober is blocked", Options{}, func(w *World) { w.machines[1].clientFaults.probesBlocked = true }, 0, "node1", reason.ClientCheckUnconfirmed},
		{"one prober is blocked and the other is off", Options{}, func(w *World) {
			w.machines[2].powerOff("power cut")
			w.run(10 * time.Second)
			w.machines[1].clientFaults.probesBlocked = true
		}, 0, "node1", reason.ClientCheckUnconfirmed},
		{"one prober is blocked and the other cannot probe", Options{}, func(w *World) {
			w.machines[1].clientFaults.probesBlocked, w.machines[2].clientFaults.cannotProbe = true, true
		}, 0, "node1", reason.ClientCheckUnavailable},
		{"the witness never reaches the service, and then a prober is blocked", Options{Witness: true}, func(w *World) {
			w.machines[2].clientFaults.probesBlocked = true
			w.run(30 * time.Second)
			w.machines[1].clientFaults.probesBlocked = true
		}, 0, "node1", reason.ClientCheckUnconfirmed},
		{"a witness confirms the failure", Options{Witness: true}, func(w *World) { w.setUnreachable(0) }, 1, "node2", reason.ClientCheckFailedHere},
		{"routes converge slowly", Options{}, func(w *World) {
			w.convergence = clientCheckGrace + time.Second
			w.setUnreachable(0)
		}, 1, "node2", reason.ClientCheckFailedHere},
		{"routes converge slowly after a restart in place", Options{}, func(w *World) {
			w.convergence = clientCheckGrace + time.Second
			w.submitOperatorCommand(state.GroupRestart{Group: db, Operator: "root"})
		}, 0, "node1", ""},
		{"maintenance mode", Options{}, func(w *World) {
			w.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"})
			w.setUnreachable(0)
		}, 0, "node1", reason.ClientCheckBlocked},
		{"a ban", Options{}, func(w *World) {
			w.submitOperatorCommand(state.GroupBan{Group: db, Node: "node2", Operator: "root"})
			w.setUnreachable(0, 2)
		}, 1, "node3", reason.ClientCheckBlocked},
		{"a replicated group", Options{Replicas: true, Async: true}, func(w *World) { w.setUnreachable(0) }, 1, "", reason.ClientCheckFailedHere},
		{"a pair without ping nodes", Options{Pair: defaultStore}, func(w *World) { w.setUnreachable(0) }, 0, "node1", reason.ClientCheckUnconfirmed},
		{"a pair with ping nodes", Options{Pair: defaultStore}, func(w *World) {
			w.setUnreachable(0, 1)
			w.runWithPings(time.Minute, nil)
		}, 1, "node2", reason.ClientCheckExhausted},
		{"a pair whose prober has lost its network", Options{Pair: defaultStore}, func(w *World) {
			w.machines[1].clientFaults.probesBlocked = true
			w.runWithPings(time.Minute, w.machines[1])
		}, 0, "node1", reason.ClientCheckUnconfirmed},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.opt.Groups, c.opt.ClientChecks, c.opt.Sound = 1, true, true
			w := newWorld(1, c.opt)
			w.hideLinkEvents, w.gentle = true, true
			w.start()
			w.run(20 * time.Second)
			stops := w.countStops(db)
			c.fault(w)
			w.run(time.Minute)
			if g := w.ledger.head.Group(db); *stops != c.moves || c.owner != "" && g.Owner.Node != c.owner || w.groupProblem(g) != "" {
				w.violationf("the group is %s on %s after %d moves, want it started on %q after %d", g.Phase, g.Owner.Node, *stops, c.owner, c.moves)
			}
			var codes []reason.Code
			for _, x := range w.leader().core.View().Plan.Conditions {
				if x.Reason.Get("probers") != "" || x.Reason.Code == reason.ClientCheckFailedHere {
					codes = append(codes, x.Reason.Code)
				}
			}
			if c.code == "" && len(codes) > 0 || c.code != "" && !slices.Contains(codes, c.code) {
				w.violationf("the leader reports %v, want %q", codes, c.code)
			}
			w.reportViolations(t, 1)
		})
	}
}

// TestClientCheckDatesTheOutage checks that the grace period counts as downtime only on a node that clients never reached.
func TestClientCheckDatesTheOutage(t *testing.T) {
	t.Parallel()
	w := newWorld(1, Options{Groups: 1, ClientChecks: true, Sound: true})
	w.hideLinkEvents, w.gentle = true, true
	w.start()
	w.run(20 * time.Second)
	w.setUnreachable(0, 1)
	grace := map[string]string{}
	for range 6000 {
		w.run(10 * time.Millisecond)
		if why := w.ledger.head.Groups[0].Why; why.Code == reason.ClientCheckFailed {
			grace[why.Get("node")] = why.Get("grace")
		}
	}
	if want := map[string]string{"node1": "", "node2": clientCheckGrace.String()}; !maps.Equal(grace, want) {
		w.violationf("the moves include the grace periods %v, want %v", grace, want)
	}
	w.reportViolations(t, 1)
}

// TestGraceDoesNotHideAnOutage blocks the clients of a group that cannot move, and restarts or reconfigures it more often than its grace
// period would end.
func TestGraceDoesNotHideAnOutage(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*World){
		"restart": func(w *World) { w.submitOperatorCommand(state.GroupRestart{Group: "db", Operator: "root"}) },
		"apply": func(w *World) {
			c := w.ledger.head.Config
			c.Source += "#"
			w.applyConfig(c)
		},
	} {
		w := newWorld(1, Options{Groups: 1, ClientChecks: true, Sound: true})
		w.hideLinkEvents, w.gentle = true, true
		w.start()
		w.run(20 * time.Second)
		for _, n := range []ids.Node{"node2", "node3"} {
			w.submitOperatorCommand(state.GroupBan{Group: "db", Node: n, Operator: "root"})
		}
		w.setUnreachable(0)
		for round := range 4 {
			disturb(w)
			w.run(clientCheckGrace - time.Second)
			v := w.leader().core.View()
			if !slices.ContainsFunc(plan.Troubles(v.State, v.Facts, v.Plan, nil), func(x plan.Trouble) bool { return x.Down || x.Silent }) {
				w.violationf("no outage is reported after %s %d", name, round)
			}
		}
		if w.run(time.Second); !w.hasCondition(reason.ClientCheckBlocked) {
			w.violationf("the grace period still lasts after each %s", name)
		}
		w.reportViolations(t, 1)
	}
}

// countStops returns a counter of the times that the group is asked to leave its node from now on, for any reason.
func (w *World) countStops(name ids.Group) *int {
	count := new(int)
	var arm func()
	arm = func() {
		w.traps["state.Revoke"] = func() {
			if w.ledger.head.Group(name).Phase == state.PhaseRevoked {
				*count++
			}
			arm()
		}
	}
	arm()
	return count
}

// TestClientCheckRecovery checks that an hour of uninterrupted service lets the client check move a group again, but
// does not bring a group with failback back to a node on which it was unreachable.
func TestClientCheckRecovery(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, ClientChecks: true, Failback: true, Witness: true, Sound: true, Profile: "cautious"})
	w.hideLinkEvents, w.gentle = true, true
	w.start()
	w.run(time.Minute)
	stops := w.countStops(groupName(0))
	w.setUnreachable(0)
	w.run(state.ClientFailureRetention + 5*time.Minute)
	if *stops != 1 {
		w.violationf("the group has moved %d times because of one unreachable node, want 1", *stops)
	}
	w.setUnreachable(1)
	w.run(time.Minute)
	if g := w.ledger.head.Groups[0]; *stops != 2 || g.Owner.Node != "node1" || g.ClientFailures.Moves >= plan.ClientCheckMoveLimit(&w.ledger.head.Config.Groups[0]) {
		w.violationf("after a second fault, the group is on %s with %+v after %d moves, want node1 and a fresh limit", g.Owner.Node, g.ClientFailures, *stops)
	}
	w.reportViolations(t, 1)
}
