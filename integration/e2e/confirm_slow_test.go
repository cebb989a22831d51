//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestConfirmNeedsFinalizedUpgrade checks that --rollback-after is refused, and not ignored, by an older leader and by a
// cluster that can still be downgraded.
func TestConfirmNeedsFinalizedUpgrade(t *testing.T) {
	forReleasesWithFormats(t, 1, 8, func(t *testing.T, old release) {
		newCluster(t, func(o *cluster.Options) { o.Lab.Picket = old.program }).runScenario("upgraded", func(s *scenario) {
			s.setFileOnAllNodes("trial.yaml", clusterFile(s.Nodes, "", "")+trialGroup)
			assertRefused := func(node string, code reason.Code) {
				s.Helper()
				s.assertRefusalCode(node, code, "apply", trialFile, "--rollback-after", "1h")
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

// TestConfirmLeaderKilled checks that the next leader rolls an unconfirmed configuration back.
func TestConfirmLeaderKilled(t *testing.T) {
	newCluster(t).runScenario("killed", func(s *scenario) {
		revision, leader := s.applyTrial("10s"), s.awaitHealthy().Leader
		s.must(s.Lab.Kill(s.ctx, leader))
		s.awaitRollback(s.Nodes[(s.NodeIndex(leader)+1)%len(s.Nodes)], revision)
	})
}

// TestConfirmAllRestarted checks that a configuration is rolled back although no daemon that saw it applied is left.
func TestConfirmAllRestarted(t *testing.T) {
	newCluster(t).runScenario("restarted", func(s *scenario) {
		revision := s.applyTrial("10s")
		for _, n := range s.Nodes {
			s.must(s.Lab.Kill(s.ctx, n))
		}
		for _, n := range s.Nodes {
			s.must(s.Lab.StartDaemon(s.ctx, n))
		}
		s.awaitRollback(s.owner, revision)
	})
}
