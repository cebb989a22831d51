//go:build integration

package e2e

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// drainResult is the outcome of "picket node drain" or "picket node undrain".
type drainResult struct {
	node    string
	exit    int
	stderr  string
	Changed bool `json:"changed"`
	Error   struct {
		Code string `json:"code"`
	} `json:"error"`
}

// runNodeCommand runs "picket node" with the given arguments on node. It may be called from any goroutine.
func (s *scenario) runNodeCommand(node string, args ...string) drainResult {
	// A drain has its own timeout, and may wait for other nodes for longer than Cluster.Picket allows.
	out, err := s.Lab.Run(s.ctx, node, slices.Concat([]string{"picket", "node"}, args, []string{"--json"})...)
	r := drainResult{node: node, exit: out.Code, stderr: out.Stderr}
	if err == nil {
		err = json.Unmarshal([]byte(out.Stdout), &r)
	}
	if err != nil {
		s.Errorf("picket node %s on %s: %v: %+v", args, node, err, out)
	}
	return r
}

// assertNodeCommand runs a command like runNodeCommand, and checks that it succeeds and whether it changed anything.
func (s *scenario) assertNodeCommand(changed bool, node string, args ...string) {
	s.Helper()
	if r := s.runNodeCommand(node, args...); r.exit != 0 || r.Changed != changed {
		s.Fatalf("picket node %s: %+v; want success, with changed %t", args, r, changed)
	}
}

// assertDrainFails checks the exit code and the reason code of a drain of node.
func (s *scenario) assertDrainFails(exit int, code, node string, flags ...string) {
	s.Helper()
	if r := s.runNodeCommand(node, append([]string{"drain"}, flags...)...); r.exit != exit || r.Error.Code != code {
		s.Fatalf("picket node drain %s: %+v; want exit code %d and %s", flags, r, exit, code)
	}
}

// awaitStopObstacle waits until the status gives code as the reason why node is not safe to stop. If code is "", it
// waits until the node is safe to stop.
func (s *scenario) awaitStopObstacle(node, code string) {
	s.Helper()
	s.awaitStatus(node+" is safe to stop, except for: "+code, func(st cluster.Status) bool {
		n := st.NodeNamed(node)
		return n.SafeToStop == (code == "") && n.NotSafeToStop.Code == code
	})
}

func (s *scenario) shutDown(node string) {
	s.must(s.Lab.StopDaemon(s.ctx, node))
	s.must(s.Lab.SetPower(s.ctx, node, false))
}

func (s *scenario) awaitDrainReleased() {
	s.Helper()
	s.awaitStatus("no node holds the drain lock", func(st cluster.Status) bool { return st.IsCurrent() && st.Drain.Node == "" })
}

// testRollingReboot has all nodes ask for a drain at once, and reboots each as soon as its command succeeds.
func testRollingReboot(s *scenario) {
	results := make(chan drainResult, len(s.Nodes))
	for _, n := range s.Nodes {
		go func() { results <- s.runNodeCommand(n, "drain", "--timeout", "4m") }()
	}
	for range s.Nodes {
		r := <-results
		if r.exit != 0 || !r.Changed {
			s.Fatalf("the drain failed: %+v", r)
		}
		st, err := s.StatusFromNode(s.ctx, r.node)
		s.must(err)
		for _, n := range st.Nodes {
			if n.State != "online" || n.Drained != (n.Name == r.node) {
				s.Errorf("%s may go down, and %s is %s, with drained %t", r.node, n.Name, n.State, n.Drained)
			}
		}
		for _, g := range st.Groups {
			if g.State != "running" || g.Owner == r.node || st.Leader == r.node {
				s.Errorf("%s may go down, but %s leads and group %s is %s on %s", r.node, st.Leader, g.Name, g.State, g.Owner)
			}
		}
		s.shutDown(r.node)
		if len(results) > 0 {
			s.Errorf("another drain ended before %s was back", r.node)
		}
		s.healFaults()
	}
	s.awaitDrainReleased()
	s.assertNoFencing()
	for _, code := range []string{"MAJORITY_LEAVES", "LEASE_LOST", "DRAIN_SUSPENDED"} {
		if strings.Contains(s.eventLog(), code) {
			s.Errorf("an event has the code %s", code)
		}
	}
}

// TestDrain checks the drain lock in a three-node cluster.
func TestDrain(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("all nodes ask at once", testRollingReboot)
	tc.runScenario("the holder is away", func(s *scenario) {
		holder, other := s.otherMembers()[0], s.otherMembers()[1]
		s.assertNodeCommand(true, holder, "drain")
		s.assertNodeCommand(false, other, "drain", holder)
		s.runPicket(holder, "reload")

		// The lock survives the loss of the leader, and the holder learns that it is needed.
		leader := s.awaitStatus("another node leads", func(st cluster.Status) bool { return st.IsCurrent() && st.Leader != holder }).Leader
		third := slices.DeleteFunc([]string{s.owner, other}, func(n string) bool { return n == leader })[0]
		s.must(s.Lab.StopDaemon(s.ctx, leader))
		s.awaitStatus("the status warns", func(st cluster.Status) bool { return hasCondition(st, "DRAIN_UNSAFE") && st.Drain.Node == holder })
		s.assertDrainFails(4, "UNSAFE_QUORUM", holder, "--no-wait")
		s.assertDrainFails(4, "DRAIN_HELD", third, "--no-wait")
		s.healFaults()
		s.assertNodeCommand(false, holder, "drain")

		s.shutDown(holder)
		s.awaitStopObstacle(third, "DRAIN_HELD")
		s.assertNodeCommand(true, third, "undrain", holder)
		s.assertNodeCommand(false, third, "undrain", holder)
		s.awaitStopObstacle(third, "UNSAFE_QUORUM")
		s.assertDrainFails(7, "UNSAFE_QUORUM", third, "--timeout", "300ms")
		s.assertNoFencing()
	})
	tc.runSlowScenario("the move fails", func(s *scenario) {
		s.setFileOnAllNodes("scripts/picky", "#!/bin/sh\ncase $1 in start) [ ! -e /run/refuse ] && touch /run/picky;; stop) rm -f /run/picky;; "+
			"status) [ -e /run/picky ] || exit 3;; esac\n")
		s.applyConfig(clusterFile(s.Nodes, "", "") + "  picky: {nodes: [node1, node2], resources: [{script: /etc/picket/scripts/picky}]}\n")
		runsOnNode1 := func(st cluster.Status) bool {
			g := st.Group("picky")
			return g.State == "running" && g.Owner == "node1"
		}
		s.awaitStatus("picky runs on node1", runsOnNode1)
		s.runOn("node2", "touch", "/run/refuse")
		s.assertDrainFails(8, "DRAIN_SUSPENDED", "node1")
		s.awaitDrainReleased()
		s.awaitStatus("picky is back on node1", runsOnNode1)
		s.assertDrainFails(4, "UNSAFE_GROUP", "node1", "--no-wait")

		s.assertNodeCommand(true, "node1", "drain", "--allow-down", "picky", "--keep")
		s.shutDown("node1")
		s.healFaults()
		s.awaitStatus("node1 is back and still drained", func(st cluster.Status) bool { n := st.NodeNamed("node1"); return n.State == "online" && n.Drained })
		s.assertNodeCommand(true, "node3", "online", "node1")
		s.awaitStatus("picky is back on node1", runsOnNode1)
		s.applyConfig(clusterFile(s.Nodes, "", ""))
	})
}
