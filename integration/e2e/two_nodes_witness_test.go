//go:build integration

package e2e

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

const witnessServerStore = "picket:192.168.60.250/demo"

func (tc *testCluster) startWitnessServer() *cluster.WitnessServer {
	m, err := tc.ServeWitness(tc.t.Context(), "picket")
	if err != nil {
		tc.t.Fatal(err)
	}
	tc.t.Cleanup(m.Close)
	return m
}

// changeWitness switches to the witness at address, waits until the status names store, and checks that the
// client notices nothing.
func (s *scenario) changeWitness(address, store string) {
	s.Helper()
	output := s.retryPicket(s.owner, "witness", "use", address, "--wait")
	if !strings.Contains(output, "is stored at") || !strings.Contains(output, "tolerates the failure") {
		s.Errorf("it said:\n%s", output)
	}
	s.awaitStatus("the vote lies at "+store, func(st cluster.Status) bool { return strings.HasSuffix(st.Witness.Place, store) })
	s.assertNoOutage()
}

// rejoinNode joins a wiped machine to the cluster through the owner, and starts its daemon.
func (s *scenario) rejoinNode(node, role string) {
	i := s.NodeIndex(node)
	token := strings.Fields(s.runPicket(s.owner, "token", "create"))
	s.retryPicket(node, "join", netlab.Addr(s.NodeIndex(s.owner), netlab.LinkPublic).String(), "--token", token[4], "--name", node, "--role", role, "--no-start",
		"--link", "eth0="+netlab.Addr(i, netlab.LinkPublic).String(), "--link", "eth1="+netlab.Addr(i, netlab.LinkHeartbeat).String())
	s.must(s.Lab.StartDaemon(s.ctx, node))
}

// TestTwoMachinesAndAWitness checks a two-node cluster whose witness vote is stored on a witness server.
func TestTwoMachinesAndAWitness(t *testing.T) {
	tc := newCluster(t, withTwoNodes("bmc"))
	m := tc.startWitnessServer()
	tc.runScenario("from-the-bmcs", func(s *scenario) {
		if output := s.runPicket(s.peer(), "events"); strings.Contains(output, "GOES_ON_ALONE") {
			s.Errorf("the vote was taken while the cluster was formed:\n%s", output)
		}
		out, err := s.Picket(s.ctx, s.owner, "witness", "use", "s3:https://192.168.60.250:9/votes")
		if err != nil || out.Code != 4 || s.awaitHealthy().Witness.Address != "bmc" {
			s.Errorf("a witness that is not there was taken: %+v, %v", out, err)
		}
		s.changeWitness(m.Address, witnessServerStore)
	})
	tc.runSlowScenario("witness-hangs", func(s *scenario) {
		defer m.Hang()()
		st := s.awaitStatus("status says so", func(st cluster.Status) bool {
			_, reported := st.FindCondition("WITNESS_FAILS", "")
			return reported && len(st.Survives.Nodes) == 2 && !st.Survives.Nodes[0].OK && !st.Survives.Nodes[1].OK
		})
		s.assertNotMoved(st)
		s.assertNoElection(st)
		s.assertNoOutage()
	})
	if !tier.Slow {
		return
	}
	tc.runTwoNodeScenarios(func(string) string { return witnessServerStore })
	tc.runScenario("witness-hangs-and-owner-dies", func(s *scenario) {
		resume := m.Hang()
		defer resume()
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.assertWaitsWithoutQuorum(s.peer(), "VOTE_NOT_FOUND")
		s.assertNoPowerCommands("")
		resume()
		s.awaitFailover()
	})
	tc.runScenario("standby-dies-then-witness-hangs", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
		s.assertContinuesAlone()
		defer m.Hang()()
		s.runPicket(s.owner, "reload")
		s.awaitStatus("status says so", func(st cluster.Status) bool { _, reported := st.FindCondition("WITNESS_FAILS", ""); return reported })
		s.assertContinuesAlone()
	})
	tc.runScenario("witness-hangs-and-standby-leaves", func(s *scenario) {
		defer m.Hang()()
		s.must(s.Lab.StopDaemon(s.ctx, s.peer()))
		s.assertContinuesAlone()
		if out, err := s.Picket(s.ctx, s.owner, "witness", "use", "none"); err != nil || out.Code != 4 {
			s.Errorf("the vote by which it runs was taken away: %+v, %v", out, err)
		}
	})
	tc.runScenario("who-left-the-vote-comes-back-alone", func(s *scenario) {
		defer m.Hang()()
		s.must(s.Lab.StopDaemon(s.ctx, s.peer()))
		s.assertContinuesAlone()
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.must(s.Lab.StartDaemon(s.ctx, s.peer()))
		why := s.assertWaitsWithoutQuorum(s.peer(), "OTHER_WENT_ON")
		if out, err := s.Picket(s.ctx, s.peer(), "witness", "overrule", s.owner, "--confirm", s.owner, "--reason", "x"); err != nil || out.Code != 4 {
			s.Fatalf("overruled without the number of the loss: %+v, %v", out, err)
		}
		s.overruleWitness(s.peer(), why)
		s.awaitFailover()
	})
	tc.runScenario("standby-is-replaced", func(s *scenario) {
		if out, err := s.Picket(s.ctx, s.owner, "node", "remove", s.peer()); err != nil || out.Code != 4 {
			s.Fatalf("%+v, %v", out, err)
		}
		s.must(s.Lab.StopDaemon(s.ctx, s.peer()))
		s.wipeNode(s.peer())
		s.rejoinNode(s.peer(), "member")
		s.awaitWitnessVoteAt(witnessServerStore)
		s.assertNoOutage()
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
	})
	tc.runScenario("to-the-bmcs-while-the-witness-hangs", func(s *scenario) {
		defer m.Hang()()
		s.changeWitness("bmc", "BMC of "+s.owner)
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
	})
}
