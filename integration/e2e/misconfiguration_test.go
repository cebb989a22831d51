//go:build integration && slow

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// lateScript is an LSB init script that starts only once its licence file exists. stuckScript has no process,
// fails to stop, and keeps reporting that it runs.
const (
	lateScript = `#!/bin/sh
case $1 in
start) [ -e /etc/picket/licence ] || { echo "the licence server does not answer" >&2; exit 1; }; touch /run/late ;;
stop) rm -f /run/late ;;
status) [ -e /run/late ] || exit 3 ;;
esac
`
	stuckScript = `#!/bin/sh
case $1 in
start) touch /run/stuck ;;
stop) [ -e /run/stuck ] && exit 1; exit 0 ;;
status) [ -e /run/stuck ] || exit 3 ;;
esac
`
)

// TestMisconfiguredGroup checks that a mistake in one group does not disrupt other groups, and causes no
// fencing except once after a failed stop.
func TestMisconfiguredGroup(t *testing.T) {
	tc := newCluster(t)
	file := clusterFile(tc.Nodes, "", "")
	group := func(script string) string {
		return file + "  app:\n    nodes: [node1, node2, node3]\n    stop_timeout: 10s\n" +
			"    resources: [{script: /etc/picket/scripts/" + script + "}]\n"
	}
	tc.runScenario("what it needs is not there yet", func(s *scenario) {
		s.setFileOnAllNodes("scripts/late", lateScript)
		s.applyConfig(group("late"))
		s.awaitStatus("app has failed on every node", func(st cluster.Status) bool { return appStatus(st).State == "failed" })
		s.setFileOnAllNodes("licence", "here")
		s.assertNotMoved(s.awaitStatus("app is tried again by itself", func(st cluster.Status) bool { return appStatus(st).State == "running" }))
		s.assertNoFencing()
		s.applyConfig(file)
		s.setFileOnAllNodes("licence", "")
	})
	tc.runScenario("added to a running group", func(s *scenario) {
		s.setFileOnAllNodes("scripts/late", lateScript)
		s.applyConfig(file + "      - script: /etc/picket/scripts/late\n")
		s.assertNotMoved(
			s.awaitStatus("web runs on without it, and says so", func(st cluster.Status) bool { return hasCondition(st, "ADDED_FAILED") }),
		)
		s.setFileOnAllNodes("licence", "here")
		s.assertNotMoved(s.awaitStatus("it runs, too", func(st cluster.Status) bool { return !hasCondition(st, "ADDED_FAILED") }))
		s.applyConfig(file)
		s.assertNoFencing()
		s.setFileOnAllNodes("licence", "")
	})
	tc.runScenario("its script is gone on the others", func(s *scenario) {
		s.setFileOnAllNodes("scripts/late", lateScript)
		s.setFileOnAllNodes("licence", "here")
		s.applyConfig(group("late"))
		owner := appStatus(s.awaitStatus("app runs", func(st cluster.Status) bool { return appStatus(st).State == "running" })).Owner
		for _, n := range s.Nodes {
			if n != owner {
				s.tryShell(n, "rm /etc/picket/scripts/late")
			}
		}
		s.must(cluster.PollUntil(s.ctx, 3*time.Minute, func() (string, error) {
			if out := s.runPicket(owner, "why", "app"); strings.Count(out, "[CANNOT_START_THERE]") < 2 {
				return out, nil
			}
			return "", nil
		}))
		out, err := s.PicketQuiet(s.ctx, owner, "simulate", "--lose", owner, "--json")
		if s.must(err); !regexp.MustCompile(`"down": \[\s*"app"`).MatchString(out.Stdout) {
			s.Errorf("the forecast does not know what status knows: %s", out.Stdout)
		}
		other := s.Nodes[(slices.Index(s.Nodes, owner)+1)%len(s.Nodes)]
		out, err = s.PicketQuiet(s.ctx, owner, "group", "move", "app", "--to", other)
		if s.must(err); !strings.Contains(out.Stderr, "it would not start on "+other) {
			s.Errorf("a service is stopped for a node that is known to lack it: %+v", out)
		}
		s.setFileOnAllNodes("scripts/late", lateScript)
		// The move succeeds at once because it does not rely on the earlier finding.
		s.runPicket(owner, "group", "move", "app", "--to", other)
		s.awaitStatus("app runs there", func(st cluster.Status) bool { return appStatus(st).State == "running" && appStatus(st).Owner == other })
		s.applyConfig(file)
		s.setFileOnAllNodes("licence", "")
	})
	tc.runScenario("never stops", func(s *scenario) { s.testUnstoppableGroup(group("stuck"), file) })
}

// testUnstoppableGroup twice moves a group that cannot be stopped. The first move gets the owner fenced, and
// the second only blocks the group. The arguments are the cluster configurations with and without that group.
func (s *scenario) testUnstoppableGroup(with, without string) {
	s.setFileOnAllNodes("scripts/stuck", stuckScript)
	s.applyConfig(with)
	appRuns := func(st cluster.Status) bool { return appStatus(st).State == "running" }
	for range 2 {
		owner := appStatus(s.awaitStatus("app runs", appRuns)).Owner
		s.awaitStatus("every node is up", func(st cluster.Status) bool {
			for _, n := range s.Nodes {
				if st.NodeNamed(n).State != "online" {
					return false
				}
			}
			return true
		})
		to := "node1"
		if owner == to {
			to = "node2"
		}
		s.runPicket(to, "group", "move", "app", "--to", to)
		if len(s.newFences()) == 0 {
			s.awaitStatus(owner+" is fenced for it", func(st cluster.Status) bool { return appStatus(st).Owner != owner && appRuns(st) })
		}
	}
	st := s.awaitStatus("app is blocked", func(st cluster.Status) bool { return hasCondition(st, "STOP_BLOCKED") })
	if list := s.newFences(); len(list) != 1 || list[0].Code != "STOP_FAILED" {
		s.Errorf("a group that never stops cost these their power: %+v", list)
	}
	s.runOn(appStatus(st).Owner, "rm", "/run/stuck") // Simulate an operator who stops the service manually.
	s.awaitStatus("app goes on where it was sent", appRuns)
	for _, n := range s.Nodes {
		s.runOn(n, "rm", "-f", "/run/stuck")
	}
	s.applyConfig(without)
}
