//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TCP to one node is blocked on all cables while its heartbeats pass. It is not counted, and is given nothing. Then
// the owner dies: nobody can take over, and each node that is left says why and what to do. Where the firewall is
// opened again, all goes on by itself.
func TestHeardButNotReplicating(t *testing.T) {
	w := form(t)
	w.story("owner-dies", func(s *story) {
		n := s.node(theOther)
		for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: l, What: netlab.WhatTCP}))
		}
		st := s.await("the quorum is 2 of 3, and no loss would be survived", func(st cluster.Status) bool {
			for _, x := range st.Survives.Nodes {
				if x.OK || x.Node == n {
					return false
				}
			}
			_, named := st.Has("LOG_UNREACHED", n)
			q := st.Quorum
			return named && q.Reachable == 2 && q.OK && len(st.Survives.Nodes) == 2
		})
		if x := st.NodeNamed(n); x.State != "online" {
			s.Errorf("%s is %s: it is heard", n, x.State)
		}
		// Not even an operator gets a group there, and asking for it costs nothing.
		s.picket(s.owner, "group", "move", cluster.Web, "--to", n)
		s.await("it lacks what was written since", func(st cluster.Status) bool { return st.NodeNamed(n).Behind > 0 })
		s.unmoved(s.stays("the service runs on", quietly, running))
		s.noFence()
		s.noOutage()
		s.picket(s.owner, "group", "cleanup", cluster.Web)

		s.must(s.Lab.Power(s.ctx, s.owner, false))
		for _, x := range s.others() {
			s.says(x, "LEADERLESS", s.owner, "TCP", "blocked on eth0 and eth1")
		}
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.await("another node has it", func(st cluster.Status) bool {
			return running(st) && st.Group(cluster.Web).Owner != s.owner
		})
		s.fencedOnce(s.owner)
		s.must(s.Answers(s.ctx, act))
	})
}

// says waits until the first condition of a node's status has that code, and every word in its text.
func (s *story) says(node, code string, words ...string) {
	s.Helper()
	s.must(cluster.Until(s.ctx, 2*act, func() (string, error) {
		st, err := s.StatusOf(s.ctx, node)
		if err != nil {
			return "", err
		}
		if len(st.Conditions) == 0 || st.Conditions[0].Code != code {
			return fmt.Sprintf("%s says %s first: %+v", node, code, st.Conditions), nil
		}
		for _, w := range words {
			if !strings.Contains(st.Conditions[0].Text, w) {
				return fmt.Sprintf("%s names %q: %s", node, w, st.Conditions[0].Text), nil
			}
		}
		s.Logf("%s: %s; %s", node, st.Conditions[0].Text, st.Conditions[0].Action)
		return "", nil
	}))
}
