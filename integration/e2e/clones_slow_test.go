//go:build integration && slow

package e2e

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestClones checks that clones run on every node in the configured order, and that a virtual IP that depends
// on them runs only where they are healthy.
func TestClones(t *testing.T) {
	const proxy, crash = "/etc/picket/scripts/proxy", "touch /run/proxy.broken; kill $(cat /run/proxy.pid)"
	tc := newCluster(t)
	file := clusterFile(tc.Nodes, "", proxyGroup)
	tc.runScenario("start", func(s *scenario) {
		s.setFileOnAllNodes("scripts/cache", cloneScript)
		s.setFileOnAllNodes("scripts/proxy", cloneScript)
		s.runOn("node2", "/etc/picket/scripts/cache", "start")
		s.applyConfig(file)
		s.awaitCloneActions("+cache +proxy", s.Nodes...)
		s.assertNotMoved(s.awaitHealthy())
		if output := s.runPicketRefused("node1", "group", "restart", "proxy"); !strings.Contains(output, "one node at a time") {
			s.Errorf("group restart says: %s", output)
		}
	})
	tc.runScenario("one fails", func(s *scenario) {
		s.runOn(s.owner, "sh", "-c", crash)
		s.awaitWebOwner(isNotNode(s.owner))
		s.awaitStatus("the failure is told", func(st cluster.Status) bool {
			c, _ := st.FindCondition("COPY_FAILED", "")
			return strings.Contains(c.Text, "it is broken")
		})
		s.runPicketRefused(s.owner, "group", "move", cluster.WebGroup, "--to", s.owner)
		s.runOn(s.owner, "rm", "/run/proxy.broken")
		s.awaitCloneActions("-proxy +proxy", s.owner)
		s.awaitCloneActions("", s.otherMembers()...)
	})
	tc.runScenario("standby", func(s *scenario) {
		s.runPicket(s.owner, "node", "standby", s.owner)
		s.awaitCloneActions("-proxy -cache", s.owner)
		s.awaitWebOwner(isNotNode(s.owner))
		s.runForJSON(0, s.owner, "wait", "healthy")
		s.runPicket(s.owner, "node", "online", s.owner)
		s.awaitCloneActions("+cache +proxy", s.owner)
	})
	tc.runScenario("stop", func(s *scenario) {
		s.runPicket(s.owner, "group", "stop", "proxy")
		s.awaitCloneActions("-proxy -cache", s.Nodes...)
		s.awaitStatus("the address waits", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "stopped" })
		s.runPicket(s.owner, "group", "start", "proxy")
		s.awaitCloneActions("+cache +proxy", s.Nodes...)
	})
	tc.runScenario("all fail", func(s *scenario) {
		for _, n := range append(s.otherMembers(), s.owner) {
			s.runOn(n, "sh", "-c", crash)
			s.awaitCloneActions("-proxy", n)
		}
		s.assertNotMoved(s.awaitStatus("the failures are told", func(st cluster.Status) bool { return hasCondition(st, "COPY_FAILED") }))
		for _, n := range s.Nodes {
			s.runOn(n, "rm", "/run/proxy.broken")
			s.awaitCloneActions("+proxy", n)
		}
	})
	tc.runScenario("unmanaged", func(s *scenario) {
		n := s.otherMembers()[0]
		s.runPicket(n, "group", "unmanage", "proxy")
		s.runOn(n, proxy, "stop")
		s.poll(func() string {
			if !strings.Contains(s.eventLog(), "picket may not start resources on that node") {
				return "the stop by hand is seen"
			}
			return ""
		})
		s.awaitCloneActions("-proxy", n)
		s.runPicket(n, "group", "manage", "proxy")
		s.awaitCloneActions("+proxy", n)
	})
	tc.runScenario("daemon", func(s *scenario) {
		was := s.before.NodeNamed(s.owner).Incarnation
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.must(s.Lab.StartDaemon(s.ctx, s.owner))
		s.awaitStatus("it is back", func(st cluster.Status) bool { return st.NodeNamed(s.owner).Incarnation != was })
		s.assertNotMoved(s.awaitHealthy())
		s.awaitCloneActions("", s.owner)
		s.must(s.Lab.StopDaemon(s.ctx, s.owner))
		s.awaitCloneActions("-proxy -cache", s.owner)
		s.must(s.Lab.StartDaemon(s.ctx, s.owner))
		s.awaitCloneActions("+cache +proxy", s.owner)
	})
	tc.runScenario("a plain resource, and gone", func(s *scenario) {
		owner := s.before.Group("proxy").Owner
		others := slices.DeleteFunc(slices.Clone(s.Nodes), isNode(owner))
		s.applyConfig(strings.Replace(file, "proxy, clone: true", "proxy", 1))
		s.awaitCloneActions("-proxy +proxy", owner)
		s.awaitCloneActions("-proxy", others...)
		s.applyConfig(file)
		s.awaitCloneActions("-proxy +proxy", owner)
		s.awaitCloneActions("+proxy", others...)
		s.applyConfig(clusterFile(tc.Nodes, "", ""))
		s.awaitCloneActions("-proxy -cache", s.Nodes...)
	})
	tc.runScenario("an agent in the group of the address", func(s *scenario) {
		const state = "/run/resource-agents/Dummy-Dummy.state"
		if _, err := os.Stat("/usr/lib/ocf/resource.d/heartbeat/Dummy"); err != nil {
			s.Skip("needs Debian's resource-agents (make test provides it)")
		}
		s.applyConfig(prependResource(clusterFile(tc.Nodes, "", ""), "{ocf: heartbeat:Dummy, clone: true, monitor: 500ms}"))
		for _, n := range s.Nodes {
			s.retryShell(n, "test -e "+state)
		}
		s.poll(func() string {
			if strings.Count(s.eventLog(), "[COPY_READY]") < len(s.Nodes) {
				return "all clones are ready"
			}
			return ""
		})
		s.assertNotMoved(s.awaitHealthy())
		s.runOn(s.owner, "rm", state)
		s.retryShell(s.owner, "test -e "+state)
	})
	tc.runScenario("no fence device", func(s *scenario) {
		s.applyConfig(cluster.WithAddressExpiry(clusterFile(tc.Nodes, "", "")) + proxyGroup)
		s.awaitCloneActions("+cache +proxy", s.Nodes...)
		dead := s.awaitHealthy().Group("proxy").Owner
		s.must(s.Lab.SetPower(s.ctx, dead, false))
		s.awaitStatusWithin(settleTimeout, "nothing is held for the clones", func(st cluster.Status) bool {
			g := st.Group("proxy")
			return g.State == "running" && g.Owner != dead
		})
		s.awaitWebOwner(isNotNode(dead))
		s.assertNoPowerCommands("")
	})
}
