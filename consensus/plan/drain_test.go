package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// runDrainCommand runs the commands "stop" and "drain" of TestScenarios. With the argument "waiting", the request
// continues the current drain.
func runDrainCommand(t *testing.T, d *datadriven.TestData, s *state.State, f plan.Facts) string {
	var node, allow, unconfirmed string
	d.MaybeScanArgs(t, "node", &node)
	d.MaybeScanArgs(t, "allow", &allow)
	d.MaybeScanArgs(t, "unconfirmed", &unconfirmed)
	q := plan.StopQuery{Node: ids.Node(node), AllowDown: scenario.ParseGroups(allow), Unconfirmed: []ids.Node{ids.Node(unconfirmed)}}
	q.Goes = func() bool { return !d.HasArg("canceled") }
	var b strings.Builder
	if d.Cmd == "stop" {
		for _, n := range s.Nodes {
			q.Node = n.Name
			if why := plan.StopObstacle(*s, f, q); why.IsZero() {
				fmt.Fprintf(&b, "%s safe\n", n.Name)
			} else {
				fmt.Fprintf(&b, "%s [%s]\n", n.Name, why)
			}
		}
		return b.String()
	}
	request := plan.DrainRequest{StopQuery: q, Operator: "op", Keep: d.HasArg("keep")}
	if d.HasArg("waiting") {
		request.Entry = max(s.Drain.Entry, 1)
	}
	decision := plan.DecideDrain(*s, f, request)
	if cmd := decision.Cmd; cmd != nil {
		before := *s
		*s = mustApply(t, *s, *cmd)
		for _, v := range append(state.Check(*s), state.CheckStep(before, *s, *cmd)...) {
			t.Fatalf("after the %s step: %s: %s", cmd.Step, v.Rule, v.Text)
		}
		fmt.Fprintf(&b, "do %s\n", cmd.Step)
	}
	switch {
	case !decision.Refused.IsZero():
		fmt.Fprintf(&b, "refused [%s]\n", decision.Refused)
	case !decision.Waiting.IsZero():
		fmt.Fprintf(&b, "waiting [%s]\n", decision.Waiting)
	case decision.Cmd == nil:
		b.WriteString("drained\n")
	}
	return b.String()
}
