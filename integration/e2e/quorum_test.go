//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestHeartbeatsWithoutReplication blocks TCP to one node on all links while its heartbeats pass. That node
// must neither count toward quorum nor receive a group. When the owner then crashes, no failover is possible,
// and each remaining node must report the cause. Once TCP is unblocked, the cluster must recover automatically.
func TestHeartbeatsWithoutReplication(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("owner-dies", func(s *scenario) {
		n := s.nodeWithRole(roleOther)
		for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: l, What: netlab.FaultTCP}))
		}
		st := s.awaitStatus("the quorum is 2 of 3, and no loss would be survived", func(st cluster.Status) bool {
			for _, x := range st.Survives.Nodes {
				if x.OK || x.Node == n {
					return false
				}
			}
			_, named := st.FindCondition("LOG_UNREACHED", n)
			q := st.Quorum
			return named && q.Reachable == 2 && q.OK && len(st.Survives.Nodes) == 2
		})
		if x := st.NodeNamed(n); x.State != "online" {
			s.Errorf("%s is %s: it is heard", n, x.State)
		}
		// Even an operator cannot move a group to that node, and the attempt must not disrupt the service.
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", n)
		s.awaitStatus("it lacks what was written since", func(st cluster.Status) bool { return st.NodeNamed(n).Behind > 0 })
		s.assertNotMoved(s.assertStatusHolds("the service runs on", watchPeriod, isWebRunning))
		s.assertNoFencing()
		s.assertNoOutage()
		s.runPicket(s.owner, "group", "cleanup", cluster.WebGroup)

		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		for _, x := range s.otherMembers() {
			s.awaitFirstCondition(x, "LEADERLESS", s.owner, "TCP", "blocked on eth0 and eth1")
		}
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.awaitStatus("another node has it", func(st cluster.Status) bool {
			return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner
		})
		s.assertFencedOnce(s.owner)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
}

// awaitFirstCondition waits until the first condition in the status of node has the given code and its text
// contains all words.
func (s *scenario) awaitFirstCondition(node, code string, words ...string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, 2*actionTimeout, func() (string, error) {
		st, err := s.StatusFromNode(s.ctx, node)
		if err != nil {
			return "", err
		}
		if len(st.Conditions) == 0 || st.Conditions[0].Code != code {
			return fmt.Sprintf("%s says %s first: %+v", node, code, st.Conditions), nil
		}
		for _, word := range words {
			if !strings.Contains(st.Conditions[0].Text, word) {
				return fmt.Sprintf("%s names %q: %s", node, word, st.Conditions[0].Text), nil
			}
		}
		s.Logf("%s: %s; %s", node, st.Conditions[0].Text, st.Conditions[0].Action)
		return "", nil
	}))
}
