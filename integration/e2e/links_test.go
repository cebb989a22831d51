//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// nodeRole identifies a node by its role at the start of a scenario.
type nodeRole string

const (
	roleOwner  nodeRole = "owner"
	roleLeader nodeRole = "leader"
	roleOther  nodeRole = "other"
)

// nodeWithRole returns the node that has the role r. If the owner is also the leader, it first moves the group
// and resets the scenario's baseline, so that the three roles belong to different nodes.
func (s *scenario) nodeWithRole(r nodeRole) string {
	s.Helper()
	for range 5 {
		if s.before.Leader != s.owner {
			break
		}
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", s.otherMembers()[0])
		s.awaitStatus("the group has moved", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
		s.before = s.awaitHealthy()
		s.owner, s.startedAt = s.before.Group(cluster.WebGroup).Owner, check.Now()
	}
	if s.before.Leader == s.owner {
		s.Fatalf("the leadership follows the group: %s", s.before.Summary())
	}
	for _, n := range s.Nodes {
		hasRole := map[nodeRole]bool{roleOwner: n == s.owner, roleLeader: n == s.before.Leader, roleOther: n != s.owner && n != s.before.Leader}
		if hasRole[r] {
			return n
		}
	}
	s.Fatalf("nobody is the %s: %s", r, s.before.Summary())
	return ""
}

// linkFault describes a fault of one link and how the status must report it.
type linkFault struct {
	name  string
	cut   netlab.Cut
	codes []string // acceptable reason codes
}

var linkFaults = []linkFault{
	{"in", netlab.Cut{Direction: netlab.In}, []string{"LINK_DEAF", "LINK_MUTE"}},
	{"out", netlab.Cut{Direction: netlab.Out}, []string{"LINK_DEAF", "LINK_MUTE"}},
	{"both", netlab.Cut{Direction: netlab.Both}, []string{"LINK_DEAD", "NIC_DEAF"}},
	{"tcp", netlab.Cut{What: netlab.FaultTCP}, []string{"LINK_TCP_BLOCKED"}},
	{"udp", netlab.Cut{What: netlab.FaultUDP}, []string{"LINK_UDP_BLOCKED"}},
	{"large", netlab.Cut{What: netlab.FaultLargePackets, Amount: 1000}, []string{"LINK_MTU"}},
}

// testSmallMTUOnAllLinks makes every link drop full-size frames, as after a migration to a tunnel. It checks
// that Raft replication continues and that the fault is reported.
func (s *scenario) testSmallMTUOnAllLinks() {
	for _, n := range s.Nodes {
		for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: link, What: netlab.FaultLargePackets, Amount: 1450}))
		}
	}
	s.applyLargeConfig()
	// Each node detects the fault and its end at a different time, and the leader learns of that some seconds
	// later.
	each := func(what string, ok func(node string, st cluster.Status) bool) {
		for _, n := range s.Nodes {
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
				st, err := s.StatusFromNode(s.ctx, n)
				if ok(n, st) {
					return "", err
				}
				return n + " " + what + ": " + st.Summary(), err
			}))
		}
	}
	s.awaitLinkCondition("LINK_MTU")
	s.awaitClientMTUCondition()
	each("has not named it", func(n string, st cluster.Status) bool {
		return slices.ContainsFunc(st.Conditions, func(c cluster.Condition) bool {
			return c.Code == "LINK_MTU" && strings.Contains(c.Text, "between "+n+" ")
		})
	})
	s.must(s.Lab.Heal(s.ctx, "", ""))
	each("is not well", func(_ string, st cluster.Status) bool { return st.State == "ok" })
	st := s.awaitHealthy()
	s.assertNoElection(st)
	s.assertNotMoved(st)
	s.assertNoFencing()
	s.assertNoOutage()
}

// awaitClientMTUCondition waits until the status says that the loss of large packets may affect the clients.
func (s *scenario) awaitClientMTUCondition() {
	s.Helper()
	s.awaitStatusWithin(actionTimeout+30*time.Second, "status names the clients", func(st cluster.Status) bool {
		c, ok := st.FindCondition("CLIENT_LINK_MTU", cluster.WebGroup)
		return ok && strings.Contains(c.Text, netlab.LinkPublic+" of "+s.owner)
	})
}

// testFollowersDisconnected blocks TCP between the two followers while their heartbeats still pass. They could
// not form a quorum without the leader, and the status must warn of that before the leader is lost.
func (s *scenario) testFollowersDisconnected() {
	lead := s.before.Leader
	pair := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == lead })
	for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		s.must(s.Lab.Impair(s.ctx, pair[0], netlab.Cut{Link: link, What: netlab.FaultTCP, Peer: pair[1]}))
	}
	want := fmt.Sprintf("%s and %s cannot reach each other over TCP", pair[0], pair[1])
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		output := strings.Join(strings.Fields(s.runPicket(lead, "status")), " ")
		if _, survives, _ := strings.Cut(output, " survives "); strings.Contains(survives, want) {
			return "", nil
		}
		return "the promise does not name the pair: " + output, nil
	}))
	r, err := s.PicketQuiet(s.ctx, pair[0], "simulate", "--lose", lead)
	s.must(err)
	if out := strings.Join(strings.Fields(r.Stdout), " "); r.Code != 1 || !strings.Contains(out, want) {
		s.Errorf("the forecast does not name the pair: %s", out)
	}
	s.must(s.Lab.Heal(s.ctx, "", ""))
	st := s.awaitHealthy()
	s.assertNoElection(st)
	s.assertNotMoved(st)
}

func (s *scenario) testLinkFault(n, link string, f linkFault) {
	c := f.cut
	c.Link = link
	s.must(s.Lab.Impair(s.ctx, n, c))
	s.awaitLinkCondition(f.codes...)
	if n == s.owner && link == netlab.LinkPublic && c.What == "" {
		s.assertMovesToReachableNode()
		return
	}
	if f.name == "large" {
		s.applyLargeConfig()
		if n == s.owner && link == netlab.LinkPublic {
			s.awaitClientMTUCondition()
		}
	}
	st := s.assertStatusHolds("the service runs on", 2*time.Second, isWebRunning)
	s.assertNotMoved(st)
	s.assertNoElection(st)
	s.must(s.Lab.Heal(s.ctx, "", ""))
	st = s.awaitHealthy()
	s.assertNoElection(st)
	s.assertNotMoved(st)
	s.assertNoFencing()
	if n != s.owner || link != netlab.LinkPublic || c.What != netlab.FaultLargePackets {
		s.assertNoOutage() // In the excluded case, the fault also affects the client's path to the service.
	}
}

// assertMovesToReachableNode checks that the group leaves an owner that is cut off from the clients, without an
// election or fencing. It heals the links afterwards.
func (s *scenario) assertMovesToReachableNode() {
	s.Helper()
	s.awaitStatus("another node has it", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.assertNoElection(s.awaitHealthy())
	s.assertNoFencing()
}

// awaitLinkCondition waits until the status has a condition with one of the codes, and until an event has the
// same code.
func (s *scenario) awaitLinkCondition(codes ...string) {
	s.Helper()
	var c cluster.Condition
	timeout := actionTimeout
	if slices.Contains(codes, "LINK_MTU") {
		timeout += 30 * time.Second // A healthy link is tested with large packets only this often.
	}
	s.awaitStatusWithin(timeout, fmt.Sprintf("status names it %v", codes), func(st cluster.Status) bool {
		for _, code := range codes {
			if found, ok := st.FindCondition(code, ""); ok {
				c = found
				return true
			}
		}
		return false
	})
	s.Logf("status: %s [%s]; %s", c.Text, c.Code, c.Action)
	if c.Code == "NIC_DEAF" { // For this condition, the events report the individual links instead.
		return
	}
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		if strings.Contains(s.eventLog(), "["+c.Code+"]") {
			return "", nil
		}
		return "no event says " + c.Code, nil
	}))
}

// applyLargeConfig applies a cluster configuration that spans many packets, and waits until every node has it.
func (s *scenario) applyLargeConfig() {
	s.Helper()
	var pad strings.Builder
	for i := range 600 {
		fmt.Fprintf(&pad, "# line %d of a comment that makes this file larger than any packet (%d)\n", i, time.Now().UnixNano())
	}
	s.must(s.Apply(s.ctx, clusterFile(s.Nodes, s.Witness, "")+pad.String()))
	s.awaitCaughtUp(s.Nodes...)
}
