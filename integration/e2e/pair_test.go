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

// twoMachines makes two nodes whose third vote lies at an address.
func twoMachines(address string) func(*cluster.Options) {
	return func(o *cluster.Options) {
		o.Lab.Nodes, o.Third = []string{"node1", "node2"}, address
		o.Timing = timing + "\nheartbeat: {initial_dead: 5s}"
	}
}

// standby is the one of two nodes that did not own the group when the story began.
func (s *story) standby() string { return s.others()[0] }

// takenOver waits until the standby serves, and says how long the client had no answer.
func (s *story) takenOver() {
	s.Helper()
	s.await("the other one has it", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == s.standby() })
	s.must(s.Answers(s.ctx, act))
	gap, err := s.Outage(s.ctx, s.from, check.Now())
	s.must(err)
	s.Logf("no answer for %v", gap.Length().Round(10*time.Millisecond))
}

// goesOnAlone waits until the owner has the third vote, and demands that its clients notice nothing.
func (s *story) goesOnAlone() {
	s.Helper()
	s.await("the owner goes on alone", func(st cluster.Status) bool { return st.Leader == s.owner && st.Witness.Holder == s.owner })
	s.unmoved(s.stays("the service runs on", quietly, running))
	s.noOutage()
	s.noFence()
}

// waits demands that a node says why it waits, and goes on waiting.
func (s *story) waits(node, code string) cluster.Condition {
	s.Helper()
	var why cluster.Condition
	says := func() (string, error) {
		st, err := s.StatusOf(s.ctx, node)
		var has bool
		if why, has = st.Has(code, ""); err != nil || !has || st.State != "no-quorum" {
			return node + " says " + code + "; " + st.Line(), nil
		}
		return "", nil
	}
	s.must(cluster.Until(s.ctx, act, says))
	time.Sleep(7 * time.Second) // longer than initial_dead
	if lacks, _ := says(); lacks != "" {
		s.Fatalf("not for long: %s", lacks)
	}
	out, err := s.Ask(s.ctx, node, "status")
	s.must(err)
	s.Logf("%s", out.Stdout)
	return why
}

// settledAt waits until the third vote is free at a place.
func (s *story) settledAt(place string) {
	s.Helper()
	s.await("the vote lies at "+place, func(st cluster.Status) bool {
		return st.State == "ok" && st.Witness.Holder == "" && strings.HasSuffix(st.Witness.Place, place)
	})
}

// part cuts the cables between the two, and no others.
func (s *story) part() {
	for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		s.must(s.Lab.Impair(s.ctx, s.owner, netlab.Cut{Link: l, Peer: s.standby()}))
	}
}

// pairStories are what two machines survive wherever their third vote lies. at is its place while a node owns the group.
func (w *world) pairStories(at func(owner string) string) {
	play := func(name string, f func(*story)) {
		w.story(name, func(s *story) { s.settledAt(at(s.owner)); f(s) })
	}
	play("owner-dies", func(s *story) {
		if len(s.before.Survives.Nodes) != 2 || !s.before.Survives.Nodes[0].OK || !s.before.Survives.Nodes[1].OK {
			s.Errorf("status promises %+v", s.before.Survives)
		}
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.takenOver()
		s.fencedOnce(s.owner)
	})
	play("standby-loses-its-cord", func(s *story) {
		s.must(s.Lab.Unplug(s.ctx, s.standby()))
		s.goesOnAlone()
	})
	play("cables-between", func(s *story) {
		s.part()
		s.goesOnAlone()
		s.waits(s.standby(), "OTHER_WENT_ON")
	})
	if !tier.Slow {
		return
	}
	play("owner-isolated", func(s *story) {
		s.cut(s.owner, netlab.Both, netlab.LinkPublic, netlab.LinkHeartbeat, netlab.LinkMgmt)
		s.takenOver()
		s.fencedOnce(s.owner)
	})
	play("old-log-comes-back-alone", func(s *story) {
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.takenOver()
		s.must(s.Lab.Power(s.ctx, s.standby(), false))
		s.must(s.Lab.Power(s.ctx, s.owner, true))
		s.waits(s.owner, "OTHER_WENT_ON")
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.must(s.Lab.Power(s.ctx, s.standby(), true))
		s.takenOver() // the one that went on alone does so again
	})
	play("site-loses-its-power", func(s *story) {
		s.cut(s.owner, netlab.Both, netlab.LinkPublic, netlab.LinkMgmt) // so neither takes the vote in between
		s.cut(s.standby(), netlab.Both, netlab.LinkPublic, netlab.LinkMgmt)
		s.must(s.Lab.Power(s.ctx, s.standby(), false))
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.must(s.Lab.Power(s.ctx, s.owner, true))
		s.await("the one that is back serves", func(st cluster.Status) bool { return st.Witness.Holder == s.owner && running(st) })
		s.must(s.Answers(s.ctx, act))
	})
	play("one-after-the-other", func(s *story) {
		for _, n := range []string{s.owner, s.standby()} {
			s.must(s.Lab.StopDaemon(s.ctx, n))
			s.await("the other one serves", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != n })
			s.must(cluster.Until(s.ctx, act, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
			s.await("it is back", func(st cluster.Status) bool { return st.NodeNamed(n).State == "online" })
		}
		s.noFence()
	})
	play("daemon-killed-while-alone", func(s *story) {
		s.must(s.Lab.Power(s.ctx, s.standby(), false))
		s.goesOnAlone()
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.must(cluster.Until(s.ctx, act, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, s.owner) }))
		s.await("it is taken over as it runs", func(st cluster.Status) bool { return st.Leader == s.owner && running(st) })
		s.goesOnAlone()
	})
}

// overrule gives the command with which a remedy ends, and answers its questions.
func (s *story) overrule(node string, why cluster.Condition) {
	s.Helper()
	_, command, _ := strings.Cut(why.Action, ": picket ")
	args := strings.Fields(command)
	out, err := s.Must(s.ctx, node, append(args, "--confirm", args[2], "--reason", "it is dark")...)
	s.must(err)
	s.Logf("%s", out.Stdout)
}

// Two machines and nothing else: the third vote lies in the event log of the owner's BMC.
func TestTwoMachinesAlone(t *testing.T) {
	w := form(t, twoMachines("bmc"))
	at := func(owner string) string { return "BMC of " + owner }
	w.pairStories(at)
	w.slowStory("owner-loses-its-cord", func(s *story) {
		s.settledAt(at(s.owner))
		s.must(s.Lab.Unplug(s.ctx, s.owner))
		s.overrule(s.standby(), s.waits(s.standby(), "VOTE_NOT_FOUND"))
		s.takenOver()
		s.await("its own BMC has the vote", func(st cluster.Status) bool { return st.Witness.Place == "the "+at(s.standby()) })
	})
	w.slowStory("who-went-on-is-overruled", func(s *story) {
		s.settledAt(at(s.owner))
		s.part()
		s.goesOnAlone()
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		why := s.waits(s.standby(), "OTHER_WENT_ON")
		if out, err := s.Picket(s.ctx, s.standby(), "witness", "overrule", s.owner, "--confirm", s.owner, "--reason", "x"); err != nil || out.Code != 4 {
			s.Fatalf("overruled without the number of the loss: %+v, %v", out, err)
		}
		s.overrule(s.standby(), why)
		s.takenOver()
	})
	w.slowStory("slow-bmcs", func(s *story) {
		s.settledAt(at(s.owner))
		for _, n := range []string{s.owner, s.standby()} {
			s.must(s.Lab.BMC(s.ctx, n, bmcsim.Faults{Slow: 300 * time.Millisecond}))
		}
		s.must(s.Lab.Power(s.ctx, s.standby(), false))
		s.awaitIn(settle, "the owner gets the vote late, and serves", func(st cluster.Status) bool { return st.Witness.Holder == s.owner && running(st) })
	})
	w.slowStory("log-cleared", func(s *story) {
		s.settledAt(at(s.owner))
		was := s.well().Witness.Epoch
		s.must(s.Lab.ClearLog(s.ctx, s.owner))
		s.await("another vote is offered", func(st cluster.Status) bool { return st.State == "ok" && st.Witness.Epoch != was })
		s.noOutage()
		s.must(s.Lab.ClearLog(s.ctx, s.owner))
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.waits(s.standby(), "VOTE_NOT_FOUND")
	})
	for name, spoil := range map[string]func(*story){
		"log-full": func(s *story) { s.must(s.Lab.FillLog(s.ctx, s.owner, 1<<16)) },
		"bmc-dead": func(s *story) { s.must(s.Lab.BMC(s.ctx, s.owner, bmcsim.Faults{Dead: true})) },
	} {
		w.slowStory(name, func(s *story) {
			s.settledAt(at(s.owner))
			defer func() { s.must(s.Lab.ClearLog(s.ctx, s.owner)) }()
			spoil(s)
			s.awaitIn(settle, "the vote lies in the other BMC", func(st cluster.Status) bool {
				_, told := st.Has("WITNESS_FAILS", "")
				return told && st.Witness.Place == "the "+at(s.standby())
			})
			s.must(s.Lab.Power(s.ctx, s.standby(), false))
			s.goesOnAlone()
		})
	}
}
