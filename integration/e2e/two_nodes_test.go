//go:build integration

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// withTwoNodes returns an option for a two-node cluster that uses the witness store at address.
func withTwoNodes(address string) func(*cluster.Options) {
	return func(o *cluster.Options) {
		o.Lab.Nodes, o.WitnessStore = []string{"node1", "node2"}, address
		o.Timing = tolerantTiming + "\nheartbeat: {initial_dead: 5s}"
	}
}

// peer returns the node of a two-node cluster that did not own the group when the scenario started.
func (s *scenario) peer() string { return s.otherMembers()[0] }

// awaitFailover waits until the peer serves the client, and logs the length of the outage.
func (s *scenario) awaitFailover() {
	s.Helper()
	s.awaitStatus("the other one has it", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == s.peer() })
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	gap, err := s.LongestOutage(s.ctx, s.startedAt, check.Now())
	s.must(err)
	s.Logf("no answer for %v", gap.Length().Round(10*time.Millisecond))
}

// assertContinuesAlone waits until the owner is the leader and holds the witness vote, and checks that the
// client notices nothing.
func (s *scenario) assertContinuesAlone() {
	s.Helper()
	s.awaitStatus("the owner goes on alone", func(st cluster.Status) bool { return st.Leader == s.owner && st.Witness.Holder == s.owner })
	s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
	s.assertNoOutage()
	s.assertNoFencing()
}

// assertWaitsWithoutQuorum waits until node reports that it has no quorum for the reason code, and checks that
// it keeps doing so. It returns the condition.
func (s *scenario) assertWaitsWithoutQuorum(node, code string) cluster.Condition {
	s.Helper()
	var why cluster.Condition
	poll := func() (string, error) {
		st, err := s.StatusFromNode(s.ctx, node)
		var found bool
		if why, found = st.FindCondition(code, ""); err != nil || !found || st.State != "no-quorum" {
			return node + " says " + code + "; " + st.Summary(), nil
		}
		return "", nil
	}
	s.must(cluster.PollUntil(s.ctx, actionTimeout, poll))
	time.Sleep(7 * time.Second) // This is longer than initial_dead.
	if lacks, _ := poll(); lacks != "" {
		s.Fatalf("not for long: %s", lacks)
	}
	out, err := s.PicketQuiet(s.ctx, node, "status")
	s.must(err)
	s.Logf("%s", out.Stdout)
	return why
}

// awaitWitnessVoteAt waits until the cluster is healthy and the witness vote is unclaimed in a store whose
// description ends in store.
func (s *scenario) awaitWitnessVoteAt(store string) {
	s.Helper()
	s.awaitStatus("the vote lies at "+store, func(st cluster.Status) bool {
		return st.State == "ok" && st.Witness.Holder == "" && strings.HasSuffix(st.Witness.Place, store)
	})
}

// disconnectPeers drops the traffic between the two nodes, and no other traffic.
func (s *scenario) disconnectPeers() {
	for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		s.must(s.Lab.Impair(s.ctx, s.owner, netlab.Cut{Link: l, Peer: s.peer()}))
	}
}

// runTwoNodeScenarios runs the scenarios that a two-node cluster must survive with any witness store. storeFor
// returns the description of the store that is in use while owner has the group.
func (tc *testCluster) runTwoNodeScenarios(storeFor func(owner string) string) {
	run := func(name string, f func(*scenario)) {
		tc.runScenario(name, func(s *scenario) { s.awaitWitnessVoteAt(storeFor(s.owner)); f(s) })
	}
	run("owner-dies", func(s *scenario) {
		if len(s.before.Survives.Nodes) != 2 || !s.before.Survives.Nodes[0].OK || !s.before.Survives.Nodes[1].OK {
			s.Errorf("status promises %+v", s.before.Survives)
		}
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
		s.assertFencedOnce(s.owner)
	})
	run("standby-loses-its-cord", func(s *scenario) {
		s.must(s.Lab.UnplugPower(s.ctx, s.peer()))
		s.assertContinuesAlone()
	})
	run("cables-between", func(s *scenario) {
		s.disconnectPeers()
		s.assertContinuesAlone()
		s.assertWaitsWithoutQuorum(s.peer(), "OTHER_WENT_ON")
	})
	if !tier.Slow {
		return
	}
	run("owner-isolated", func(s *scenario) {
		s.cutLinks(s.owner, netlab.Both, netlab.LinkPublic, netlab.LinkHeartbeat, netlab.LinkMgmt)
		s.awaitFailover()
		s.assertFencedOnce(s.owner)
	})
	run("old-log-comes-back-alone", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
		s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
		s.must(s.Lab.SetPower(s.ctx, s.owner, true))
		s.assertWaitsWithoutQuorum(s.owner, "OTHER_WENT_ON")
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.must(s.Lab.SetPower(s.ctx, s.peer(), true))
		s.awaitFailover() // The node that continued without its peer may do so again.
	})
	run("site-loses-its-power", func(s *scenario) {
		// Cut the links first, so that neither node claims the vote between the two power cuts.
		s.cutLinks(s.owner, netlab.Both, netlab.LinkPublic, netlab.LinkMgmt)
		s.cutLinks(s.peer(), netlab.Both, netlab.LinkPublic, netlab.LinkMgmt)
		s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.must(s.Lab.SetPower(s.ctx, s.owner, true))
		s.awaitStatus("the one that is back serves", func(st cluster.Status) bool { return st.Witness.Holder == s.owner && isWebRunning(st) })
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	run("one-after-the-other", func(s *scenario) {
		for _, n := range []string{s.owner, s.peer()} {
			s.must(s.Lab.StopDaemon(s.ctx, n))
			s.awaitStatus("the other one serves", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != n })
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
			s.awaitStatus("it is back", func(st cluster.Status) bool { return st.NodeNamed(n).State == "online" })
		}
		s.assertNoFencing()
	})
	run("daemon-killed-while-alone", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
		s.assertContinuesAlone()
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, s.owner) }))
		s.awaitStatus("it is taken over as it runs", func(st cluster.Status) bool { return st.Leader == s.owner && isWebRunning(st) })
		s.assertContinuesAlone()
	})
}

// overruleWitness runs the picket command at the end of the remedy in why, with the flags that confirm it.
func (s *scenario) overruleWitness(node string, why cluster.Condition) {
	s.Helper()
	_, command, _ := strings.Cut(why.Action, ": picket ")
	args := strings.Fields(command)
	out, err := s.PicketChecked(s.ctx, node, append(args, "--confirm", args[2], "--reason", "it is dark")...)
	s.must(err)
	s.Logf("%s", out.Stdout)
}

// TestTwoMachinesAndTheirBMCs checks a two-node cluster without any other machine. The witness vote is stored
// in the event log of the owner's BMC.
func TestTwoMachinesAndTheirBMCs(t *testing.T) {
	tc := newCluster(t, withTwoNodes("bmc"))
	storeFor := func(owner string) string { return "BMC of " + owner }
	tc.runTwoNodeScenarios(storeFor)
	tc.runSlowScenario("owner-loses-its-cord", func(s *scenario) {
		s.awaitWitnessVoteAt(storeFor(s.owner))
		s.must(s.Lab.UnplugPower(s.ctx, s.owner))
		s.overruleWitness(s.peer(), s.assertWaitsWithoutQuorum(s.peer(), "VOTE_NOT_FOUND"))
		s.awaitFailover()
		s.awaitStatus("its own BMC has the vote", func(st cluster.Status) bool { return st.Witness.Place == "the "+storeFor(s.peer()) })
	})
	tc.runSlowScenario("who-went-on-is-overruled", func(s *scenario) {
		s.awaitWitnessVoteAt(storeFor(s.owner))
		s.disconnectPeers()
		s.assertContinuesAlone()
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		why := s.assertWaitsWithoutQuorum(s.peer(), "OTHER_WENT_ON")
		if out, err := s.Picket(s.ctx, s.peer(), "witness", "overrule", s.owner, "--confirm", s.owner, "--reason", "x"); err != nil || out.Code != 4 {
			s.Fatalf("overruled without the number of the loss: %+v, %v", out, err)
		}
		s.overruleWitness(s.peer(), why)
		s.awaitFailover()
	})
	tc.runSlowScenario("slow-bmcs", func(s *scenario) {
		s.awaitWitnessVoteAt(storeFor(s.owner))
		for _, n := range []string{s.owner, s.peer()} {
			s.must(s.Lab.SetBMCFaults(s.ctx, n, bmcsim.Faults{Slow: 300 * time.Millisecond}))
		}
		s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
		s.awaitStatusWithin(settleTimeout, "the owner gets the vote late, and serves", func(st cluster.Status) bool { return st.Witness.Holder == s.owner && isWebRunning(st) })
	})
	tc.runSlowScenario("log-cleared", func(s *scenario) {
		s.awaitWitnessVoteAt(storeFor(s.owner))
		was := s.awaitHealthy().Witness.Epoch
		s.must(s.Lab.ClearEventLog(s.ctx, s.owner))
		s.awaitStatus("another vote is offered", func(st cluster.Status) bool { return st.State == "ok" && st.Witness.Epoch != was })
		s.assertNoOutage()
		s.must(s.Lab.ClearEventLog(s.ctx, s.owner))
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.assertWaitsWithoutQuorum(s.peer(), "VOTE_NOT_FOUND")
	})
	for name, breakStore := range map[string]func(*scenario){
		"log-full": func(s *scenario) { s.must(s.Lab.FillEventLog(s.ctx, s.owner, 1<<16)) },
		"bmc-dead": func(s *scenario) { s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{Dead: true})) },
	} {
		tc.runSlowScenario(name, func(s *scenario) {
			s.awaitWitnessVoteAt(storeFor(s.owner))
			defer func() { s.must(s.Lab.ClearEventLog(s.ctx, s.owner)) }()
			breakStore(s)
			s.awaitStatusWithin(settleTimeout, "the vote lies in the other BMC", func(st cluster.Status) bool {
				_, reported := st.FindCondition("WITNESS_FAILS", "")
				return reported && st.Witness.Place == "the "+storeFor(s.peer())
			})
			s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
			s.assertContinuesAlone()
		})
	}
}
