//go:build integration && slow

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// floodWithCommands sends count commands that change nothing to a node, with the given number in progress at a time.
func (s *scenario) floodWithCommands(node, group string, count, parallel int) {
	s.Helper()
	s.runOn(node, "curl", "-sSZ", "--parallel-max", fmt.Sprint(parallel), "--unix-socket", cluster.ControlSocket,
		"-d", `{"kind":"group-cleanup","group":"`+group+`"}`, fmt.Sprintf("http://picket/v1/operate?n=[1-%d]", count))
}

// runBusyLeaderScenarios checks that an owner keeps its group while the leader, which grants its lease, is barely working.
func (tc *testCluster) runBusyLeaderScenarios() {
	for _, pause := range []time.Duration{150 * time.Millisecond, 900 * time.Millisecond} {
		tc.runScenario(fmt.Sprint("starved for ", pause), func(s *scenario) {
			leader := s.placeOwner(false)
			for range 15 * time.Second / pause {
				if s.Lab.PauseDaemon(s.ctx, leader) != nil {
					break // The daemon has been killed for not responding.
				}
				s.sleep(pause)
				_ = s.Lab.ResumeDaemon(s.ctx, leader)
			}
			s.awaitHealthy()
			s.assertNoOutage()
		})
	}
}

func TestBusyLeader(t *testing.T) {
	newCluster(t, func(o *cluster.Options) { o.Timing = "default" }).runBusyLeaderScenarios()
}

func TestBusyLeaderWithTwoNodes(t *testing.T) {
	newCluster(t, withTwoNodes("bmc"), func(o *cluster.Options) { o.Timing = "default" }).runBusyLeaderScenarios()
}

// TestHandoverDuringCommands checks that an owner keeps its groups when it hands over the leadership in a flood of commands.
func TestHandoverDuringCommands(t *testing.T) {
	newReleaseCluster(t, suite.binary).runScenario("flood", func(s *scenario) {
		s.placeOwner(true)
		for batches, after := 0, 0; after < 8; batches++ {
			if batches == 1000 {
				s.Fatal("the owner did not hand over the leadership")
			}
			s.floodWithCommands(s.owner, "idle", 256, 8)
			if s.awaitHealthy().Leader != s.owner {
				after++
			}
		}
		s.assertNoOutage()
	})
}
