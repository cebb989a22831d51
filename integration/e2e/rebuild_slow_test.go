//go:build integration && slow

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestRebuildAfterLostQuorum follows the disaster recovery guide: the only surviving node creates a new cluster
// and serves, and two reinstalled machines join it. It does not use runScenario, whose audit expects one Raft
// log for the whole test.
func TestRebuildAfterLostQuorum(t *testing.T) {
	s := &scenario{Cluster: newCluster(t).Cluster, T: t, ctx: t.Context(), startedAt: check.Now()}
	s.moveWebTo("node2")
	lost := []string{"node2", "node3"}
	for _, n := range lost {
		s.must(s.Lab.UnplugPower(s.ctx, n))
	}

	s.runRecipe(s.readRecipe("disaster-recovery.md", "Quorum is permanently lost"), "$ a single_node: accepted")
	s.must(s.AwaitEchoReplies(s.ctx, settleTimeout))

	join := slices.DeleteFunc(s.readRecipe("nodes.md", "Replace a node"), func(x recipeStep) bool { return !strings.Contains(x.line, "token") })
	for _, n := range lost {
		s.reinstallNode(n)
		steps, host := slices.Clone(join), strings.TrimPrefix(n, "node")
		steps[1] = recipeStep{n, strings.NewReplacer("node3", n, ".13", ".1"+host).Replace(steps[1].line)}
		s.runRecipe(steps, "")
	}
	s.runRecipe([]recipeStep{{"node1", "vi cluster.yaml"}, {"node1", "picket apply cluster.yaml"}}, "/^single_node/d")
	s.awaitStatus("all nodes have joined", func(st cluster.Status) bool { return s.HealthProblems(st) == "" })
	s.moveWebTo("node3")
	s.checkObservers()
}
