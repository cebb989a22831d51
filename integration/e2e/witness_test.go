//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// withSingleNICWitness makes node3 a typical witness node: a small machine with one link to the public network
// and no access to the heartbeat network or the BMCs.
func withSingleNICWitness(o *cluster.Options) {
	o.Lab.Witness, o.Lab.SingleNIC = "node3", []string{"node3"}
}

// TestSingleNICWitness checks two members and a witness node that has a single NIC. The witness must decide
// which member continues, and must not be needed for anything else.
func TestSingleNICWitness(t *testing.T) {
	tc := newCluster(t, withSingleNICWitness)
	moved := func(s *scenario) func(cluster.Status) bool {
		return func(st cluster.Status) bool {
			return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == s.otherMembers()[0]
		}
	}
	tc.runScenario("leader-leaves-at-once", func(s *scenario) {
		// The other nodes have only just joined, and must be able to elect a leader immediately.
		s.must(s.Lab.StopDaemon(s.ctx, s.before.Leader))
		s.awaitStatus("another leads", func(st cluster.Status) bool { return st.Leader != "" && st.Leader != s.before.Leader })
		s.awaitStatus("the other member has it", moved(s))
		s.assertNoFencing()
	})
	tc.runScenario("owner-dies", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitStatus("the other member has it", moved(s))
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.runScenario("owner-isolated", func(s *scenario) {
		s.isolate(s.owner, netlab.Both)
		s.awaitStatus("the other member has it", moved(s))
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.testWitnessNeverOwns()
	tc.runScenario("witness-lost", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, "node3", false))
		s.awaitStatus("the witness is lost", func(st cluster.Status) bool { return st.NodeNamed("node3").State == "lost" })
		s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
		s.assertNoFencing()
		s.assertNoOutage()
	})
	tc.runScenario("heartbeat-cable", func(s *scenario) {
		s.cutLinks(s.owner, netlab.Both, netlab.LinkHeartbeat)
		s.awaitStatus("the dead link is shown", func(st cluster.Status) bool { _, ok := st.FindLinkFault(); return ok })
		st := s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning)
		s.assertNotMoved(st)
		s.assertNoElection(st)
		s.assertNoFencing()
		s.assertNoOutage()
	})
	tc.runScenario("public-net-of-the-owner", func(s *scenario) {
		// Only the owner's heartbeat link is left, so the two members still form a quorum without the witness.
		// The witness can still reach the other member, which implies that the clients can too. The group must
		// move there without fencing.
		s.cutLinks(s.owner, netlab.Both, netlab.LinkPublic)
		s.awaitStatus("the dead link is shown", func(st cluster.Status) bool { _, ok := st.FindLinkFault(); return ok })
		st := s.awaitStatus("the other member has it", moved(s))
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		s.assertNoFencing()
		s.assertMaxElections(st, 2) // One election is expected if the witness was the leader.
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.runScenario("members-cut-from-each-other", func(s *scenario) {
		// Each member can reach the witness but not the other member.
		for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, s.owner, netlab.Cut{Link: l, Peer: s.otherMembers()[0]}))
		}
		st := s.assertStatusHolds("at most one owner, and it is served", watchPeriod, func(cluster.Status) bool { return true })
		s.assertMaxElections(st, 2)
		s.awaitStatus("it runs", isWebRunning)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.runScenario("witness-leads", func(s *scenario) {
		s.makeWitnessLeader()
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitStatus("the other member has it", moved(s))
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.runScenario("witness-lost-then-owner-dies", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, "node3", false))
		s.awaitStatus("the witness is lost", func(st cluster.Status) bool { return st.NodeNamed("node3").State == "lost" })
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		survivor := s.otherMembers()[0]
		noQuorum := func(st cluster.Status) bool {
			return st.State == "no-quorum" && st.Group(cluster.WebGroup).Owner != survivor
		}
		s.awaitStatus("no quorum, and nobody takes it", noQuorum)
		s.assertStatusHolds("no quorum, and nobody takes it", watchPeriod, noQuorum)
		s.assertNoPowerCommands("")
		// The return of either node restores quorum. The group then fails over, or restarts on its former
		// owner.
		s.must(s.Lab.SetPower(s.ctx, "node3", true))
		s.awaitStatus("the other member has it", moved(s))
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}

// makeWitnessLeader makes the witness node the leader as an administrator would, and resets the scenario's
// baseline. It stops the leader's daemon cleanly, which transfers leadership to the node least likely to own a
// group, and any group to the other member. That normally succeeds at once. The retries are for a busy machine,
// where late daemons can cause an election, which has no such preference.
func (s *scenario) makeWitnessLeader() {
	s.Helper()
	for range 6 {
		st := s.awaitHealthy()
		if st.Leader == s.Witness {
			s.before, s.owner, s.fencesBefore, s.startedAt = st, st.Group(cluster.WebGroup).Owner, len(s.fenceHistory()), check.Now()
			return
		}
		_, err := s.Events(s.ctx) // Collect the events now, because a daemon loses them when it exits.
		s.must(err)
		s.must(s.Lab.StopDaemon(s.ctx, st.Leader))
		now := s.awaitStatus("another leads", func(now cluster.Status) bool { return now.Leader != "" && now.Leader != st.Leader })
		s.Logf("%s led and was stopped: now %s leads, term %d after %d", st.Leader, now.Leader, now.Term, st.Term)
		s.must(s.Lab.StartDaemon(s.ctx, st.Leader))
	}
	s.Fatalf("%s never came to lead, though leaders left in order", s.Witness)
}
