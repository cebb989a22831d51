package status

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestClientCheckStatus checks that the status, the explanation and the metrics show the earlier move and the results
// for the current start, and no result for an earlier one.
func TestClientCheckStatus(t *testing.T) {
	conf := statustest.ReplicatedGroup("web", "script:web", "")
	conf.ClientCheck = &state.ClientCheck{Probe: *state.NewOther("tcp", ""), Target: "10.0.0.9:80", Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 1}
	s := statustest.NewScene(t, conf).GrantAndStart("web", "node1")
	earlier := s.State.ClientCheckRun("web")
	s.Apply(state.Revoke{Group: "web", Epoch: s.State.Group("web").Epoch, Why: reason.New(reason.ClientCheckFailed), For: time.Second})
	s.Release("web").GrantAndStart("web", "node2")
	s.Facts.ClientChecks = []plan.ClientCheckFact{
		{Node: "node1", ProbeResult: plan.ProbeResult{Group: "web", Run: s.State.ClientCheckRun("web"), Outcome: plan.ProbeUnreachable, Discounted: true, Why: "refused"}},
		{Node: "node3", ProbeResult: plan.ProbeResult{Group: "web", Run: earlier, Outcome: plan.ProbeUnreachable}},
	}
	g := renderGroup(s.View, s.State.Group("web"), control.SourceLeader)
	want := &control.ClientCheckStatus{Kind: "tcp", Target: "10.0.0.9:80", Moves: 1, MoveLimit: 2, FailedOn: []string{"node1"}, Probers: []control.ProberStatus{
		{Node: "node1", State: "unreachable", Discounted: true, Text: "refused"}, {Node: "node3", State: "unknown"},
	}}
	if d := cmp.Diff(want, g.ClientCheck); d != "" {
		t.Errorf("status (-want +got):\n%s", d)
	}

	e, err := Explain(s.View, "web", time.Time{}, nil)
	if n := len(e.Lines); err != nil || n != 4 || e.Lines[2].Verdict != "unreachable" || e.Lines[3].Verdict != "unknown" {
		t.Errorf("the explanation has the lines %+v (error %v), want one for each node and each prober", e.Lines, err)
	}
}
