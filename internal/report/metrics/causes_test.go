package metrics

import (
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestCollectCauses checks that, with node2 down and node3 on standby, each node is named as the cause of
// exactly the troubles that result from it.
func TestCollectCauses(t *testing.T) {
	var v core.View
	st := control.Status{
		Nodes: []control.NodeStatus{
			{Name: "node1", State: "online", Voter: true},
			{Name: "node2", State: "fencing", Voter: true},
			{Name: "node3", State: "online", Voter: true, Mode: "standby"},
		},
		Conditions: []control.Condition{
			{Code: "A", Subject: "node2", Severity: "warning"},
			{Code: "A", Subject: "node2", Severity: "warning"},
			{Code: "B", Subject: "node1", Severity: "info"},
		},
	}
	want := []string{"A node2"}
	const down, danger = control.TroubleDown, control.TroubleDanger
	const unlisted, dead, standby = reason.NodeNotListed, reason.NodeFencing, reason.NodeStandby
	for _, c := range []struct {
		group, state string
		code         reason.Code
		owner        ids.Node
		why          reason.Reason
		node2, node3 reason.Code
		cause        string
	}{
		{"held", down, reason.FenceUnproven, "node2", reason.Reason{}, dead, standby, "node2"},
		{"waits", down, reason.FenceUnproven, "", reason.New(reason.WaitsForAfter, "group", "held"), unlisted, standby, "node2"},
		{"pinned", down, dead, "", reason.New(reason.NoCandidate), dead, unlisted, "node2"},
		{"elsewhere", down, standby, "", reason.New(reason.NoCandidate), unlisted, standby, ""},
		{"broken", down, reason.StartFailedHere, "", reason.New(reason.NoCandidate), dead, standby, ""},
		{"slow", down, reason.RestartLasts, "node1", reason.Reason{}, dead, standby, ""},
		{"majority", danger, reason.VoterDown, "node1", reason.Reason{}, unlisted, standby, "node2"},
		{"device", danger, reason.FenceUnproven, "node1", reason.Reason{}, dead, standby, "node1"},
		{"pair", danger, standby, "node1", reason.Reason{}, unlisted, standby, "node3"},
		{"shaky", danger, reason.FailedOften, "node1", reason.Reason{}, dead, standby, ""},
	} {
		g := state.Group{Name: ids.Group(c.group)}
		if g.Owner.Node = c.owner; c.owner != "" {
			g.Epoch = 1
		}
		v.State.Groups = append(v.State.Groups, g)
		v.Plan.Groups = append(v.Plan.Groups, plan.GroupView{Name: g.Name, Reason: c.why, Nodes: slices.DeleteFunc([]plan.Verdict{
			{Node: "node1"},
			{Node: "node2", Is: "excluded", Reason: reason.New(c.node2)},
			{Node: "node3", Is: "excluded", Reason: reason.New(c.node3)},
		}, func(x plan.Verdict) bool { return x.Reason.Code == unlisted })})
		st.Troubles = append(st.Troubles, control.Trouble{Groups: []string{c.group}, State: c.state, Code: string(c.code)})
		if c.cause != "" {
			want = append(want, c.group+" "+c.cause)
		}
	}
	slices.SortFunc(v.State.Groups, func(a, b state.Group) int { return strings.Compare(string(a.Name), string(b.Name)) })
	ch := make(chan prometheus.Metric, 100)
	collectTroubleCauseMetrics(ch, v, st)
	close(ch)
	var got []string
	for m := range ch {
		var d dto.Metric
		if err := m.Write(&d); err != nil {
			t.Fatal(err)
		}
		got = append(got, d.Label[0].GetValue()+" "+d.Label[1].GetValue())
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
