//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// watchPeriod is how long a scenario watches for something that must not happen. It is longer than any failure
// detection: a lease that is not renewed is declared lost after 8.6 s (lease + 2 x renew).
const watchPeriod = 9 * time.Second

// lyingBMCTimeout bounds the wait for the result of a fencing attempt against a BMC that reports success but
// does nothing. picket polls such a BMC for as long as a slow machine may take to power off.
const lyingBMCTimeout = 60 * time.Second

// TestIdleNodeIsNotFenced checks that a node without groups is not fenced, however it becomes unreachable, and
// that no group moves.
func TestIdleNodeIsNotFenced(t *testing.T) {
	tc := newCluster(t)
	loseIdleNode := func(run func(string, func(*scenario)), what string, do func(*scenario, string)) {
		run(what, func(s *scenario) {
			n := s.otherMembers()[0]
			do(s, n)
			s.awaitStatus(n+" is lost", func(st cluster.Status) bool { return st.NodeNamed(n).State == "lost" })
			s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
			s.assertNoFencing()
			s.assertNoOutage()
		})
	}
	// The scenario leader-lost covers this in the regular tier.
	loseIdleNode(tc.runSlowScenario, "kill", func(s *scenario, n string) { s.must(s.Lab.Kill(s.ctx, n)) })
	loseIdleNode(tc.runSlowScenario, "cord", func(s *scenario, n string) { s.must(s.Lab.UnplugPower(s.ctx, n)) })
	loseIdleNode(tc.runSlowScenario, "cut", func(s *scenario, n string) { s.isolate(n, netlab.Both) })
	loseIdleNode(tc.runSlowScenario, "power", func(s *scenario, n string) { s.must(s.Lab.SetPower(s.ctx, n, false)) })
	tc.runScenario("leader-lost", func(s *scenario) {
		// Move the group off the leader, so that the scenario tests only the loss of the leader.
		for range 5 {
			if s.before.Leader != s.owner {
				break
			}
			s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", s.otherMembers()[0])
			s.awaitStatus("the group has moved", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
			s.before, s.startedAt = s.awaitHealthy(), check.Now()
			s.owner = s.before.Group(cluster.WebGroup).Owner
		}
		leader := s.before.Leader
		if leader == s.owner {
			s.Fatalf("the leadership follows the group: %s", s.before.Summary())
		}
		s.must(s.Lab.Kill(s.ctx, leader))
		st := s.awaitStatus("another leads", func(st cluster.Status) bool {
			return st.Leader != leader && st.Leader != "" && isWebRunning(st) && st.NodeNamed(leader).State == "lost"
		})
		if st.Term <= s.before.Term {
			s.Errorf("term %d after %d", st.Term, s.before.Term)
		}
		s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
		s.assertNoFencing()
		s.assertNoOutage()
	})
}

// TestLyingBMC checks that a BMC that lies, rejects the login or belongs to another machine is not accepted as
// proof for a failover.
func TestLyingBMC(t *testing.T) {
	tc := newCluster(t)
	tc.runSlowScenario("says-ok-and-stays-on", func(s *scenario) {
		s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{LieOK: true}))
		s.isolate(s.owner, netlab.Both)
		s.awaitStatusWithin(lyingBMCTimeout, "the group is held", func(st cluster.Status) bool {
			_, ok := st.FindCondition("FENCE_UNPROVEN", s.owner)
			return ok && isWebHeld(st)
		})
		s.assertStatusHolds("the group is held", watchPeriod, isWebHeld)
		powers, err := s.PowerCommands(s.ctx, s.startedAt)
		s.must(err)
		if len(powers) == 0 || !powers[0].Lied {
			s.Errorf("the BMC never answered OK to a command it did not carry out: %+v", powers)
		}
		s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{}))
		s.awaitStatusWithin(lyingBMCTimeout, "it moves when the BMC tells the truth", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
	})
	tc.runScenario("says-off-while-the-node-talks", func(s *scenario) {
		// Cut only the incoming traffic. The node then keeps sending heartbeats, because it never learns that
		// it is marked for fencing and so does not reset itself.
		s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{LieOff: true}))
		s.isolate(s.owner, netlab.In)
		s.awaitStatus("FENCE_CONTRADICTED", func(st cluster.Status) bool {
			_, ok := st.FindCondition("FENCE_CONTRADICTED", s.owner)
			return ok && isWebHeld(st)
		})
		s.assertStatusHolds("the group is held", watchPeriod, isWebHeld)
		if boot, err := s.Lab.Node(s.ctx, s.owner); err != nil || boot.Boot != s.before.NodeNamed(s.owner).BootID {
			s.Errorf("%s should still be on its old boot: %+v, %v", s.owner, boot, err)
		}
	})
	tc.runSlowScenario("operator-fence-against-a-lie", func(s *scenario) {
		s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{LieOff: true}))
		s.runPicket(s.otherMembers()[0], "node", "fence", s.owner, "--reason", "a test")
		// A lab machine reboots in half a second, so the rebooted node may get the group before another node
		// does.
		st := s.awaitStatus("it is owned anew once the condemned boot is dead", func(st cluster.Status) bool {
			return isWebRunning(st) && st.Group(cluster.WebGroup).Epoch > s.before.Group(cluster.WebGroup).Epoch
		})
		if n, err := s.Lab.Node(s.ctx, s.owner); err != nil || n.Boot == s.before.NodeNamed(s.owner).BootID {
			s.Errorf("%s was given anew while its old boot still lives: %+v, %v (%s)", cluster.WebGroup, n, err, st.Summary())
		}
	})
	tc.runSlowScenario("another-machines-bmc", func(s *scenario) {
		s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{WrongGUID: true}))
		s.isolate(s.owner, netlab.Both)
		s.awaitStatus("the group is held", func(st cluster.Status) bool {
			_, ok := st.FindCondition("FENCE_UNPROVEN", s.owner)
			_, also := st.FindCondition("FENCE_IDENTITY", s.owner)
			return (ok || also) && isWebHeld(st)
		})
		st := s.assertStatusHolds("the group is held", watchPeriod, isWebHeld)
		if c, _ := st.FindCondition("FENCE_UNPROVEN", s.owner); !strings.Contains(c.Text, "controls machine") {
			s.Errorf("status does not name what is wrong: %+v", st.Conditions)
		}
		s.assertNoPowerCommands(s.owner)
	})
	// This is a variation: another machine's BMC does not cut the power either, and the scene "cord" covers a
	// BMC that does not respond.
	tc.runSlowScenario("refuses-the-password", func(s *scenario) {
		s.must(s.Lab.SetBMCFaults(s.ctx, s.owner, bmcsim.Faults{RejectLogin: true}))
		s.isolate(s.owner, netlab.Both)
		s.awaitStatus("the group is held", func(st cluster.Status) bool {
			_, ok := st.FindCondition("FENCE_UNPROVEN", s.owner)
			return ok && isWebHeld(st)
		})
		s.assertNoPowerCommands(s.owner)
	})
}

// TestPartitions checks one-way partitions of the owner, and a partition that isolates every node.
func TestPartitions(t *testing.T) {
	tc := newCluster(t)
	for _, d := range []netlab.Direction{netlab.In, netlab.Out} {
		tc.runScenario("owner-one-way-"+string(d), func(s *scenario) {
			s.isolate(s.owner, d)
			s.awaitStatus("the service runs on another node", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
			if list := s.newFences(); len(list) != 1 || list[0].Node != s.owner {
				s.Errorf("fences: %+v", list)
			}
			powers, err := s.PowerCommands(s.ctx, s.startedAt)
			s.must(err)
			for _, p := range powers {
				if p.From == s.owner {
					s.Errorf("the cut node, without quorum and with its management cable whole, sent %+v", p)
				}
			}
		})
	}
	tc.runScenario("everybody-alone", func(s *scenario) {
		for _, n := range append(s.otherMembers(), s.owner) { // The others must never have a quorum without the owner.
			s.isolate(n, netlab.Both)
		}
		// No node has quorum, so the owner must release the virtual IP on its own and no node may fence.
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			out, err := s.Lab.Run(s.ctx, s.owner, "ip", "-br", "-4", "addr", "show", "dev", "eth0")
			if strings.Contains(out.Stdout, cluster.VIP+"/") {
				return s.owner + " still has the address", err
			}
			return "", err
		}))
		s.assertNoPowerCommands("")
		for _, n := range s.Nodes {
			st, err := s.StatusFromNode(s.ctx, n)
			s.must(err)
			if st.Quorum.OK || st.State != "no-quorum" {
				s.Errorf("%s says: %s", n, st.Summary())
			}
		}
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.awaitHealthy()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}

// TestNodeRestarts checks that the cluster recovers after a lost carrier, a paused daemon, and the shutdown,
// power loss or crash of all nodes.
func TestNodeRestarts(t *testing.T) {
	tc := newCluster(t)
	tc.runSlowScenario("carrier", func(s *scenario) { // TestClientNetwork covers this in more detail.
		s.must(s.Lab.CutCarrier(s.ctx, s.owner, netlab.LinkPublic))
		s.awaitStatus("it runs on another node", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
		s.assertNoFencing()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		g, err := s.LongestOutage(s.ctx, s.startedAt, check.Now())
		s.must(err)
		// The outage is well under a second on an idle machine. Waiting for a health check would take up to 5
		// s.
		if tier.Soak && g.Length() > 3*time.Second {
			s.Errorf("a pulled cable cost the client %s", g.Length())
		}
		s.Logf("outage %d ms; why: %s", g.Length().Milliseconds(), s.runPicket(s.otherMembers()[0], "why", cluster.WebGroup))
		s.must(s.Lab.Heal(s.ctx, "", ""))
		if c, ok := s.awaitHealthy().FindCondition("FAILED_HERE", cluster.WebGroup); ok {
			s.Errorf("a pulled cable counts as a failure of the group: %s", c.Text)
		}
		s.Logf("after: %s", s.runPicket(s.otherMembers()[0], "why", cluster.WebGroup))
	})
	tc.runScenario("pause", func(s *scenario) {
		s.must(s.Lab.PauseDaemon(s.ctx, s.owner))
		begin := time.Now()
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			if time.Since(begin) < 3*time.Second {
				return "paused for less than 3 s", nil
			}
			return "", nil
		}))
		_ = s.Lab.ResumeDaemon(s.ctx, s.owner) // Resume fails if the node was fenced in the meantime, which is allowed.
		st := s.awaitHealthy()
		if g := st.Group(cluster.WebGroup); g.Owner == s.owner && g.Epoch == s.before.Group(cluster.WebGroup).Epoch {
			s.Errorf("a daemon that slept for 3 s kept its epoch: %s", st.Summary())
		}
	})
	tc.runSlowScenario("sigterm-of-all", func(s *scenario) {
		for _, n := range s.Nodes {
			s.must(s.Lab.StopDaemon(s.ctx, n))
		}
		for _, n := range s.Nodes {
			out, err := s.Lab.Run(s.ctx, n, "ip", "-br", "-4", "addr")
			s.must(err)
			if strings.Contains(out.Stdout, cluster.VIP+"/") {
				s.Errorf("%s still has the address after a clean stop", n)
			}
		}
		for _, n := range s.Nodes {
			s.must(s.Lab.StartDaemon(s.ctx, n))
		}
		s.awaitHealthy()
		s.assertNoFencing()
	})
	tc.runScenario("power-cut-of-all", func(s *scenario) {
		// The owner goes last and returns first, because a quorum without it would fence it.
		for _, n := range append(s.otherMembers(), s.owner) {
			s.must(s.Lab.SetPower(s.ctx, n, false))
		}
		for _, n := range append([]string{s.owner}, s.otherMembers()...) {
			s.must(s.Lab.SetPower(s.ctx, n, true))
		}
		s.awaitHealthy()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		s.assertNoPowerCommands("")
		s.awaitCaughtUp(s.Nodes...)
		for _, n := range s.Nodes { // No daemon survived, so the events must come from the Raft log.
			if old := fmt.Sprintf("at epoch %d: ", s.before.Group(cluster.WebGroup).Epoch); !strings.Contains(s.runPicket(n, "events"), old) {
				s.Errorf("the events of %s do not tell of the grant before the power was cut", n)
			}
		}
	})
	tc.runScenario("kill-of-all", func(s *scenario) {
		for _, n := range s.Nodes {
			s.must(s.Lab.Kill(s.ctx, n))
		}
		for _, n := range s.Nodes {
			s.must(s.Lab.StartDaemon(s.ctx, n))
		}
		s.awaitHealthy()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}
