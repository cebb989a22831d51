//go:build integration && slow

package e2e

import (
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
