package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// diskMove is a cluster in which db runs on node1, and web runs on node2 with a later epoch. Each has a reserved disk,
// and node3 leads.
type diskMove struct {
	*World
	node1, node2 *machine
}

// webDisk is the number of the disk that belongs to web in the base configuration.
const webDisk = 2

func newDiskMove() diskMove {
	w := newWorld(1, Options{Groups: 2, Disks: true, Expiry: true, Reserved: true, Confirm: true})
	w.start()
	w.run(5 * time.Second)
	w.applyConfig(w.baseConfig()) // The first configuration has no lifetimes.
	w.run(2 * time.Second)
	w.elect("node3")
	// Both groups stop before db starts again, so that no disk is released after its grant.
	for _, mode := range []state.GroupMode{{Group: "web", Stopped: true}, {Group: "db", Stopped: true}, {Group: "db"}, {Group: "web"}} {
		mode.Operator = "root"
		w.submitOperatorCommand(mode)
		w.run(time.Second)
	}
	return diskMove{w, w.machine("node1"), w.machine("node2")}
}

// elect makes a node the leader.
func (w *World) elect(n ids.Node) {
	if p := w.machine(n).proc; w.leader() != p {
		p.raft.campaign(true)
		w.run(time.Second)
	}
}

// moved returns the base configuration with the last resource of group number from in the other group.
func (d diskMove) moved(from int) state.Config {
	c := d.baseConfig()
	moveLastResource(&c, from, &c.Groups[1-from])
	return c
}

func (d diskMove) apply(c state.Config) {
	d.applyConfig(c)
	d.run(2 * time.Second)
}

// reloadFromSnapshot reloads a daemon, which then knows none of the entries so far.
func (d diskMove) reloadFromSnapshot(m *machine) {
	if r := m.proc.raft; r.applied > r.storage.snapIndex {
		r.compact()
	}
	m.reloadDaemon()
	d.run(2 * time.Second)
}

func (d diskMove) setMaintenance(on bool) {
	if on {
		d.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"})
	} else {
		d.submitOperatorCommand(state.NodeMode{Node: "node1", Operator: "root"})
	}
	d.run(time.Second)
}

// dropRecordedKeys gives the record on node1 the form that a version without disk keys writes.
func (d diskMove) dropRecordedKeys() {
	d.node1.runRecord = slices.Clone(d.node1.runRecord)
	for i := range d.node1.runRecord {
		d.node1.runRecord[i].DiskKeys = nil
	}
}

// TestReservedDiskMoves checks that db mounts a reserved disk that a group with a later key has held, and that its
// addresses keep running meanwhile.
func TestReservedDiskMoves(t *testing.T) {
	for name, move := range map[string]func(diskMove){
		"to a running group": func(d diskMove) { d.apply(d.moved(1)) },
		"under another name": func(d diskMove) {
			c := d.moved(1)
			r := &c.Groups[0].Resources[3]
			fs := *r.Filesystem
			fs.Mount, fs.Device = "/srv/given", diskDeviceName(webDisk, 4)
			r.ID, r.Filesystem = "filesystem:/srv/given", &fs
			d.apply(c)
		},
		"back by a rollback": func(d diskMove) {
			d.applyUnconfirmed(d.moved(0), state.MinConfirmWithin)
			d.run(state.MinConfirmWithin)
		},
		"back while the daemon does not watch": func(d diskMove) {
			d.apply(d.moved(0))
			d.setMaintenance(true)
			d.apply(d.baseConfig())
			d.reloadFromSnapshot(d.node1)
			d.setMaintenance(false)
		},
		"from a renamed group": func(d diskMove) {
			c := d.baseConfig()
			renameGroup(&c, 1, "www")
			d.apply(c)
			d.apply(d.moved(1))
		},
		"before a reload": func(d diskMove) {
			d.apply(d.moved(1))
			d.reloadFromSnapshot(d.node1)
		},
		"while the daemon restarts": func(d diskMove) {
			d.node1.killDaemon()
			d.applyConfig(d.moved(1))
			d.after(300*time.Millisecond, d.node1.startDaemon)
		},
		"in maintenance mode": func(d diskMove) {
			d.setMaintenance(true)
			d.apply(d.moved(1))
			d.reloadFromSnapshot(d.node1)
			d.setMaintenance(false)
		},
		"in entries that a snapshot replaces": func(d diskMove) {
			d.node1.tcpBlocked = true
			d.applyConfig(d.moved(1))
			d.run(500 * time.Millisecond)
			d.leader().raft.compact()
			d.node1.tcpBlocked = false
		},
		"from a group whose stop hangs": func(d diskMove) {
			d.node2.opFaults["stop web"] = "hang"
			d.apply(d.moved(1))
			d.run(15 * time.Second)
			clear(d.node2.opFaults)
		},
		"from a frozen machine that resumes": func(d diskMove) {
			d.node2.bmc.dead = true
			d.node2.freeze()
			d.apply(d.moved(1))
			d.run(10 * time.Second)
			d.node2.thaw()
		},
		"after an older version has failed to mount it": func(d diskMove) {
			d.node1.opFaults["start filesystem:/srv/web"] = "fail"
			d.apply(d.moved(1))
			d.dropRecordedKeys()
			clear(d.node1.opFaults)
			d.reloadFromSnapshot(d.node1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDiskMove()
			epoch := d.ledger.head.Group("db").Epoch
			move(d)
			d.run(10 * time.Second)
			g := d.ledger.head.Group("db")
			if why := d.groupProblem(g); why != "" || g.Epoch != epoch || !state.SameResources(g.Held, d.ledger.head.Config.Group("db").Resources) {
				d.violationf("db does not run all of its resources under epoch %d, but has epoch %d: %s", epoch, g.Epoch, why)
			}
			d.reportViolations(t, 1)
		})
	}
}

// TestReservedDiskKeepsItsKey checks that a disk which has not moved has the epoch as its key, as older versions require,
// and that no reload changes a key.
func TestReservedDiskKeepsItsKey(t *testing.T) {
	d := newDiskMove()
	expect := func(when string, disk int, want ids.Epoch) {
		if got := d.reservations[disk]; got != (reservationHolder{"node1", want}) {
			d.violationf("%s, disk %d is held by %v and not with the key %d", when, disk, got, want)
		}
	}
	epoch := d.ledger.head.Group("db").Epoch
	expect("after the start", 1, epoch)
	d.reloadFromSnapshot(d.node1)
	expect("after a reload", 1, epoch)
	d.dropRecordedKeys()
	d.reloadFromSnapshot(d.node1)
	expect("after an upgrade", 1, epoch)
	d.apply(d.moved(1))
	key := d.reservations[webDisk].epoch
	d.reloadFromSnapshot(d.node1)
	expect("after a move and a reload", 1, epoch)
	expect("after a move and a reload", webDisk, key)
	d.reportViolations(t, 1)
}

// TestReservedDiskSurvivesDowngrade checks that a group runs again without an operator after a version that always uses the
// epoch has failed to adopt a disk with a later key. A daemon that finds no keys in its record behaves like that version.
func TestReservedDiskSurvivesDowngrade(t *testing.T) {
	for name, standby := range map[string][]ids.Node{"other nodes can run it": nil, "no other node can run it": {"node2", "node3"}} {
		t.Run(name, func(t *testing.T) {
			d := newDiskMove()
			d.apply(d.moved(1))
			for _, n := range standby {
				d.submitOperatorCommand(state.NodeMode{Node: n, Standby: true, Operator: "root"})
			}
			d.run(2 * time.Second)
			key := d.reservations[webDisk].epoch
			if epoch := d.ledger.head.Group("db").Epoch; key <= epoch {
				d.violationf("the key %d is not above the epoch %d, so the test proves nothing", key, epoch)
			}
			d.dropRecordedKeys()
			d.issuedKeys = nil // The older version asks for the epoch although it is too low, and the disk refuses it.
			d.reloadFromSnapshot(d.node1)
			d.run(30 * time.Second)
			g := d.ledger.head.Group("db")
			if why := d.groupProblem(g); why != "" || g.Epoch <= key || d.stats.Fences != 0 {
				d.violationf("db does not run under an epoch above %d without a fence: %s (%s)", key, why, d.describePlan("db"))
			}
			d.reportViolations(t, 1)
		})
	}
}
