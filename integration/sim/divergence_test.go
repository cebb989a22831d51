package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// corrupt changes the node's state without a log entry, both in memory and in its snapshot.
func (m *machine) corrupt() {
	m.w.tracef("fault: the state of %s is corrupted", m.name)
	m.w.corrupted = true
	s := m.proc.raft
	s.st.Nodes = slices.Clone(s.st.Nodes)
	s.st.Node(m.name).Standby = true
	s.compact()
}

func (w *World) reportsDivergence() bool {
	p := w.leader()
	return p != nil && slices.ContainsFunc(p.statusConditions(), func(c plan.Condition) bool { return c.Reason.Code == reason.StateDiverged })
}

// divergedWorld returns three nodes whose group runs on node1, after the state of node3 has diverged.
func divergedWorld(t *testing.T, seed uint64) *World {
	t.Helper()
	w := newWorld(seed, Options{Groups: 1, Sound: true})
	w.start()
	w.run(20 * time.Second)
	w.submitOperatorCommand(state.Move{Group: dataGroup, To: "node1", Operator: "root"})
	w.run(90 * time.Second)
	w.machines[2].corrupt()
	w.submitOperatorCommand(state.Cleanup{Group: dataGroup, Operator: "root"})
	w.run(3 * time.Second)
	if !w.reportsDivergence() || !w.isHealthy() {
		t.Fatalf("seed %d: the divergence must be reported, and stop no service:\n%s", seed, strings.Join(w.trace, "\n"))
	}
	return w
}

// TestDivergenceBlocksFailover checks that a divergence survives a restart of the daemon, and that it prevents
// fences and grants when the owner fails.
func TestDivergenceBlocksFailover(t *testing.T) {
	for seed := range uint64(3) {
		w := divergedWorld(t, seed)
		before := w.stats
		w.machines[2].killDaemon()
		w.machines[2].startDaemon() // The new process restores the corrupted snapshot.
		w.run(10 * time.Second)
		w.machines[0].setBroken(true)
		w.run(30 * time.Second)
		if w.stats.Fences != before.Fences || w.stats.Grants != before.Grants || !w.reportsDivergence() {
			w.violationf("a node was fenced or a group granted while the states differ, or the alarm has ended")
		}
		w.reportViolations(t, seed)
	}
}

// TestDivergenceBlocksGrants checks that no group is granted while the states differ, even if its owner is put
// on standby.
func TestDivergenceBlocksGrants(t *testing.T) {
	w := divergedWorld(t, 1)
	before := w.stats.Grants
	w.submitOperatorCommand(state.NodeMode{Node: "node1", Standby: true, Operator: "root"})
	w.run(20 * time.Second)
	if w.stats.Grants != before {
		w.violationf("a group was granted while the states differ")
	}
	w.reportViolations(t, 1)
}

// TestDivergenceEndsWithRejoin checks the recovery that the manual describes: the diverged node is shut down,
// reinstalled and joined again, after which failover works.
func TestDivergenceEndsWithRejoin(t *testing.T) {
	for seed := range uint64(3) {
		w := divergedWorld(t, seed)
		m := w.machines[2]
		m.proc.stopViaServiceManager()
		w.run(10 * time.Second)
		if w.reportsDivergence() {
			w.violationf("the alarm outlasts the clean shutdown of the node that differs")
		}
		w.reinstall(m)
		w.run(30 * time.Second)
		w.corrupted = false
		w.machines[0].setBroken(true)
		if _, served := w.measureOutage(time.Minute); !served || w.reportsDivergence() {
			w.violationf("there is no failover after the node has joined again")
		}
		w.reportViolations(t, seed)
	}
}
