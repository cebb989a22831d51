//go:build integration && slow

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// siteScript is the init script of siteMain. It records each start, and a restart cures /run/site.sick.
const siteScript = `#!/bin/sh
running() { [ -e /run/site.pid ] && kill -0 "$(cat /run/site.pid)"; }
case $1 in
start) running && exit; rm -f /run/site.sick; echo start >>/run/site.starts; /proc/1/exe ` + argSite + ` >/dev/null 2>&1 & echo $! >/run/site.pid ;;
stop) ! running || kill "$(cat /run/site.pid)"; rm -f /run/site.pid ;;
status) running || exit 3 ;;
*) exit 2 ;;
esac
`

// TestBuiltInChecks checks that the built-in health checks restart and move a group, and that editing them, even
// wrongly, does not interrupt its service. No node may be fenced.
func TestBuiltInChecks(t *testing.T) {
	const (
		fast         = ", interval: 200ms, fall: 2}\n"
		health       = "      - {http: 'http://127.0.0.1:8080/health', name: site, expect: ready, start_timeout: 4s" + fast
		precondition = "      - {command: 'test ! -e /run/unfit', name: fit, precondition: true" + fast
		clone        = "      - {command: [test, '!', -e, /run/degraded], name: sound, clone: true" + fast
	)
	mistyped := strings.Replace(health, "/health", "/helth", 1)
	file := func(checks string) string {
		return expiryClusterFile(ipResource(cluster.VIP+"/24") + "      - script: /etc/picket/scripts/site\n        may_run_twice: true\n    checks:\n" + checks)
	}
	tc := newCluster(t, func(o *cluster.Options) { o.File = expiryClusterFile(ipResource(cluster.VIP + "/24")) })
	starts := func(s *scenario) int { return strings.Count(s.readNodeFile(s.owner, "/run/site.starts"), "start") }
	awaitWhy := func(s *scenario, text string) {
		s.Helper()
		s.poll(func() string {
			out, err := s.PicketQuiet(s.ctx, "node1", "why", cluster.WebGroup)
			if s.must(err); !strings.Contains(strings.Join(strings.Fields(out.Stdout), " "), text) { // The lines are wrapped.
				return "picket why does not mention " + text + ":\n" + out.Stdout
			}
			s.Log(out.Stdout)
			return ""
		})
	}
	awaitChecks := func(s *scenario) cluster.Status {
		s.Helper()
		s.runPicket("node1", "wait", "healthy", "--timeout", settleTimeout.String())
		return s.awaitHealthy()
	}
	tc.runScenario("edits do not interrupt the service", func(s *scenario) {
		s.setFileOnAllNodes("scripts/site", siteScript)
		s.applyConfig(file(""))
		s.retryShell(s.owner, "test -e /run/site.pid")
		s.applyConfig(file(health + precondition + clone))
		awaitChecks(s)
		s.writeNodeFile("node1", "/run/mistyped.yaml", file(mistyped+strings.Replace(precondition, "unfit", "unsuited", 1)))
		out, err := s.PicketChecked(s.ctx, "node1", "apply", "/run/mistyped.yaml", "--force")
		if s.must(err); !strings.Contains(out.Stdout+out.Stderr, "HTTP status 404") {
			s.Errorf("apply does not warn of the mistyped check:\n%s%s", out.Stdout, out.Stderr)
		}
		s.Log(out.Stdout, out.Stderr)
		awaitWhy(s, "HTTP status 404")
		s.applyConfig(file(health + precondition + clone))
		s.assertNotMoved(awaitChecks(s))
		if s.assertNoOutage(); starts(s) != 1 {
			s.Errorf("the service was started %d times", starts(s))
		}
	})
	tc.runScenario("a failed check restarts the service", func(s *scenario) {
		s.runOn(s.owner, "touch", "/run/site.sick")
		s.pollUntil("the service has been restarted", func() bool { return starts(s) == 2 })
		s.assertNotMoved(s.awaitStatus("the group is running", isWebRunning))
		s.assertNoOutage()
		s.runPicket("node1", "group", "cleanup", cluster.WebGroup)
	})
	tc.runScenario("failed probes and repairs are visible on other nodes", func(s *scenario) {
		s.applyConfig(file(strings.Replace(health, "fall: 2", "fall: 1000", 1) + precondition + clone))
		awaitChecks(s)
		s.runOn(s.owner, "touch", "/run/site.sick")
		s.awaitStatus("the probes fail", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).Reason.Code == "PROBE_FAILED" })
		awaitWhy(s, "| sick")
		s.runOn(s.owner, "rm", "/run/site.sick")
		awaitChecks(s)
		s.applyConfig(file(health + precondition + clone))
		s.runOn(s.owner, "ip", "address", "del", cluster.VIP+"/24", "dev", "eth0")
		s.pollUntil("node3 lists the repair", func() bool { return strings.Contains(s.runPicket("node3", "status", "--json"), "RESOURCE_PUT_BACK") })
	})
	tc.runScenario("a failed precondition moves the group", func(s *scenario) {
		s.runOn("node1", "touch", "/run/unfit")
		s.runOn("node2", "touch", "/run/unfit")
		s.awaitWebOwner(isNode("node3"))
		s.runOn("node2", "test", "!", "-e", "/run/site.starts")
		s.runOn("node1", "rm", "/run/unfit")
		s.runOn("node2", "rm", "/run/unfit")
		s.runPicket("node1", "group", "cleanup", cluster.WebGroup)
		s.assertNoFencing()
	})
	tc.runScenario("a repaired precondition ends the backoff", func(s *scenario) {
		everywhere := func(argv ...string) {
			for _, n := range []string{"node1", "node2", "node3"} {
				s.runOn(n, argv...)
			}
		}
		failedStarts := func() int { return strings.Count(s.eventLog(), "[START_FAILED_HERE]") }
		before := failedStarts()
		everywhere("touch", "/run/unfit")
		// After four failures, the backoff of a node is 40 seconds. The owner's first failure is a health check, not a start.
		s.awaitStatusWithin(2*time.Minute, "each node has failed four times", func(cluster.Status) bool { return failedStarts() >= before+11 })
		everywhere("rm", "/run/unfit")
		s.pollUntil("the group is running", func() bool {
			why := strings.Join(strings.Fields(s.runPicket("node1", "why", cluster.WebGroup)), " ")
			if strings.Contains(why, "next attempt on that node is in 2s") {
				s.Fatalf("the backoff has run its course:\n%s", why)
			}
			return isWebRunning(s.awaitStatus("the status is known", func(cluster.Status) bool { return true }))
		})
		s.runPicket("node1", "group", "cleanup", cluster.WebGroup)
		s.runPicket("node1", "group", "move", cluster.WebGroup, "--to", "node3") // The next scenario begins there.
		s.awaitWebOwner(isNode("node3"))
		s.runPicket("node1", "group", "cleanup", cluster.WebGroup)
	})
	tc.runScenario("a cloned check moves the group only to a better node", func(s *scenario) {
		for _, n := range []string{"node1", "node2", "node3"} {
			s.runOn(n, "touch", "/run/degraded")
			s.awaitStatus("the check has failed on "+n, func(st cluster.Status) bool {
				for _, c := range st.Conditions {
					if c.Code == "COPY_FAILED" && strings.Contains(c.Text, n) {
						return true
					}
				}
				return false
			})
		}
		s.assertNotMoved(s.awaitStatus("the group is running", isWebRunning))
		s.Log(s.runPicket("node1", "why", cluster.WebGroup))
		s.runOn("node2", "rm", "/run/degraded")
		s.awaitWebOwner(isNode("node2"))
		s.runOn("node1", "rm", "/run/degraded")
		s.runOn("node3", "rm", "/run/degraded")
	})
	tc.runScenario("a check that fails everywhere is explained", func(s *scenario) {
		s.runPicket("node1", "group", "stop", cluster.WebGroup)
		s.awaitStatus("the group has stopped", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "stopped" })
		s.applyConfig(file(strings.Replace(mistyped, "4s", "1s", 1)))
		_, err := s.PicketQuiet(s.ctx, "node1", "group", "start", cluster.WebGroup)
		s.must(err)
		awaitWhy(s, "HTTP status 404")
		s.applyConfig(file(health))
		s.awaitStatus("the group is running", isWebRunning)
		s.assertNoFencing()
	})
}
