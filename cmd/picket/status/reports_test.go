package status

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestFailedStarts checks that a node's report of a failed start replaces the symptoms that other nodes
// observe, until its heartbeats resume.
func TestFailedStarts(t *testing.T) {
	var a FailedStarts
	seen := "web is DOWN: " + reason.New(reason.LostDaemon).Brief("node2") + "; node2 is being fenced"
	if got, action := a.ReplaceSymptomsWithCause(seen, "wait"); got != seen || action != "wait" {
		t.Errorf("without a reported start failure, ReplaceSymptoms changed the text or the action: %q", got)
	}
	a.record("node2", "the file system of /var/lib/picket is full"+strings.Repeat("\xff", 2*state.MaxReason))
	if got, action := a.ReplaceSymptomsWithCause(seen, "wait"); !strings.HasPrefix(action, "fix the problem on node2") ||
		!strings.HasPrefix(got, "web is DOWN: picket fails to start on node2: the file system of /var/lib/picket is full") ||
		!strings.HasSuffix(got, "; node2 is being fenced") {
		t.Errorf("%q", got)
	}
	up := false
	conditions := func() []plan.Condition { return a.Conditions(func(ids.Node) bool { return up }) }
	if c := conditions(); len(c) != 1 || c[0].Reason.Code != reason.DaemonFails || c[0].Subject != "node2" {
		t.Errorf("%+v", c)
	}
	up = true
	if got, _ := a.ReplaceSymptomsWithCause(seen, ""); len(conditions()) != 0 || got == seen {
		t.Error("after heartbeats resumed, the condition remains, or the start failure was cleared before Conditions was called")
	}
	if got, _ := a.ReplaceSymptomsWithCause(seen, ""); got != seen {
		t.Error("the start failure is still reported after the node resumed sending heartbeats")
	}
}
