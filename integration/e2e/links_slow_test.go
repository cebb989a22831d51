//go:build integration && slow

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestOneProtocolBlocked blocks either UDP or TCP on all links of a node. Missing heartbeats alone must cause
// only a warning, because a node is alive while it replicates the Raft log. An owner
// that Raft can no longer reach must lose its lease, even though its heartbeats arrive.
func TestOneProtocolBlocked(t *testing.T) {
	tc := newCluster(t)
	blockOnBothLinks := func(s *scenario, n string, what netlab.FaultKind) {
		for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: l, What: what}))
		}
	}
	for _, role := range []nodeRole{roleOwner, roleLeader, roleOther} {
		tc.runScenario("udp-of-"+string(role), func(s *scenario) {
			n := s.nodeWithRole(role)
			blockOnBothLinks(s, n, netlab.FaultUDP)
			st := s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning)
			s.assertNotMoved(st)
			s.assertMaxElections(st, 0)
			s.awaitLinkCondition("LINK_UDP_BLOCKED")
			s.must(s.Lab.Heal(s.ctx, "", ""))
			s.awaitHealthy()
			s.assertNoFencing()
			s.assertNoOutage()
		})
		tc.runScenario("tcp-of-"+string(role), func(s *scenario) {
			n := s.nodeWithRole(role)
			blockOnBothLinks(s, n, netlab.FaultTCP)
			if role == roleOwner {
				st := s.awaitStatus("the service runs on another node", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != n })
				s.assertFencedOnce(n)
				s.assertMaxElections(st, 1)
				return
			}
			s.awaitLinkCondition("LINK_TCP_BLOCKED")
			st := s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning)
			s.assertNotMoved(st)
			if role == roleLeader {
				s.assertMaxElections(st, 2)
				if st.Leader == n || st.Leader == "" {
					s.Errorf("%s leads, whom nobody can reach", st.Leader)
				}
			} else {
				s.assertMaxElections(st, 0)
			}
			s.must(s.Lab.Heal(s.ctx, "", ""))
			s.assertNotMoved(s.awaitHealthy())
			s.assertNoFencing()
			s.assertNoOutage()
		})
	}
}

// TestFlappingLink, TestLossyLinks and TestJitteryLinks check links that flap, or that lose, duplicate or reorder frames.
// Each takes minutes, so they have separate clusters.
func TestFlappingLink(t *testing.T) { newCluster(t).testFlappingLink() }
func TestLossyLinks(t *testing.T)   { newCluster(t).testLossAndDuplicates() }
func TestJitteryLinks(t *testing.T) { newCluster(t).testJitterOnAllLinks() }

// testFlappingLink checks that a flapping link causes no election, fencing or move, and is reported as flapping
// instead of with an event for each change.
func (tc *testCluster) testFlappingLink() {
	const duration = time.Minute
	periods := []time.Duration{100 * time.Millisecond, 400 * time.Millisecond, time.Second, 1600 * time.Millisecond, 3 * time.Second, 10 * time.Second}
	for _, p := range periods {
		for _, role := range []nodeRole{roleOwner, roleLeader} {
			tc.runScenario(fmt.Sprintf("flaps-%s-%s", role, p), func(s *scenario) {
				n := s.nodeWithRole(role)
				s.flapLink(n, netlab.LinkHeartbeat, p, duration)
				st := s.awaitStatus("it runs", isWebRunning)
				s.assertNoElection(st)
				s.assertNotMoved(st)
				s.assertNoFencing()
				s.assertNoOutage()
				if p > time.Second && p < 5*time.Second {
					s.assertFlappingSummarized(n)
				}
			})
		}
	}
}

// flapLink cuts and heals a link of node n once per period, for the given duration.
func (s *scenario) flapLink(n, link string, period, duration time.Duration) {
	s.Helper()
	for end := time.Now().Add(duration); time.Now().Before(end); {
		for _, do := range []func() error{
			func() error { return s.Lab.Cut(s.ctx, n, link, netlab.Both) },
			func() error { return s.Lab.Heal(s.ctx, n, link) },
		} {
			next := time.Now().Add(period / 2)
			s.must(do())
			s.must(sleepUntil(s.ctx, next))
		}
	}
}

func sleepUntil(ctx context.Context, at time.Time) error {
	t := time.NewTimer(time.Until(at))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// assertFlappingSummarized checks that the flapping link of node n was reported as such, and that no other node
// produced many events about it.
func (s *scenario) assertFlappingSummarized(n string) {
	s.Helper()
	events := s.eventLog()
	if !strings.Contains(events, "[LINK_FLAPS]") {
		s.Errorf("nobody said that the cable of %s flaps", n)
	}
	for _, from := range s.Nodes {
		if got := strings.Count(events, fmt.Sprintf("%s: link %s:", from, n)); from != n && got > 14 {
			s.Errorf("%s told %d events of the link to %s", from, got, n)
		}
	}
}

// testLossAndDuplicates drops or duplicates frames on both links of a node. Nothing may move at a loss of up to
// 10%. At 30%, the only requirement is that the observers see at most one owner.
func (tc *testCluster) testLossAndDuplicates() {
	const duration = 30 * time.Second
	for _, c := range []netlab.Cut{{What: netlab.FaultLoss, Amount: 1}, {What: netlab.FaultLoss, Amount: 10}, {What: netlab.FaultLoss, Amount: 30}, {What: netlab.FaultDuplicate, Direction: netlab.In}} {
		for _, role := range []nodeRole{roleOwner, roleLeader} {
			tc.runScenario(fmt.Sprintf("%s-%s-%d", role, c.What, c.Amount), func(s *scenario) {
				n := s.nodeWithRole(role)
				for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
					c.Link = l
					s.must(s.Lab.Impair(s.ctx, n, c))
				}
				if c.Amount == 30 {
					s.must(sleepUntil(s.ctx, time.Now().Add(duration)))
					return // runScenario heals the links and checks the observers.
				}
				st := s.assertStatusHolds("the service runs on", duration, isWebRunning)
				s.assertNotMoved(st)
				s.assertNoFencing()
				s.assertMaxElections(st, 1)
			})
		}
	}
}

// testJitterOnAllLinks delays each frame on every link independently by 0 to 20 ms, which reorders frames, and
// also duplicates and drops some. The failure detector uses the newest heartbeat and TCP restores the order of
// Raft's streams, so at 1% loss nothing may move and at most one election may occur.
//
// At 30% loss, TCP stalls for longer than the election timeout and the lease of the fast profile. The leader
// can then change about once a second, and the owner may stop and restart its group. Even so, no node may be
// fenced, because heartbeats from all nodes arrive, and the disruption must end with the fault.
func (tc *testCluster) testJitterOnAllLinks() {
	const duration = 2 * time.Minute
	for _, loss := range []int{1, 30} {
		tc.runScenario(fmt.Sprintf("20ms-%d%%-lost", loss), func(s *scenario) {
			for i, n := range s.Nodes {
				for j, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
					s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: l, Direction: netlab.In, What: netlab.FaultJitter, Amount: 20, Loss: loss, Twice: 1, Seed: uint64(2*i + j)}))
				}
			}
			s.startedAt = check.Now()
			polls, notRunning := 0, 0
			s.assertStatusHolds("it runs", duration, func(st cluster.Status) bool {
				if polls++; !isWebRunning(st) {
					notRunning++
				}
				return loss > 1 || isWebRunning(st)
			})
			s.must(s.Lab.Heal(s.ctx, "", ""))
			st := s.awaitHealthy()
			s.Logf("%s: terms %d to %d, epochs %d to %d, not running at %d of %d looks", duration, s.before.Term, st.Term,
				s.before.Group(cluster.WebGroup).Epoch, st.Group(cluster.WebGroup).Epoch, notRunning, polls)
			s.assertNoFencing()
			if loss == 1 {
				s.assertNotMoved(st)
				s.assertMaxElections(st, 1)
			}
		})
	}
}

// TestOneFaultyLink injects each link fault on the owner, the leader and the third node, and checks that the
// other link sustains the cluster. There must be no election and no fencing, and the group may move only if its
// owner is cut off from the clients. The status must identify the fault's direction and protocol layer.
func TestOneFaultyLink(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("every-path-narrow", func(s *scenario) { s.testSmallMTUOnAllLinks() })
	tc.runScenario("others-do-not-reach-each-other", func(s *scenario) { s.testFollowersDisconnected() })
	for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		for _, f := range linkFaults {
			for _, role := range []nodeRole{roleOwner, roleLeader, roleOther} {
				tc.runScenario(fmt.Sprintf("%s-%s-%s", role, link, f.name), func(s *scenario) { s.testLinkFault(s.nodeWithRole(role), link, f) })
			}
		}
	}
}
