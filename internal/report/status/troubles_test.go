package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/status/statustest"
	"github.com/picket-ha/picket/resources"
)

// TestTroublesWithoutQuorum checks that a group that a node still runs on its lease is reported as running,
// unless its addresses have expired.
func TestTroublesWithoutQuorum(t *testing.T) {
	v := core.View{Local: []core.LocalGroup{{Name: "db", Phase: resources.PhaseStopping}, {Name: "web", Phase: resources.PhaseRunning},
		{Name: "mail", Phase: resources.PhaseRunning, Expired: true}}}
	for _, g := range []ids.Group{"db", "mail", "web"} {
		v.State.Groups = append(v.State.Groups, state.Group{Name: g})
		v.State.Config.Groups = append(v.State.Config.Groups, state.GroupConfig{Name: g})
	}
	var r Status
	r.Past = &cluster.Past{Member: &cluster.Member{Name: "node1"}}
	why := reason.New(reason.NoQuorum, "reachable", "1", "voters", "3")
	got := r.listTroubles(v, control.Quorum{}, []timedCondition{{Condition: plan.Condition{Reason: why}}})
	want := []control.Trouble{
		{Groups: []string{"db", "mail"}, State: control.TroubleUnknown, Code: string(why.Code), Action: why.Advice(),
			Impact: "not running on node1", Cause: why.Text() + "; node1 cannot tell what is running on other nodes; clients are probably not served, unless those nodes have quorum without it"},
		{Groups: []string{"web"}, State: control.TroubleDanger, Code: string(why.Code), Action: why.Advice(),
			Impact: "running on node1 only until its lease expires", Cause: why.Text()},
	}
	want[0].Text = "db and mail are " + want[0].Impact + ": " + want[0].Cause
	want[1].Text = "web is " + want[1].Impact + ": " + want[1].Cause
	if d := cmp.Diff(want, got, cmpopts.IgnoreFields(control.Trouble{}, "Problem")); d != "" {
		t.Error(d)
	}
	apart := reason.New(reason.Leaderless, "node", "node1", "others_leader", "node2")
	got = r.listTroubles(v, control.Quorum{}, []timedCondition{{Condition: plan.Condition{Reason: apart}}})
	if !strings.HasSuffix(got[0].Cause, "picket status on node2 shows whether clients are served") {
		t.Errorf("the other nodes have a leader, but the cause is %q", got[0].Cause)
	}
	v.State.Groups[2].Held, v.Reach.Down = []state.ResourceConfig{{IP: &state.IPResource{Interface: "eth0"}}}, []string{"eth0"}
	got = r.listTroubles(v, control.Quorum{}, []timedCondition{{Condition: plan.Condition{Reason: why}}})
	if len(got) != 2 || !got[1].IsOutage() {
		t.Errorf("without a carrier, the troubles are %+v, want an outage of web", got)
	}
}

// TestFencingThatAwaitsDeviceNeedsNoOperator checks that the headlines recognize the wording of the fence drivers.
func TestFencingThatAwaitsDeviceNeedsNoOperator(t *testing.T) {
	for why, want := range map[string]string{device.AwaitingStatus: control.ActWait, "the BMC is not responding": control.ActNow} {
		r := reason.New(reason.FenceUnproven, "node", "node1", "why", why)
		x := renderTrouble(plan.Trouble{Groups: []ids.Group{"web"}, Down: true}.WithProblem(r.Problem("node1")))
		if got := headline.TroubleUrgency(x); got != want {
			t.Errorf("%s: TroubleUrgency = %s, want %s", why, got, want)
		}
	}
}

// TestNewLeaderReportsDownGroup checks the first status of a leader that has not yet received any lease renewal.
// A group that the Raft log shows as down must have a headline.
func TestNewLeaderReportsDownGroup(t *testing.T) {
	failStart := func(s *statustest.Scene, n ids.Node) {
		up := s.State.Node(n).Up
		s.Apply(state.Grant{Group: "web", To: up, Revision: s.State.Revision, Why: reason.New(reason.PreferredNode, "node", string(n))})
		s.Apply(state.StartFailed{Group: "web", Inc: up, Epoch: s.State.Group("web").Epoch, Why: "exit status 1"})
	}
	for name, breakIt := range map[string]func(*statustest.Scene){
		"the start failed on every node": func(s *statustest.Scene) { failStart(s, "node1"); failStart(s, "node2") },
		"the start failed on one node":   func(s *statustest.Scene) { failStart(s, "node1") },
		"the stop failed": func(s *statustest.Scene) {
			g := s.GrantAndStart("web", "node1").State.Group("web")
			s.Apply(state.StopFailed{Group: "web", Inc: g.Owner, Epoch: g.Epoch, Why: "busy"})
		},
		"the owner is being fenced": func(s *statustest.Scene) {
			g := s.GrantAndStart("web", "node1").State.Group("web")
			s.Apply(state.FenceIntent{Target: g.Owner, Reason: reason.New(reason.LostSilent, "node", "node1")})
		},
		"the owner is unreachable":  func(s *statustest.Scene) { s.GrantAndStart("web", "node1").MarkUnreachable("node1") },
		"the old owner released it": func(s *statustest.Scene) { s.GrantAndStart("web", "node1").Release("web") },
		"both nodes are on standby": func(s *statustest.Scene) {
			s.GrantAndStart("web", "node1").Release("web")
			s.Apply(state.NodeMode{Node: "node1", Standby: true, Operator: "root"}, state.NodeMode{Node: "node2", Standby: true, Operator: "root"})
		},
	} {
		for _, uptime := range []time.Duration{0, time.Hour} {
			scene := statustest.NewScene(t, statustest.ReplicatedGroup("web", "script:/web", ""))
			breakIt(scene)
			scene.Facts.Settled, scene.Facts.Uptime, scene.Facts.Devices = 0, uptime, nil
			for i := range scene.Facts.Nodes {
				scene.Facts.Nodes[i].TickAge = -1
			}
			// A follower also measures the duration of outages, unless they began before its daemon started.
			scene.Facts.Unserved = []plan.Outage{{Group: "web", Age: min(uptime, time.Minute), Older: uptime == 0}}
			s := renderScene(newSceneStatus(), scene.Apply(), nil)
			if !slices.ContainsFunc(s.Headlines, func(h control.Headline) bool { return slices.Contains(h.Groups, "web") }) || !s.HasServiceOutage() {
				t.Errorf("%s, uptime %v: the group is %+v, and the headlines are %+v", name, uptime, s.Groups[0], s.Headlines)
			}
		}
	}
}
