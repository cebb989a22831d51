//go:build integration && slow

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestRebuildAfterLostQuorum follows the disaster recovery guide: the only surviving node creates a new cluster and serves, and
// two reinstalled machines join it. It does not use world.story, whose audit expects one Raft log for the whole test.
func TestRebuildAfterLostQuorum(t *testing.T) {
	s := &story{Cluster: form(t).Cluster, T: t, ctx: t.Context(), from: check.Now()}
	s.serveOn("node2")
	lost := []string{"node2", "node3"}
	for _, n := range lost {
		s.must(s.Lab.Unplug(s.ctx, n))
	}

	s.types(s.recipe("disaster-recovery.md", "Quorum is permanently lost"), "$ a single_node: accepted")
	s.must(s.Answers(s.ctx, settle))

	join := slices.DeleteFunc(s.recipe("nodes.md", "Replace a node"), func(x step) bool { return !strings.Contains(x.line, "token") })
	for _, n := range lost {
		s.reinstall(n)
		steps, host := slices.Clone(join), strings.TrimPrefix(n, "node")
		steps[1] = step{n, strings.NewReplacer("node3", n, ".13", ".1"+host).Replace(steps[1].line)}
		s.types(steps, "")
	}
	s.types([]step{{"node1", "vi cluster.yaml"}, {"node1", "picket apply cluster.yaml"}}, "/^single_node/d")
	s.await("all nodes have joined", func(st cluster.Status) bool { return s.Missing(st) == "" })
	s.serveOn("node3")
	s.judge()
}
