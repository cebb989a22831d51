//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestConfirmNeedsFinalizedUpgrade checks that --confirm is refused, and not ignored, by an older leader and by a
// cluster that can still be downgraded.
func TestConfirmNeedsFinalizedUpgrade(t *testing.T) {
	forEachRelease(t, func(t *testing.T, old release) {
		if old.format >= 9 {
			t.Skip("this release supports --confirm")
		}
		newCluster(t, func(o *cluster.Options) { o.Lab.Picket = old.program }).runScenario("upgraded", func(s *scenario) {
			s.setFileOnAllNodes("trial.yaml", clusterFile(s.Nodes, "", "")+trialGroup)
			assertRefused := func(node string, code reason.Code) {
				s.Helper()
				s.assertRefusalCode(node, code, "apply", trialFile, "--confirm", "1h")
			}
			s.installProgram(suite.binary, "picket")
			leader := s.awaitHealthy().Leader
			assertRefused(leader, reason.RefusedOlder)
			for _, n := range s.Nodes {
				if n != leader {
					s.replaceByReload(n)
					assertRefused(n, reason.RefusedOlder)
				}
			}
			s.replaceByReload(leader)
			assertRefused(leader, reason.RefusedNotFinal)
			s.runPicket(leader, "upgrade", "finalize")
			s.applyTrial("1h")
		})
	})
}
