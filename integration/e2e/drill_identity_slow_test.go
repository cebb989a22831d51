//go:build integration && slow

package e2e

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

func hasDeviceState(st cluster.Status, node, want string) bool {
	for _, n := range st.Nodes {
		if n.Name == node {
			return n.State == "online" && len(n.Fence) == 1 && n.Fence[0].State == want
		}
	}
	return false
}

// proveDeviceIdentity drills the fence device of a node, which reports no UUID, and waits until the cluster relies on it.
func (s *scenario) proveDeviceIdentity(node string) {
	s.Helper()
	s.awaitStatusWithin(settleTimeout, "the device is unproven", func(st cluster.Status) bool { return hasDeviceState(st, node, "unproven") })
	if output, code := s.runFenceDrill(s.otherNode(node), node); code != 0 {
		s.Fatalf("the drill of %s exited with %d: %s", node, code, output)
	}
	s.awaitStatusWithin(settleTimeout, "the device is proven", func(st cluster.Status) bool { return hasDeviceState(st, node, "ok") })
}

// TestDrillProvesIdentity checks that a PDU without 'identity: trusted' confirms a fence once it has passed a drill.
func TestDrillProvesIdentity(t *testing.T) {
	requirePrograms(t, "fence_apc_snmp", "ipmitool")
	tc := newCluster(t)
	tc.runStep("failover", func(s *scenario) {
		file, err := tc.WithFenceAgent(clusterFile(tc.Nodes, "", ""))
		s.must(err)
		s.must(tc.Apply(s.ctx, strings.ReplaceAll(file, "        identity: trusted\n", "")))
		owner := s.awaitAllRunning("").Owner
		node := s.otherNode(owner)
		s.proveDeviceIdentity(node)
		s.retryPicket(node, "group", "move", cluster.WebGroup, "--to", node)
		s.awaitAllRunning(owner)
		s.must(s.Lab.PauseDaemon(s.ctx, node))
		s.awaitAllRunning(node)
		s.awaitOnline(node)
	})
}
