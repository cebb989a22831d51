package operate

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// runningCluster returns a cluster in which group web is running.
func runningCluster() *simCluster { return groupStates[0].newWorld() }

// expectChanged runs op, and checks that it reports the expected outcome and writes a log entry only if it does
// report a change.
func (w *simCluster) expectChanged(t *testing.T, op control.Operation, want bool) {
	t.Helper()
	before := w.state.Index
	a, err := w.operate(t.Context(), op)
	if wrote := w.state.Index != before; err != nil || a.Changed != want || wrote != want {
		t.Errorf("%+v: answer %q, error %v, changed %t, log entry %t; want changed %t", op, a.Text, err, a.Changed, wrote, want)
	}
}

// TestRepeatedTimeLimit checks that the same duration changes nothing, whoever requests it, and that any other
// duration is a change.
func TestRepeatedTimeLimit(t *testing.T) {
	for _, op := range []control.Operation{
		{Kind: "node-standby", Node: "node2"},
		{Kind: "node-maintenance", Node: "node2"},
		{Kind: "group-unmanage", Group: "web"},
		{Kind: "group-ban", Group: "web", Node: "node2"},
		{Kind: "group-move", Group: "web", To: "node2"},
	} {
		w := runningCluster()
		for _, op.For = range []time.Duration{0, time.Hour, 2 * time.Hour} {
			op.Operator = "ann"
			w.expectChanged(t, op, true)
			w.settle()
			op.Operator = "bob"
			w.expectChanged(t, op, false)
		}
	}
}

// TestNothingToUndo checks the commands that end a state which was never set, and that unknown names remain errors.
func TestNothingToUndo(t *testing.T) {
	w := runningCluster()
	for _, op := range []control.Operation{
		{Kind: "group-unban", Group: "web"},
		{Kind: "group-unban", Group: "web", Node: "node2"},
		{Kind: "group-cleanup", Group: "web"},
		{Kind: "group-start", Group: "web"},
		{Kind: "group-manage", Group: "web"},
		{Kind: "node-online", Node: "node2"},
		{Kind: "node-clear", Node: "node2"},
		{Kind: "witness-use", Text: "none"},
		{Kind: finalizeKind},
	} {
		w.expectChanged(t, op, false)
	}
	for _, op := range []control.Operation{
		{Kind: "group-unban", Group: "web", Node: "nod2"},
		{Kind: "group-unban", Group: "wbe", Node: "node2"},
		{Kind: "group-cleanup", Group: "wbe"},
		{Kind: "node-online", Node: "nod2"},
		{Kind: "node-remove", Node: "nod2"},
	} {
		if _, err := w.operate(t.Context(), op); control.ExitCode(err) != control.ExitRefused {
			t.Errorf("%+v: got %v, want a refusal", op, err)
		}
	}
}

// TestRepeatedConditionalApply checks that a command with a revision can be repeated, but is still refused once
// someone else has changed the configuration.
func TestRepeatedConditionalApply(t *testing.T) {
	w := runningCluster()
	op := control.Operation{Kind: Apply, Text: w.state.Config.Source + "# edited\n", Revision: w.state.Revision}
	w.expectChanged(t, op, true)
	w.expectChanged(t, op, false)
	w.expectChanged(t, control.Operation{Kind: Apply, Text: op.Text + "# again\n"}, true)
	if _, err := w.operate(t.Context(), op); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("got %v, want a refusal", err)
	}
}

// TestRepeatedRollbackToOldestRevision checks a rollback that drops its own target from the history.
func TestRepeatedRollbackToOldestRevision(t *testing.T) {
	w := runningCluster()
	for i := range state.MaxHistory {
		w.configure(fmt.Sprintf("%s# %d\n", w.state.Config.Source, i))
	}
	op := control.Operation{Kind: Rollback, Target: w.state.History[0].Revision}
	w.expectChanged(t, op, true)
	w.expectChanged(t, op, false)
}
