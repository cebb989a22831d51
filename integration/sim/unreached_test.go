package sim

import (
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// newWorldWithStoppedDB returns a cluster that node3 leads, in which db is stopped and prefers node1. With two groups, web
// runs on node1.
func newWorldWithStoppedDB(o Options) *World {
	w := newWorld(1, o)
	w.start()
	w.run(5 * time.Second)
	w.applyConfig(w.baseConfig()) // The first configuration has no lifetimes.
	w.submitOperatorCommand(state.GroupMode{Group: "db", Stopped: true, Operator: "root"})
	if o.Groups > 1 {
		w.submitOperatorCommand(state.Move{Group: "web", To: "node1", Operator: "root"})
	}
	w.run(2 * time.Second)
	w.elect("node3")
	return w
}

// hangLogOfNode1 stalls the disk of node1, which keeps renewing its lease.
func (w *World) hangLogOfNode1(d time.Duration) { w.stallDisk(w.machine("node1"), d) }

// expectRunningElsewhere checks that db runs on a node other than node1 within the given time.
func (w *World) expectRunningElsewhere(within time.Duration) {
	for end := w.now + within; w.now < end; w.run(100 * time.Millisecond) {
		if g := w.ledger.head.Group("db"); g != nil && w.groupProblem(g) == "" && g.Owner.Node != "node1" {
			return
		}
	}
	w.violationf("db does not run on another node after %v (%s)", within, w.describePlan("db"))
}

// TestUnreachedNodeAfterElection checks that a new leader grants nothing to a node that only sends heartbeats.
func TestUnreachedNodeAfterElection(t *testing.T) {
	for name, changeLeader := range map[string]func(*World){
		"reload": func(w *World) {
			w.machine("node2").reloadDaemon()
			w.machine("node3").reloadDaemon()
		},
		"restart": func(w *World) {
			for _, n := range []ids.Node{"node2", "node3"} {
				w.machine(n).killDaemon()
				w.after(500*time.Millisecond, w.machine(n).startDaemon)
			}
		},
		"transfer": func(w *World) { w.machine("node2").proc.raft.campaign(true) },
	} {
		for way, release := range map[string]state.Command{
			"start":              state.GroupMode{Group: "db", Operator: "root"},
			"end of maintenance": state.NodeMode{Node: "node1", Operator: "root"},
			"rename":             nil,
		} {
			t.Run(name+" and "+way, func(t *testing.T) {
				w := newWorldWithStoppedDB(Options{Groups: 1})
				switch release.(type) {
				case state.NodeMode:
					for _, m := range w.machines {
						w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
					}
					w.submitOperatorCommand(state.GroupMode{Group: "db", Operator: "root"})
				case nil:
					c := w.baseConfig()
					renameGroup(&c, 0, "old")
					c.Groups[0].Nodes = c.Groups[0].Nodes[1:]
					w.applyConfig(c)
				}
				w.run(time.Second)
				w.machine("node1").tcpBlocked = true
				changeLeader(w)
				for end := w.now + 10*time.Second; w.leader() == nil && w.now < end; {
					w.run(time.Millisecond)
				}
				switch release.(type) {
				case nil:
					w.applyConfig(w.baseConfig())
				case state.NodeMode:
					w.submitOperatorCommand(release)
					w.submitOperatorCommand(state.NodeMode{Node: "node2", Operator: "root"})
				default:
					w.submitOperatorCommand(release)
				}
				w.expectRunningElsewhere(w.timing().Dead + time.Second)
				w.reportViolations(t, 1)
			})
		}
	}
}

// TestUnreachedOwner checks that a group moves on if its owner stops receiving the log just before the grant.
func TestUnreachedOwner(t *testing.T) {
	for name, cut := range map[string]func(*World){
		"TCP is blocked": func(w *World) { w.machine("node1").tcpBlocked = true },
		"the disk hangs": func(w *World) { w.hangLogOfNode1(time.Hour) },
		"the disk and a stop hang": func(w *World) {
			w.hangLogOfNode1(8 * time.Second)
			w.machine("node1").opFaults["stop web"] = "hang"
			w.after(time.Second, func() { w.submitOperatorCommand(state.NodeMode{Node: "node1", Standby: true, Operator: "root"}) })
		},
		"the disk hangs and the leader reloads": func(w *World) {
			w.hangLogOfNode1(time.Hour)
			w.after(2*time.Second, w.machine("node3").reloadDaemon)
		},
	} {
		for kind, o := range map[string]Options{
			"idle":             {Groups: 1},
			"idle with expiry": {Groups: 1, Expiry: true, NoFence: true},
			"busy":             {Groups: 2},
			"busy with expiry": {Groups: 2, Expiry: true, NoFence: true},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				o.Relay = true
				w := newWorldWithStoppedDB(o)
				cut(w)
				w.submitOperatorCommand(state.GroupMode{Group: "db", Operator: "root"})
				w.run(100 * time.Millisecond)
				if owner := w.ledger.head.Group("db").Owner.Node; owner != "node1" {
					w.violationf("db was granted to %q, so the test proves nothing", owner)
				}
				w.expectRunningElsewhere(15 * time.Second)
				w.reportViolations(t, 1)
			})
		}
	}
}

// TestUnreachedOwnerIsLeftAlone checks the cases in which a hung disk causes no revocation.
func TestUnreachedOwnerIsLeftAlone(t *testing.T) {
	start := state.GroupMode{Group: "db", Operator: "root"}
	for name, c := range map[string]struct {
		stall    time.Duration
		commands []state.Command
		later    state.Command
	}{
		"the stall is short":   {2 * time.Second, []state.Command{start}, nil},
		"its group is running": {15 * time.Second, []state.Command{state.LeaseTick{}}, nil},
		"it is in maintenance": {15 * time.Second, []state.Command{start}, state.NodeMaintenance{Node: "node1", Operator: "root"}},
		"it is the only choice": {15 * time.Second, []state.Command{
			state.NodeMode{Node: "node2", Standby: true, Operator: "root"}, state.NodeMode{Node: "node3", Standby: true, Operator: "root"}, start}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldWithStoppedDB(Options{Groups: 2})
			w.traps["state.Revoke"] = func() { w.violationf("a group is revoked") }
			w.hangLogOfNode1(c.stall)
			for _, cmd := range c.commands {
				w.submitOperatorCommand(cmd)
			}
			if w.run(time.Second); c.later != nil {
				w.submitOperatorCommand(c.later)
			}
			if w.run(c.stall); w.stats.Fences != 0 {
				w.violationf("a node is fenced")
			}
			w.reportViolations(t, 1)
		})
	}
}

// TestUnreachedOwnerFinishesItsStart checks that a long start is not interrupted if the disk hangs after the start has begun.
// An owner whose start then fails must still lose the group.
func TestUnreachedOwnerFinishesItsStart(t *testing.T) {
	for _, mode := range []string{"slow", "hang"} {
		t.Run(mode, func(t *testing.T) {
			w := newWorldWithStoppedDB(Options{Groups: 2})
			c := w.baseConfig()
			c.Groups[0].StartTimeout = 20 * time.Second
			w.applyConfig(c)
			w.run(time.Second)
			w.machine("node1").opFaults["start "+string(c.Groups[0].Resources[0].ID)] = mode
			w.submitOperatorCommand(state.GroupMode{Group: "db", Operator: "root"})
			w.run(time.Second)
			w.hangLogOfNode1(time.Hour)
			w.submitOperatorCommand(state.LeaseTick{})
			w.run(30 * time.Second)
			g := w.ledger.head.Group("db")
			if why := w.groupProblem(g); why != "" || (g.Owner.Node == "node1") != (mode == "slow") || w.stats.Fences != 0 {
				w.violationf("db is on %q after %d fences: %s (%s)", g.Owner.Node, w.stats.Fences, why, w.describePlan("db"))
			}
			w.reportViolations(t, 1)
		})
	}
}

// TestUnreachedNodeDelaysNoOtherGrant checks that a new leader grants a group at once to a node that answers it, even if
// another node does not.
func TestUnreachedNodeDelaysNoOtherGrant(t *testing.T) {
	w := newWorldWithStoppedDB(Options{Groups: 1})
	w.machine("node3").killDaemon()
	w.machine("node2").proc.raft.campaign(true)
	w.submitOperatorCommand(state.GroupMode{Group: "db", Operator: "root"})
	if w.run(20 * time.Millisecond); w.ledger.head.Group("db").Owner.Node != "node1" {
		w.violationf("db is not granted to node1 right after the election (%s)", w.describePlan("db"))
	}
	w.reportViolations(t, 1)
}

// stalledGrantLine matches the trace of a revocation for a stalled log.
var stalledGrantLine = regexp.MustCompile(`will be stopped and released: .* order to start .* has not stored that Raft log entry`)

// TestUnreachedSeeds runs random worlds in which a follower whose disk hangs keeps renewing its lease. In addition to the
// faults of its class, a disk often begins to hang just before or after a group is granted to its node.
func TestUnreachedSeeds(t *testing.T) {
	classes := []Class{ClassAll, ClassNetwork, ClassProcess, ClassPower, ClassService}
	var revoked atomic.Int64
	window{normal: 5, slow: 50, required: func() map[string]int {
		return map[string]int{"grant that was revoked because of a hung disk": int(revoked.Load())}
	}}.run(t, func(seed uint64) bool {
		o := SeedOptions(seed * uint64(numClasses))
		o.Class, o.Log, o.Groups = classes[seed%uint64(len(classes))], true, max(o.Groups, 2)
		w := newWorld(seed, o)
		var hangAroundMove func()
		hangAroundMove = func() {
			if w.healed {
				return
			}
			m, g := w.randomMachine(), groupName(w.rng.IntN(o.Groups))
			w.submitOperatorCommand(state.Move{Group: g, To: m.name, Operator: "root"})
			w.after(w.randomDuration(0, 200*time.Millisecond), func() {
				if !w.healed {
					w.stallDisk(m, w.randomDuration(time.Second, 20*time.Second))
				}
			})
			w.after(w.randomDuration(10*time.Second, 30*time.Second), hangAroundMove)
		}
		w.after(5*time.Second, hangAroundMove)
		if w.runSeed(seed); slices.ContainsFunc(w.trace, stalledGrantLine.MatchString) {
			revoked.Add(1)
		}
		return w.reportViolations(t, seed)
	})
}

// TestPairWithHungFollower checks that a pair continues if its follower's disk hangs while it has every committed entry.
func TestPairWithHungFollower(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Sound: true, Pair: defaultStore})
	w.start()
	w.run(20 * time.Second)
	w.randomOtherMachine(w.leader().m).setDiskFaults(diskFaults{writeTime: hungWriteTime})
	w.submitOperatorCommand(state.GroupMode{Group: "db", Stopped: true, Operator: "root"})
	w.runUntil("the group is stopped", func() bool { return w.ledger.head.Group("db").Epoch == 0 })
	w.reportViolations(t, 1)
}

// TestUnreachedOwnerIsTold checks that an owner whose disk hangs gives up a group that needs fencing, although it cannot be fenced.
func TestUnreachedOwnerIsTold(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Sound: true, NoFence: true})
	w.start()
	w.run(10 * time.Second)
	w.machine("node1").setDiskFaults(diskFaults{writeTime: hungWriteTime})
	w.run(5 * time.Second)
	w.submitOperatorCommand(state.Move{Group: "db", To: "node2", Operator: "root"})
	if w.expectRunningElsewhere(15 * time.Second); len(w.ledger.head.Fences) > 0 {
		w.violationf("node1 is marked for fencing")
	}
	w.reportViolations(t, 1)
}
