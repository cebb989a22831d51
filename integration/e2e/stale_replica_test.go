//go:build integration && slow

package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// awaitOutput repeats a picket command until its output contains every text in want, ignoring line breaks. It
// returns the output as printed.
func (s *scenario) awaitOutput(node, command string, want ...string) (output string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
		out, err := s.PicketQuiet(s.ctx, node, strings.Fields(command)...)
		output = out.Stdout + out.Stderr
		for _, text := range want {
			if !strings.Contains(strings.Join(strings.Fields(output), " "), text) {
				return "picket " + command + " lacks " + text + ":\n" + output, err
			}
		}
		return "", err
	}))
	return output
}

// TestWaitsForNewerReplica checks the messages that an operator reads and the commands that they suggest, from
// the first start of a replicated resource to the acceptance of data loss.
func TestWaitsForNewerReplica(t *testing.T) {
	if _, err := os.Stat("/usr/lib/ocf/resource.d/pacemaker/Stateful"); err != nil {
		t.Skip("needs the agents of Pacemaker (make test-all provides it)")
	}
	newCluster(t).runScenario("the last complete copy is lost", func(s *scenario) {
		s.must(s.Apply(s.ctx, clusterFile(s.Nodes, "", "")+"  db:\n    nodes: [node1, node2]\n    resources:\n"+
			"      - {ocf: pacemaker:Stateful, params: {state: /run/stateful}, promote: true, monitor: 1s}\n"))
		s.awaitOutput("node3", "status", "state OK", "node1 primary has every acknowledged write", "node2 unverified can take over according to its agent")
		s.awaitOutput("node3", "simulate --lose node2", "node1 continues without the replica on node2")

		s.must(s.Lab.SetPower(s.ctx, "node2", false))
		s.awaitOutput("node3", "status", "DEGRADED", "node2 unknown promoting it would lose all data written since")
		leader := s.awaitStatus("somebody leads", func(st cluster.Status) bool { return st.Leader != "" && st.Leader != "node2" }).Leader
		s.awaitOutput(leader, "metrics", "picket_copy_state{", "picket_copy_complete{", "picket_copy_behind_seconds{")
		s.awaitOutput("node3", "node standby node1", "waiting: group db")
		s.awaitStatus("nobody has db", func(st cluster.Status) bool { return st.Group("db").Owner == "" })
		s.healFaults()
		s.awaitOutput("node3", "status", "db is DOWN", "picket node online node1", "node2 BEHIND")
		s.awaitOutput("node3", "group accept-loss db --node node2", "node1 is online and has every write of db")

		s.must(s.Lab.SetPower(s.ctx, "node1", false))
		s.awaitOutput("node3", "why db", "db is waiting for node1", "* node1 is lost")
		output := s.awaitOutput("node3", "status", "db is waiting for node1, which may have newer writes; db is DOWN", "ACT NOW: bring node1 back")
		typed := regexp.MustCompile(`picket (group accept-loss .*)`).FindStringSubmatch(output)
		if !strings.HasPrefix(output, "db is waiting for node1") || typed == nil {
			s.Fatalf("the wait is not the first thing to read, or has no command on one line:\n%s", output)
		}
		s.runPicket("node3", strings.Fields(typed[1])...)
		s.awaitOutput("node3", "why db", "node2 primary has every acknowledged write", "gave its newer writes up")
		s.healFaults()
		s.runPicket("node3", "node", "online", "node1")
		s.awaitHealthy()
	})
}
