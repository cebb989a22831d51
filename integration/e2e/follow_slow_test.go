//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestFollowPatroni checks that a virtual IP without a fence device follows the primary that Debian's Patroni
// elects.
func TestFollowPatroni(t *testing.T) {
	requirePrograms(t, "patroni", "etcd", "psql", "curl")
	tc := newCluster(t)
	tc.runStep("switchovers", func(s *scenario) {
		s.startPatroniCluster(patroniFastestTiming)
		file := cluster.WithAddressExpiry(clusterFile([]string{"node1", "node2"}, "", ""))
		s.applyConfig(prependResource(file, "follow: http://127.0.0.1:8008/primary"))
		s.measureLeaderChanges(patroniLeaderCheck, s.patroniSwitchover)
	})
	tc.runStep("its machine dies", func(s *scenario) {
		s.owner = s.awaitWebOwner(isNotNode(""))
		other := map[string]string{"node1": "node2", "node2": "node1"}[s.owner]
		s.retryShell(other, "curl -sf http://127.0.0.1:8008/synchronous")
		began := time.Now()
		ms := s.measureFollowDelay(patroniLeaderCheck, other, func() { s.must(s.Lab.SetPower(s.ctx, s.owner, false)) })
		s.Logf("a leader after %v, at the address %d ms later", time.Since(began).Round(time.Second), ms)
		s.must(s.Lab.SetPower(s.ctx, s.owner, true))
		s.retryShell(s.owner, startPatroni)
	})
}

// TestFollowRedis checks that a virtual IP follows the Redis master, as reported by a script. It must run on
// only one node if two claim to be the master, and nowhere if none does.
func TestFollowRedis(t *testing.T) {
	requirePrograms(t, "redis-server", "redis-cli")
	tc := newCluster(t)
	file := clusterFile(tc.Nodes, "", "")
	replicate := func(s *scenario, node, of string) { s.runOn(node, "redis-cli", "replicaof", s.publicAddr(of), "6379") }
	promote := func(s *scenario, node string) { s.runOn(node, "redis-cli", "replicaof", "no", "one") }
	tc.runScenario("elected", func(s *scenario) {
		s.setFileOnAllNodes("scripts/redis", "#!/bin/sh\nexec redis-cli \"$@\"\n")
		for _, n := range s.Nodes {
			s.runOn(n, "sh", "-c", startRedis)
			s.retryShell(n, "redis-cli ping")
			if n != s.owner {
				replicate(s, n, s.owner)
			}
		}
		s.applyConfig(prependResource(file, "{follow: /etc/picket/scripts/redis, args: [role], expect: master, monitor: {timeout: 5s}}"))
		s.assertNotMoved(s.awaitHealthy())
		if output := s.runPicketRefused(s.owner, "group", "move", cluster.WebGroup, "--to", s.otherMembers()[0]); !strings.Contains(output, "make that node the leader") {
			s.Errorf("group move says: %s", output)
		}
		s.measureLeaderChanges(redisLeaderCheck, func(from, to string) {
			replicate(s, from, to)
			promote(s, to)
		})
	})
	tc.runScenario("two lead, then none", func(s *scenario) {
		other, third := s.otherMembers()[0], s.otherMembers()[1]
		promote(s, other)
		s.poll(func() string {
			if !strings.Contains(s.eventLog(), "reports that "+other+" is its leader") {
				return other + " leads too"
			}
			return ""
		})
		s.assertNotMoved(s.awaitHealthy())
		replicate(s, s.owner, third)
		s.awaitWebOwner(isNode(other))
		replicate(s, other, third)
		st := s.awaitStatus("it waits", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).Reason.Code == "NOBODY_LEADS" })
		if st.State != "ok" {
			s.Errorf("while nobody leads: %s", st.Summary())
		}
		promote(s, third)
		s.awaitWebOwner(isNode(third))
		s.assertNoFencing()
	})
	tc.runScenario("sentinel", func(s *scenario) {
		s.setFileOnAllNodes("scripts/redis-leads", sentinelScript)
		for _, n := range s.otherMembers() {
			replicate(s, n, s.owner)
			s.retryShell(n, "redis-cli info replication | grep -q link_status:up")
		}
		for _, n := range s.Nodes {
			s.runOn(n, "sh", "-ec", fmt.Sprintf(startSentinel, s.publicAddr(s.owner)))
		}
		for _, n := range s.Nodes {
			s.retryShell(n, "redis-cli -p 26379 info sentinel | grep -q slaves=2,sentinels=3")
		}
		s.applyConfig(prependResource(file, "{follow: /etc/picket/scripts/redis-leads, args: [main], expect: master}"))
		s.assertNotMoved(s.awaitHealthy())
		s.runOn(s.owner, "redis-cli", "shutdown", "nosave")
		s.runOn(s.awaitWebOwner(isNotNode(s.owner)), "sh", "-c", "redis-cli -h "+cluster.VIP+" set key value | grep -x OK")
		s.runOn(s.owner, "sh", "-c", startRedis)
		s.assertNoFencing()
	})
}
