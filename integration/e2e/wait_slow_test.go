//go:build integration && slow

package e2e

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestWait checks "picket wait" and --wait against real daemons. Each assertion follows its command immediately,
// so a command that returns early fails the test.
func TestWait(t *testing.T) {
	tc := newCluster(t)
	const web = cluster.WebGroup
	tc.runStep("apply", func(s *scenario) {
		s.runForJSON(0, "node2", "group", "move", web, "--to", "node1", "--wait")
		s.setFileOnAllNodes("scripts/app", gatedScript)
		s.writeNodeFile("node2", "/etc/picket/new.yaml", clusterFile(s.Nodes, "", "")+"      - script: /etc/picket/scripts/app\n")
		s.runForJSON(0, "node2", "apply", "/etc/picket/new.yaml", "--wait")
		s.assertAppOnlyOn("node1")
		s.runForJSON(0, "node3", "wait", "healthy")
		s.runForJSON(7, "node3", "wait", "group", web, "--on", "node2", "--timeout", "0")
	})
	tc.runStep("restart-stop-start", func(s *scenario) {
		s.runForJSON(0, "node2", "group", "restart", web, "--wait")
		if starts := strings.Fields(s.readNodeFile("node1", "/run/starts")); len(starts) != 2 {
			s.Errorf("the service was started %d times, want 2", len(starts))
		}
		s.writeNodeFile("node1", "/etc/picket/hold", "x")
		// A follower that has not applied the command when the timeout expires exits with code 3.
		leader := s.awaitStatus("there is a leader", cluster.Status.IsCurrent).Leader
		s.runForJSON(7, leader, "group", "stop", web, "--wait", "--timeout", "100ms")
		if s.runForJSON(7, "node3", "group", "stop", web, "--wait", "--timeout", "0").Changed {
			s.Error("the repeated stop reports a change")
		}
		s.runOn("node1", "rm", "/etc/picket/hold")
		s.runForJSON(0, "node3", "group", "stop", web, "--wait")
		s.assertAppOnlyOn("")
		s.runForJSON(0, "node3", "group", "start", web, "--wait")
		s.assertAppOnlyOn("node1")
	})
	tc.runStep("failed-move", func(s *scenario) {
		s.writeNodeFile("node2", "/etc/picket/broken", "x")
		if to := s.runForJSON(8, "node3", "group", "move", web, "--wait").To; to != "node2" {
			s.Errorf("the target is %q, want node2", to)
		}
		s.assertAppOnlyOn("node1")
		s.runOn("node2", "rm", "/etc/picket/broken")
		s.runForJSON(0, "node3", "group", "cleanup", web, "--wait")
	})
	online := func(s *scenario) {
		for _, n := range s.Nodes {
			s.runForJSON(0, n, "node", "online", n, "--wait")
		}
		s.assertAppOnlyOn("node1")
	}
	tc.runStep("standby-of-all-nodes", func(s *scenario) {
		s.writeNodeFile("node1", "/etc/picket/hold", "x") // The group is still stopping when the last command arrives.
		for _, n := range s.Nodes {
			if down := s.runForJSON(0, n, "node", "standby", n).Down; slices.Contains(down, web) != (n == "node3") {
				s.Errorf("standby of %s reports these groups as down: %v", n, down)
			}
		}
		s.runOn("node1", "rm", "/etc/picket/hold")
		s.runForJSON(7, "node3", "node", "standby", "node3", "--wait", "--timeout", "200ms")
		online(s)
	})
	tc.runStep("standby-of-all-nodes-at-once", func(s *scenario) {
		var wg sync.WaitGroup
		down := make([][]string, len(s.Nodes))
		for i, n := range s.Nodes {
			wg.Go(func() { down[i] = s.runForJSON(0, n, "node", "standby", n).Down })
		}
		if wg.Wait(); !slices.Contains(slices.Concat(down...), web) {
			s.Errorf("no command reports that %s is down", web)
		}
		online(s)
	})
	tc.runStep("node-away", func(s *scenario) {
		s.runForJSON(0, "node3", "wait", "safe-to-stop")
		s.must(s.Lab.StopDaemon(s.ctx, "node3"))
		// node3 may have been the leader. The short timeouts below leave no time for an election.
		s.runForJSON(0, "node1", "wait", "node", "node2")
		missing := s.runForJSON(7, "node1", "wait", "healthy", "--timeout", "1s").Missing
		if len(missing) == 0 || missing[0].Subject != "node3" {
			s.Errorf("got %+v, want node3 to be missing", missing)
		}
		s.runForJSON(7, "node1", "wait", "safe-to-stop", "node2", "--timeout", "0")
		s.runForJSON(3, "node3", "wait", "node", "--timeout", "0")
		var wg sync.WaitGroup
		wg.Go(func() { s.runForJSON(0, "node3", "wait", "healthy") }) // It begins before its daemon does.
		defer wg.Wait()
		s.must(s.Lab.StartDaemon(s.ctx, "node3"))
	})
	tc.runScenario("partition", func(s *scenario) {
		s.isolate("node3", netlab.Both)
		// The failure detector has not noticed yet, and node3 still has a log in which all is well.
		s.runForJSON(7, "node1", "wait", "healthy", "--timeout", "10s")
		s.runForJSON(3, "node3", "wait", "group", web, "--timeout", "0")
	})
	tc.runScenario("standby-and-ban", func(s *scenario) {
		s.runForJSON(0, "node1", "node", "standby", "node1", "--wait")
		s.assertAppOnlyOn("node2")
		s.runForJSON(0, "node1", "group", "ban", web, "--node", "node2", "--wait")
		s.assertAppOnlyOn("node3")
		s.runForJSON(0, "node1", "wait", "healthy")
		s.runForJSON(0, "node1", "group", "unban", web, "--wait")
		s.runForJSON(0, "node1", "node", "online", "node1", "--wait")
	})
	tc.runScenario("drain", func(s *scenario) {
		s.runPicket(s.owner, "node", "drain")
		s.runForJSON(0, s.owner, "wait", "healthy")
		s.runForJSON(7, s.otherMembers()[0], "wait", "safe-to-stop", "--timeout", "0")
		s.runForJSON(0, s.owner, "node", "undrain", "--wait")
	})
	tc.runScenario("failed-start", func(s *scenario) {
		s.runForJSON(0, "node1", "group", "stop", web, "--wait")
		s.setFileOnAllNodes("broken", "x")
		s.runForJSON(8, "node1", "group", "start", web, "--wait")
		s.setFileOnAllNodes("broken", "")
		s.runForJSON(0, "node1", "group", "cleanup", web, "--wait")
	})
	tc.runScenario("rotate", func(s *scenario) {
		s.runForJSON(0, "node2", "key", "rotate", "--wait")
		s.runForJSON(0, "node2", "ca", "rotate", "--wait")
	})
	tc.runScenario("fence", func(s *scenario) {
		other := s.otherMembers()[0]
		s.runForJSON(0, other, "node", "fence", s.owner, "--wait")
		s.assertFencedOnce(s.owner)
		s.runForJSON(0, other, "wait", "group", web, "--timeout", "0")
		s.runForJSON(0, other, "wait", "healthy")
	})
}
