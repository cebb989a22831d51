package alerts

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/status"
)

// TestNetworkFaultIsReportedWithItsMove checks that the first alert names the group, and has advice for the node that it left.
func TestNetworkFaultIsReportedWithItsMove(t *testing.T) {
	for code, advice := range map[reason.Code]string{"": "switch port of eth0 of n1", reason.ClientCheckFailed: "firewall rules"} {
		v := core.View{State: newHarness(t).c.State()}
		v.Plan.Groups = []plan.GroupView{{Name: "web", Nodes: []plan.Verdict{{Node: "n1", Reason: reason.New(reason.NicUnheard, "node", "n1", "interface", "eth0")}}}}
		st := control.Status{Conditions: []control.Condition{{Code: string(reason.LinkDead), Subject: "n1:eth0", Text: "the link is down"}}}
		var c compose.Composer
		var first compose.Notification
		var moves []status.Recovery
		for second := 0; second < 20 && len(first.Items) == 0; second++ {
			switch second {
			case 0:
				st.Groups = []control.GroupStatus{{Reason: control.ReasonText{Code: string(reason.ReachDamped)}}}
			case 5:
				st.Groups = []control.GroupStatus{{State: "stopping"}}
			case 6:
				st.Groups = nil
				moves = []status.Recovery{{Happening: control.Happening{Group: "web", Node: "n2", Code: string(code)}, From: "n1", Failed: true, Moved: true}}
			}
			snap := NewSnapshot(v, st, moves, 0)
			snap.Now = time.Duration(second) * time.Second
			cmd, _ := c.NextAlert(&v.State, snap)
			first.Items = cmd.Items
		}
		if !strings.Contains(first.Title(), "web failed over") || !strings.Contains(first.Body(), advice) {
			t.Errorf("got %s\n%s", first.Title(), first.Body())
		}
	}
}

func TestOverrideIsCauseOfOutage(t *testing.T) {
	ban := reason.New(reason.GroupBanned, "group", "web", "node", "n2", "until", "for another 5m")
	p := reason.Problem{Code: reason.NoCandidate, Causes: []reason.Cause{reason.New(reason.NodeLeftOff).Cause(), ban.Cause()}}
	i := outageItem(&control.Status{}, control.Trouble{Groups: []string{"web"}, State: control.TroubleDown, Impact: "DOWN", Problem: &p})
	var l compose.Notification
	l.Items = append(l.Items, i)
	if !strings.HasSuffix(l.Title(), ban.Text()) {
		t.Errorf("got %q", l.Title())
	}
}

func TestFailoverNamesFailedRestart(t *testing.T) {
	v := core.View{State: state.State{Groups: []state.Group{{Name: "web", Failures: []state.Failure{{Node: "n1", Barred: true, Away: true, Why: "port in use"}}}}}}
	h := control.Happening{Group: "web", Node: "n2", Code: string(reason.MonitorFailed), Cause: "not running", Text: "web failed over to n2: not running"}
	snap := NewSnapshot(v, control.Status{}, []status.Recovery{{Happening: h, From: "n1", Failed: true, Moved: true}}, 0)
	body := compose.Notification{Items: snap.Happened}.Body()
	if !strings.Contains(body, "the last error on n1 was: port in use") {
		t.Errorf("got %s", body)
	}
}

// TestRebootExcusesOnlyItsOwnReplica checks that a planned reboot does not delay the alert about another node's replica.
func TestRebootExcusesOnlyItsOwnReplica(t *testing.T) {
	st := control.Status{AsOf: time.Unix(1000, 0), Conditions: []control.Condition{{Code: string(reason.NodeAway), Subject: "n3"}}}
	for node, want := range map[string]bool{"n2": false, "n3": true} {
		p := reason.New(reason.CopyBehind, "node", node, "group", "db", "resource", "drbd:r0", "why", "it is disconnected").Problem("db")
		c := control.Condition{Code: string(p.Code), Subject: p.Subject, Since: st.AsOf.Add(-catchUpGracePeriod), Problem: &p}
		if got := deservesReplicaGracePeriod(&st, c); got != want {
			t.Errorf("the alert about %s waits: %t, want %t", node, got, want)
		}
	}
}
