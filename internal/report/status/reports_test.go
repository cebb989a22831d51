package status

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// TestFailedStarts checks that a node's report of a failed start is a condition until its heartbeats resume.
func TestFailedStarts(t *testing.T) {
	var a FailedStarts
	a.record("node2", "the file system of /var/lib/picket is full"+strings.Repeat("\xff", 2*state.MaxReason))
	conditions := func(isUp bool) []plan.Condition { return a.Conditions(func(ids.Node) bool { return isUp }) }
	if c := conditions(false); len(c) != 1 || c[0].Subject != "node2" ||
		!strings.HasPrefix(c[0].Reason.Text(), "picket fails to start on node2: the file system of /var/lib/picket is full") {
		t.Errorf("%+v", c)
	}
	if len(conditions(true))+len(conditions(false)) != 0 {
		t.Error("the start failure is still reported after the node resumed sending heartbeats")
	}
}
