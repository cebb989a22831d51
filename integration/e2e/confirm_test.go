//go:build integration && slow

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// trialGroup is the group that an unconfirmed configuration adds.
const trialGroup = "  trial:\n    nodes: [node1, node2, node3]\n    resources:\n      - ip: 192.168.60.220/24\n        interface: eth0\n"

// trialFile is where applyTrial stores that configuration on every node.
const trialFile = "/etc/picket/trial.yaml"

// picketAnswer runs a picket command with --json and returns its answer.
func (s *scenario) picketAnswer(node string, args ...string) (a control.Answer) {
	s.Helper()
	s.must(json.Unmarshal([]byte(s.runPicket(node, append(args, "--json")...)), &a))
	return a
}

// assertRefusalCode runs a picket command with --json, and checks that it is refused with the given reason code.
func (s *scenario) assertRefusalCode(node string, code reason.Code, args ...string) {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, append(args, "--json")...)
	s.must(err)
	var got struct{ Error control.Error }
	if json.Unmarshal([]byte(out.Stdout), &got) != nil || out.Code != control.ExitRefused || got.Error.Code != string(code) {
		s.Errorf("picket %v on %s: exit code %d: %s%s; want %s", args, node, out.Code, out.Stdout, out.Stderr, code)
	}
}

// applyTrial adds trialGroup with the given time limit, and returns the revision.
func (s *scenario) applyTrial(within string) string {
	s.Helper()
	s.setFileOnAllNodes("trial.yaml", clusterFile(s.Nodes, "", "")+trialGroup)
	a := s.picketAnswer(s.otherMembers()[0], "apply", trialFile, "--rollback-after", within)
	if p := a.PendingConfirmation; !a.Changed || p == nil || p.Revision != a.Revision || p.RollbackTo == 0 {
		s.Fatalf("apply --rollback-after: %+v", a)
	}
	return fmt.Sprint(a.Revision)
}

// awaitRollback waits until the given revision has been rolled back and its group is gone. It checks that a confirmation
// is then refused, and that the file is still available.
func (s *scenario) awaitRollback(node, revision string) {
	s.Helper()
	s.pollUntil("revision "+revision+" is rolled back", func() bool {
		var st control.Status
		out, err := s.PicketQuiet(s.ctx, node, "status", "--json")
		return err == nil && json.Unmarshal([]byte(out.Stdout), &st) == nil && st.Source == control.SourceLeader &&
			st.RolledBack != nil && fmt.Sprint(st.RolledBack.Revision) == revision && st.PendingConfirmation == nil && len(st.Groups) == 1
	})
	s.assertRefusalCode(node, reason.RefusedRolledBack, "config", "confirm")
	s.assertRefusalCode(node, reason.RefusedRolledBack, "config", "confirm", revision)
	if file := s.runPicket(node, "config", "show", revision); !strings.Contains(file, trialGroup) {
		s.Errorf("the file of the revision that was rolled back is:\n%s", file)
	}
	s.awaitCaughtUp(node)
	if events := s.runPicket(node, "events", "--json"); !strings.Contains(events, string(reason.ConfigRolledBack)) {
		s.Errorf("the events do not mention the rollback:\n%s", events)
	}
}

// TestConfirmInTime checks that a confirmed configuration stays, and that an unconfirmed one is rolled back without
// disturbing the groups that it does not change.
func TestConfirmInTime(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("expires", func(s *scenario) {
		revision := s.applyTrial("10s")
		s.awaitRollback(s.owner, revision)
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoOutage()
	})
	tc.runScenario("confirmed", func(s *scenario) {
		revision := s.applyTrial("1h")
		s.awaitStatus("the new group runs in a healthy cluster", func(st cluster.Status) bool {
			return st.Group("trial").State == "running" && st.State == control.StateOK && hasCondition(st, string(reason.ConfigUnconfirmed))
		})
		for _, command := range [][]string{{"status"}, {"config", "history"}} {
			if out := s.runPicket(s.owner, command...); !strings.Contains(strings.Join(strings.Fields(out), " "), "picket config confirm "+revision) {
				s.Errorf("picket %v does not show the pending confirmation:\n%s", command, out)
			}
		}
		for _, want := range []bool{true, false} {
			if a := s.picketAnswer(s.owner, "config", "confirm", revision); a.Changed != want {
				s.Errorf("config confirm: %+v, want changed %t", a, want)
			}
		}
		if a := s.picketAnswer(s.owner, "apply", trialFile, "--rollback-after", "10s"); a.Changed || a.PendingConfirmation != nil {
			s.Errorf("apply --rollback-after of the confirmed file: %+v", a)
		}
	})
}
