//go:build integration && slow

package e2e

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestThirdNodeLeavesAndRejoins checks that a cluster shrinks from three nodes to two and grows back without an
// outage.
func TestThirdNodeLeavesAndRejoins(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	tc.runScenario("and-back", func(s *scenario) {
		if output := s.runPicket(s.owner, "witness", "use", "bmc"); !strings.Contains(output, "once only two nodes") {
			s.Errorf("it said:\n%s", output)
		}
		s.must(s.Lab.StopDaemon(s.ctx, "node3"))
		s.retryPicket(s.owner, "node", "remove", "node3")
		s.wipeNode("node3")
		s.awaitWitnessVoteAt("BMC of " + s.owner)
		s.must(s.Lab.UnplugPower(s.ctx, s.peer()))
		s.assertContinuesAlone()
		s.rejoinNode("node3", "witness") // The peer is still down.
		s.awaitStatus("three nodes vote", func(st cluster.Status) bool { return st.NodeNamed("node3").Voter && st.Witness.Epoch == "" })
		s.assertNoOutage()
	})
}
