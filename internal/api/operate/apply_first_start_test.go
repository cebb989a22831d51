package operate

import (
	"cmp"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestFirstStartIsNotPredictedByOrder checks that the planned steps name no node while the data has yet to decide.
func TestFirstStartIsNotPredictedByOrder(t *testing.T) {
	const companion = "  app: {nodes: [node1, node2], with: web, resources: [{systemd: app}]}\n"
	for groups, namesNode := range map[string]bool{
		replicatedGroup:             false,
		replicatedGroup + companion: false,
		strings.Replace(replicatedGroup, "node1, node2", "node2", 1): true,
	} {
		a, err := groupState{groups: otherGroup}.newWorld().operate(t.Context(), control.Operation{Kind: ApplyCheck, Text: clusterText(otherGroup + groups)})
		if err != nil || len(a.Steps) == 0 {
			t.Fatalf("%s: %v, %+v", groups, err, a)
		}
		for _, s := range a.Steps {
			if (s.Node != "") != namesNode || regexp.MustCompile(`node\d`).MatchString(s.Text) != namesNode {
				t.Errorf("%s: %+v", groups, s)
			}
		}
	}
}

// TestTieRecommendsNoNode checks the command that the status prints before the first start of an agent.
func TestTieRecommendsNoNode(t *testing.T) {
	for name, c := range map[string]struct {
		reports [2]state.Copy
		want    string
	}{
		"no claim":      {want: "--node NODE"},
		"two primaries": {[2]state.Copy{{Primary: true, Origin: "node1"}, {Primary: true, Origin: "node2"}}, "--node NODE"},
		"one primary":   {[2]state.Copy{{Origin: "node1"}, {Primary: true, Origin: "node2"}}, "node2"},
	} {
		w := groupState{groups: otherGroup}.newWorld()
		w.configure(clusterText(otherGroup + replicatedGroup))
		for i, n := range []ids.Node{node1, node2} {
			report := c.reports[i]
			report.Node, report.Boot, report.Is = n, w.state.Node(n).Up.Boot, state.CopyReady
			w.apply(state.ReplicaReport{Resource: w.state.Config.Group(web).Resources[0].ID, Copy: report})
		}
		why := findGroupView(w.plan().Groups, web).Reason
		got := cmp.Or(why.Advice(), why.Text())
		if !strings.Contains(got, c.want) || strings.Contains(got, "node1") || c.want != "node2" && !strings.Contains(got, "replicated-agents.md") || w.setupErr != nil {
			t.Errorf("%s: %s; %s; setup: %v", name, why.Text(), why.Advice(), w.setupErr)
		}
	}
}
