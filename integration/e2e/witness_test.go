//go:build integration

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// small makes node3 what a witness often is: a small machine with one cable, on the public network,
// without a way to the heartbeat network or to the BMCs.
func small(o *cluster.Options) {
	o.Lab.Witness, o.Lab.SingleNIC = "node3", []string{"node3"}
}

// Two nodes and a witness that has a single NIC. The witness decides who goes on, and is not needed
// for anything else.
func TestSmallWitness(t *testing.T) {
	w := form(t, small)
	moved := func(s *story) func(cluster.Status) bool {
		return func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == s.others()[0] }
	}
	w.story("leader-leaves-at-once", func(s *story) {
		// The others have only just joined: they must be able to elect from the first moment on.
		s.must(s.Lab.StopDaemon(s.ctx, s.before.Leader))
		s.await("another leads", func(st cluster.Status) bool { return st.Leader != "" && st.Leader != s.before.Leader })
		s.await("the other member has it", moved(s))
		s.noFence()
	})
	w.story("owner-dies", func(s *story) {
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.await("the other member has it", moved(s))
		s.fencedOnce(s.owner)
		s.must(s.Answers(s.ctx, act))
	})
	w.slowStory("owner-isolated", func(s *story) {
		s.split(s.owner, netlab.Both)
		s.await("the other member has it", moved(s))
		s.fencedOnce(s.owner)
		s.must(s.Answers(s.ctx, act))
	})
	w.witnessNeverOwns()
	w.story("witness-lost", func(s *story) {
		s.must(s.Lab.Power(s.ctx, "node3", false))
		s.await("the witness is lost", func(st cluster.Status) bool { return st.NodeNamed("node3").State == "lost" })
		s.unmoved(s.stays("the service runs on", quietly, running))
		s.noFence()
		s.noOutage()
	})
	w.slowStory("heartbeat-cable", func(s *story) {
		s.cut(s.owner, netlab.Both, netlab.LinkHeartbeat)
		s.await("the dead link is shown", func(st cluster.Status) bool { _, ok := st.Cable(); return ok })
		st := s.stays("the service runs on", quietly, running)
		s.unmoved(st)
		s.noElection(st)
		s.noFence()
		s.noOutage()
	})
	w.slowStory("public-net-of-the-owner", func(s *story) {
		// Only the heartbeat cable is left: the owner and the other member still hear each other, and the
		// two are a majority without the witness. That hears the other member, too: so the clients do, and the
		// group goes there; nobody may be fenced for that.
		s.cut(s.owner, netlab.Both, netlab.LinkPublic)
		s.await("the dead link is shown", func(st cluster.Status) bool { _, ok := st.Cable(); return ok })
		st := s.await("the other member has it", moved(s))
		s.must(s.Answers(s.ctx, act))
		s.noFence()
		s.fewElections(st, 2) // one, when the witness led
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.must(s.Answers(s.ctx, act))
	})
	w.slowStory("members-cut-from-each-other", func(s *story) {
		// Each hears the witness and not the other member.
		for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, s.owner, netlab.Cut{Link: l, Peer: s.others()[0]}))
		}
		st := s.stays("at most one owner, and it is served", quietly, func(cluster.Status) bool { return true })
		s.fewElections(st, 2)
		s.await("it runs", running)
		s.must(s.Answers(s.ctx, act))
	})
	w.slowStory("witness-leads", func(s *story) {
		s.witnessLeads()
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.await("the other member has it", moved(s))
		s.fencedOnce(s.owner)
		s.must(s.Answers(s.ctx, act))
	})
	w.story("witness-lost-then-owner-dies", func(s *story) {
		s.must(s.Lab.Power(s.ctx, "node3", false))
		s.await("the witness is lost", func(st cluster.Status) bool { return st.NodeNamed("node3").State == "lost" })
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		two := s.others()[0]
		noQuorum := func(st cluster.Status) bool {
			return st.State == "no-quorum" && st.Group(cluster.Web).Owner != two
		}
		s.await("no quorum, and nobody takes it", noQuorum)
		s.stays("no quorum, and nobody takes it", quietly, noQuorum)
		s.noPower("")
		// Either of the two that comes back makes a majority: then it is taken over, or simply back.
		s.must(s.Lab.Power(s.ctx, "node3", true))
		s.await("the other member has it", moved(s))
		s.fencedOnce(s.owner)
		s.must(s.Answers(s.ctx, act))
	})
}

// fencedOnce demands that one fence happened since the story began, of that node.
func (s *story) fencedOnce(node string) {
	s.Helper()
	if list := s.newFences(); len(list) != 1 || list[0].Node != node {
		s.Errorf("fences, where one of %s was due: %+v", node, list)
	}
}

// fewElections bounds the terms that went by since the story began, but for those that a leader began
// by handing over.
func (s *story) fewElections(st cluster.Status, most uint64) {
	s.Helper()
	moves, err := s.Handovers(s.ctx, s.from)
	s.must(err)
	if st.Term > s.before.Term+most+moves {
		s.Errorf("term %d, before the story %d: more than %d elections", st.Term, s.before.Term, most)
	}
}

// witnessLeads makes the witness the leader, as an administrator does: the daemon that leads is stopped in order,
// and hands the leadership to whoever is the least likely to own, and the group to the other member. The
// witness comes to lead by that at once; the other tries are for a machine so busy that daemons are late
// and an election, which asks for no preference, comes in between.
func (s *story) witnessLeads() {
	s.Helper()
	for range 6 {
		st := s.well()
		if st.Leader == s.Witness {
			s.before, s.owner, s.fences, s.from = st, st.Group(cluster.Web).Owner, len(s.history()), check.Now()
			return
		}
		_, err := s.Events(s.ctx) // a daemon forgets what it told when it ends
		s.must(err)
		s.must(s.Lab.StopDaemon(s.ctx, st.Leader))
		now := s.await("another leads", func(now cluster.Status) bool { return now.Leader != "" && now.Leader != st.Leader })
		s.Logf("%s led and was stopped: now %s leads, term %d after %d", st.Leader, now.Leader, now.Term, st.Term)
		s.must(s.Lab.StartDaemon(s.ctx, st.Leader))
	}
	s.Fatalf("%s never came to lead, though leaders left in order", s.Witness)
}
