//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestDrainPostgreSQL checks that a drain waits for a standby that lags, and that a standby keeps the lock after its
// reboot until it is in sync again.
func TestDrainPostgreSQL(t *testing.T) {
	db := newDBCluster(t, "node1", "node2")
	db.runDBScenario("set-up", testDBSetup)
	db.runDBScenario("the standby lags", func(s *dbScenario) {
		primary, standby := s.primary, s.standby
		heal := s.blockReplication(standby, "eth0", "eth1")
		s.awaitStopObstacle(primary, "UNSAFE_REPLICA")
		s.assertDrainFails(4, "UNSAFE_REPLICA", primary, "--no-wait")

		s.assertNodeCommand(true, standby, "drain")
		s.must(s.Lab.StopDaemon(s.ctx, standby))
		s.healFaults()
		s.awaitStatus("the standby is back but keeps the lock", func(st cluster.Status) bool {
			return hasCondition(st, "DRAIN_RETURNING") && st.NodeNamed(standby).State == "online"
		})
		s.assertDrainFails(7, "DRAIN_HELD", primary, "--timeout", "3s")

		heal()
		s.Logf("during the switchover, the client waited %s", s.measureOutage(func() { s.assertNodeCommand(true, primary, "drain") }))
		s.Logf("during the reboot of the synchronous standby, the client waited %s", s.measureOutage(func() { s.shutDown(primary) }))
		s.healFaults()
		s.awaitDrainReleased()
		s.assertNoFencing()
	})
}

// TestDrainTwoNodes checks a rolling reboot of two nodes whose witness vote is on a witness server.
func TestDrainTwoNodes(t *testing.T) {
	tc := newCluster(t, withTwoNodes("bmc"))
	server := tc.startWitnessServer()
	tc.runScenario("both nodes ask at once", func(s *scenario) {
		s.changeWitness(server.Address, witnessServerStore)
		testRollingReboot(s)
	})
	tc.runScenario("the witness hangs", func(s *scenario) {
		defer server.Hang()()
		s.awaitStopObstacle(s.owner, "UNSAFE_WITNESS")
		s.assertDrainFails(4, "UNSAFE_WITNESS", s.owner, "--no-wait")
	})
}
