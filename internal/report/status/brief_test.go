package status

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// TestBriefReportsCauseOnce checks that a wrong BMC password is mentioned once, although it puts groups at
// risk, two nodes have detected it, and it prevents the cluster from surviving the loss of a node.
func TestBriefReportsCauseOnce(t *testing.T) {
	password := func(left string) string {
		return "BMC at 10.20.30.101:623 does not accept user admin with this password; the login is retried in " + left
	}
	atRisk := func(group ids.Group, causes ...reason.Cause) control.Trouble {
		return renderTrouble(plan.Trouble{Groups: []ids.Group{group}}.WithProblem(reason.Problem{Causes: causes}))
	}
	troubles := []control.Trouble{
		atRisk("web", reason.Remark("node1 cannot be fenced: {why}", "why", password("3s"))),
		atRisk("db", reason.Remark("node2 cannot be fenced: {why}", "why", password("31s"))),
		atRisk("mail", reason.Remark("node1 is lost: {why}", "why", password("1s")), reason.Remark("the loss of one more node stops the cluster")),
	}
	var list []timedCondition
	for _, executor := range []string{"node2", "node3"} {
		list = append(list, timedCondition{plan.Condition{
			Subject: "node1",
			Reason: reason.New(reason.FenceDeviceFailed,
				"device", "ipmi-1",
				"node", "node1",
				"executor", executor,
				"result", "rejected the credentials from",
				"why", password("12s"),
			),
		}, time.Time{}})
	}
	for _, node := range []string{"node1", "node2"} {
		list = append(list, timedCondition{plan.Condition{
			Subject: "db",
			Reason:  reason.New(reason.FailedHere, "group", "db", "node", node, "why", "port 5432 does not answer", "until", "a cleanup"),
		}, time.Time{}})
	}
	got := newBrief(troubles, list, &control.Promise{Text: "the loss of node3, but not of node1 (web could not fail over: node1 is lost: " + password("1s") + ")"})
	all := got.Survives
	for _, x := range got.Troubles {
		all += "\n" + x.Text
	}
	for _, x := range got.Conditions {
		all += "\n" + x.Text + " -> " + x.Action
	}
	if n := strings.Count(all, "does not accept"); n != 1 {
		t.Errorf("the cause is reported %d times, want once:\n%s", n, all)
	}
	for _, want := range []string{
		"db is at risk: node2 cannot be fenced\n",
		"mail is at risk: node1 is lost; the loss of one more node stops the cluster\n",
		"fence device ipmi-1 of node1 rejected the credentials from node2, node3",
		"group db failed on node1, node2: port 5432 does not answer; other nodes are preferred until a cleanup",
		"the loss of node3, but not of node1 (web could not fail over)",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("the output does not contain %q:\n%s", want, all)
		}
	}
	if troubles[1].Text == got.Troubles[1].Text {
		t.Error("the caller's troubles were modified, or the text was not shortened")
	}
}

// TestBriefShowsActionOnce checks that an action is shown with the group that is down, and is not repeated with
// the condition.
func TestBriefShowsActionOnce(t *testing.T) {
	r := reason.New(reason.FenceUnproven, "node", "node1", "why", "it does not answer", "groups", "web")
	down := renderTrouble(plan.Trouble{Groups: []ids.Group{"web"}, Down: true}.WithProblem(r.Problem("node1")))
	list := []timedCondition{{plan.Condition{Subject: "node1", Reason: r}, time.Time{}}}
	if got := newBrief([]control.Trouble{down}, list, nil); len(got.Conditions) != 1 || got.Conditions[0].Action != "" {
		t.Errorf("got conditions %+v, want one that does not repeat the action of the trouble", got.Conditions)
	}
	if got := newBrief(nil, list, nil); got.Conditions[0].Action != r.Advice() {
		t.Errorf("alone: %+v", got.Conditions)
	}
}
