package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

func keepFirstGroup(c *state.Config) {
	for i := range c.Groups {
		c.Groups[i].Nodes = c.Groups[0].Nodes
		shapeGroup(&c.Groups[i], i, 0, c.Timing)
	}
	c.Groups[0].KeepWithoutQuorum = true
}

// newKeptWorld returns a world in which node1 runs db, which is kept without quorum, and web, which needs fencing.
func newKeptWorld(drain time.Duration) (w *World, owner *machine, db *state.GroupConfig) {
	w = newWorld(1, Options{Groups: 2, Sound: true, ConnectionDrain: drain, Adjust: keepFirstGroup})
	w.start()
	w.run(10 * time.Second)
	w.submitOperatorCommand(state.Move{Group: "web", To: w.ledger.head.Group("db").Owner.Node, Operator: "root"})
	w.run(5 * time.Second)
	return w, w.machine(w.ledger.head.Group("db").Owner.Node), w.ledger.head.Config.Group("db")
}

func (w *World) unplugAllBut(m *machine) {
	for _, o := range w.machines {
		if o != m {
			o.pluggedIn = false
			o.powerOff("cord pulled")
		}
	}
}

// TestKeptGroupSurvivesNeighbor checks that a failed stop of another group does not reset a machine that keeps a group.
func TestKeptGroupSurvivesNeighbor(t *testing.T) {
	w, owner, db := newKeptWorld(0)
	owner.opFaults["stop web"] = "fail"
	w.unplugAllBut(owner)
	if w.run(time.Minute); !w.isServed(db) {
		w.violationf("db is down")
	}
	w.reportViolations(t, 1)
}

// TestKeptGroupSurvivesFailedRestart checks that a start that fails just after the loss of quorum is repeated.
func TestKeptGroupSurvivesFailedRestart(t *testing.T) {
	w, owner, db := newKeptWorld(0)
	owner.opFaults["start db"] = "fail"
	w.submitOperatorCommand(state.GroupRestart{Group: "db", Operator: "root"})
	for !owner.proc.audit.stopRequested["db"] && !w.shouldStop() && w.now < time.Minute {
		w.run(100 * time.Microsecond)
	}
	w.unplugAllBut(owner)
	w.run(10 * time.Second)
	clear(owner.opFaults)
	if w.run(time.Minute); !w.isServed(db) {
		w.violationf("db is down")
	}
	w.reportViolations(t, 1)
}

// TestKeptGroupAnswersAfterDrain checks that load balancers get a group back whose restart has to wait for quorum.
func TestKeptGroupAnswersAfterDrain(t *testing.T) {
	w, owner, _ := newKeptWorld(10 * time.Second)
	w.submitOperatorCommand(state.GroupRestart{Group: "db", Operator: "root"})
	w.run(time.Second)
	w.unplugAllBut(owner)
	if w.run(time.Minute); !owner.answers200("db") {
		w.violationf("the health endpoint withholds db")
	}
	w.reportViolations(t, 1)
}
