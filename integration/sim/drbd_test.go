package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// addDRBD turns the database into a DRBD resource on two nodes, with a file system.
func addDRBD(c *state.Config) {
	g, life := &c.Groups[0], c.Timing.AddressLifetime()
	mount := filesystemResource("/srv/drbd", "/dev/drbd_z")
	mount.Disks = &state.ReservedDisks{Devices: []string{string(dataResource)}, Life: life, Replicated: true}
	g.Nodes, g.Resources = g.Nodes[:2], slices.Insert(slices.Clone(g.Resources), 1, mount)
	g.Resources[0].OCF = &state.OCFResource{Provider: "sim", Agent: "drbd", Params: []state.Param{{Name: "drbd_resource", Value: "r0"}}}
}

// TestDRBDAvailability checks the safety and availability rules for DRBD with 'proof: replication', amid all events of TestAvailability.
func TestDRBDAvailability(t *testing.T) {
	checkAvailability(t, func(seed uint64) Options {
		o := lastingOptions(seed, 1)
		o.Replicas, o.Detach, o.DRBD, o.Adjust = true, true, true, addDRBD
		return o
	}, 300058) // A leader that lost the witness vote had stopped serving long before it reset itself.
}

// TestFencingByReplicationOfDRBD checks that a former primary resets itself and becomes a secondary, but only once that is harmless.
func TestFencingByReplicationOfDRBD(t *testing.T) {
	const pair = "the witness store of two nodes is down"
	block := func(w *World, name ids.Group, on bool) {
		c := w.ledger.head.Config
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Name, c.Groups[0].OnStopFail = name, ""
		if on {
			c.Groups[0].OnStopFail = state.OnStopFailBlock
		}
		sortGroups(&c)
		w.applyConfig(c)
	}
	wantAdvice := map[string]string{
		"maintenance mode":                         "does not reset itself in maintenance mode",
		"a renamed group with on_stop_fail: block": "on_stop_fail keeps it",
		pair: "quorum would be lost",
		"on_stop_fail: block, and a daemon without a record": "on_stop_fail keeps it",
		"quorum needs the node":                              "quorum would be lost",
	}
	for name, prevent := range map[string]func(w *World, on bool){
		"maintenance mode": func(w *World, on bool) {
			if on {
				w.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"})
			} else {
				w.submitOperatorCommand(state.NodeMode{Node: "node1", Operator: "root"})
			}
		},
		"a renamed group with on_stop_fail: block": func(w *World, on bool) { block(w, "db-new", on) },
		pair: func(w *World, on bool) { w.witnessStoreAt(defaultStore).unavailable = on },
		"on_stop_fail: block, and a daemon without a record": func(w *World, on bool) {
			m := w.machine("node1")
			m.runRecord, m.hasRunRecord = nil, false
			block(w, dataGroup, on)
		},
		"quorum needs the node": func(w *World, on bool) {
			if on {
				w.machine("node3").powerOff("power cut")
			} else {
				w.machine("node3").powerOn(0)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := Options{Groups: 2, Failback: true, Expiry: true, NoFence: true, Replicas: true, Detach: true, DRBD: true}
			o.Adjust = func(c *state.Config) {
				addDRBD(c)
				c.Groups[1].Nodes = c.Groups[0].Nodes // This group would fail back to the former primary.
			}
			if name == pair {
				o.Pair = defaultStore
			}
			w := newWorld(1, o)
			w.start()
			w.run(10 * time.Second)
			w.elect("node2")
			m := w.machine("node1")
			boot := m.boot
			m.killDaemon()
			w.run(20 * time.Second)
			if w.machine("node2").running[drbdMount] == nil || !m.isMountSuspended() {
				w.violationf("the group has not failed over: %s", w.describePlan(dataGroup))
			}
			if name == pair { // node2 holds the vote until it has been replaced, so let that happen first.
				block(w, dataGroup, true)
				m.startDaemon()
				w.run(time.Minute)
				prevent(w, true)
				w.run(time.Minute)
				block(w, dataGroup, false)
			}
			prevent(w, true)
			w.run(time.Second)
			m.startDaemon()
			w.run(30 * time.Second)
			if m.boot != boot {
				w.violationf("the former primary has reset itself too early")
			}
			if advice := w.describeAllAdvice(); !strings.Contains(advice, wantAdvice[name]) {
				w.violationf("the status does not say what postpones the reset: %s", advice)
			}
			prevent(w, false)
			w.run(time.Minute)
			if m.boot == boot || !w.isDatabaseServed() || len(w.ledger.head.Replica(dataResource).Complete) != 2 {
				w.violationf("the former primary has not become a secondary")
			}
			w.reportViolations(t, 1)
		})
	}
}

// TestSuspendedPrimaryOutlastsShutdown checks that the log remembers a former primary whose daemon is stopped, although that daemon
// knows of no group.
func TestSuspendedPrimaryOutlastsShutdown(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Expiry: true, NoFence: true, Replicas: true, Detach: true, DRBD: true, Adjust: addDRBD})
	w.start()
	w.run(10 * time.Second)
	w.elect("node2")
	m := w.machine("node1")
	m.killDaemon()
	w.run(20 * time.Second)
	w.submitOperatorCommand(state.NodeMaintenance{Node: "node1", Operator: "root"})
	w.run(time.Second)
	m.runRecord, m.hasRunRecord = nil, false
	m.startDaemon()
	m.proc.audit.grantAppliedAt = map[ids.Epoch]time.Duration{}
	m.proc.audit.stopRequested = map[ids.Group]bool{dataGroup: true} // In maintenance mode, this process must stop nothing.
	w.run(30 * time.Second)
	m.proc.deliverSIGTERM()
	w.run(30 * time.Second)
	if m.proc != nil || !m.isMountSuspended() || len(w.ledger.head.FormerOwners) != 1 {
		w.violationf("daemon running: %t, writes suspended: %t, former owners: %+v", m.proc != nil, m.isMountSuspended(), w.ledger.head.FormerOwners)
	}
	w.reportViolations(t, 1)
}

func (w *World) describeAllAdvice() (text string) {
	for _, c := range w.leader().core.View().Plan.Conditions {
		text += fmt.Sprintln(c.Reason.Code, c.Reason.Remedy())
	}
	return text
}
