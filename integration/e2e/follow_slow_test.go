//go:build integration && slow

package e2e

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// An address without a fence device is where Debian's Patroni says that its primary is.
func TestFollowPatroni(t *testing.T) {
	needs(t, "patroni", "etcd", "psql", "curl")
	w := form(t)
	w.once("switchovers", func(s *story) {
		s.patroni(patroniLeast)
		file := cluster.ByExpiry(clusterFile([]string{"node1", "node2"}, "", ""))
		s.apply(following(file, "follow: http://127.0.0.1:8008/primary"))
		s.rounds(patroniLeads, s.switchover)
	})
	w.once("its machine dies", func(s *story) {
		s.owner = s.webOn(not(""))
		other := map[string]string{"node1": "node2", "node2": "node1"}[s.owner]
		s.succeeds(other, "curl -sf http://127.0.0.1:8008/synchronous")
		began := time.Now()
		ms := s.follows(patroniLeads, other, func() { s.must(s.Lab.Power(s.ctx, s.owner, false)) })
		s.Logf("a leader after %v, at the address %d ms later", time.Since(began).Round(time.Second), ms)
		s.must(s.Lab.Power(s.ctx, s.owner, true))
		s.succeeds(s.owner, startPatroni)
	})
}
