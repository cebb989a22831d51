//go:build integration

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// TestScenes runs the scenes of the demo -repeat times on one cluster, which checks that they also work in
// succession. A single round in the regular tier omits one-cable, which the demo's own test covers.
func TestScenes(t *testing.T) {
	tc := newCluster(t)
	for i := range suite.repeat {
		for _, sc := range cluster.Scenarios() {
			if sc.Key != "one-cable" || suite.repeat > 1 || tier.Slow {
				tc.runScene(fmt.Sprintf("%02d/%s", i+1, sc.Key), sc)
			}
		}
	}
}

// runScene runs a scene of the demo as a scenario.
func (tc *testCluster) runScene(name string, sc cluster.Scenario) {
	tc.runScenario(name, func(s *scenario) {
		st := &cluster.Runner{Cluster: s.Cluster, HoldTime: watchPeriod}
		r, err := st.Run(s.ctx, sc)
		for _, c := range r.Checks {
			if !c.OK {
				s.Errorf("did not hold: %s", c.Text)
			}
		}
		s.must(err)
		if len(r.Checks) < 3 {
			s.Errorf("only %d expectations were looked at", len(r.Checks))
		}
		if sc.Key == "switchover" || sc.Key == "one-cable" {
			s.assertNoPowerCommands("")
		}
		s.Logf("outage %d ms", r.Outage.Milliseconds())
	})
}

// testWitnessNeverOwns checks that the witness node receives no group, either at an operator's request or when
// no member is available.
func (tc *testCluster) testWitnessNeverOwns() {
	tc.runScenario("witness-never-owns", func(s *scenario) {
		s.runPicketRefused(s.owner, "group", "move", cluster.WebGroup, "--to", "node3")
		for _, n := range []string{"node1", "node2"} {
			s.runPicket(n, "node", "standby", n)
		}
		s.awaitStatus("nobody owns the group", func(st cluster.Status) bool {
			g := st.Group(cluster.WebGroup)
			return g.Owner == "" && g.State != "running" && g.State != "stopping"
		})
		st := s.assertStatusHolds("nobody owns the group", 2*time.Second, func(st cluster.Status) bool { return st.Group(cluster.WebGroup).Owner == "" })
		if n := st.NodeNamed("node3"); n.Role != "witness" || !n.Voter {
			s.Errorf("the witness is shown as %+v", n)
		}
		for _, n := range []string{"node1", "node2"} {
			s.runPicket(n, "node", "online", n)
		}
		s.awaitHealthy()
		s.assertNoFencing()
	})
}
