//go:build integration && slow

package e2e

import (
	"testing"
)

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
