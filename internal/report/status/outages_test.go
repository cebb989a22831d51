package status

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// TestOutageLength checks that an outage is measured from when the clients lost the service, and is reported as
// a range if that moment was not observed.
func TestOutageLength(t *testing.T) {
	conf := &state.Config{Groups: []state.GroupConfig{{Name: "web", ClientCheck: &state.ClientCheck{Interval: 2 * time.Second, Fall: 3}, Resources: []state.ResourceConfig{
		{ID: "ip:10.0.0.9"}, {ID: "script:nginx", Monitor: 10 * time.Second}}}}}
	at := func(second int, kind, subject string, code reason.Code, args ...string) *control.Event {
		e := control.NewEvent(kind, reason.New(code, args...))
		e.Time, e.Index = time.Unix(int64(1_000_000+second), 0), 1
		if e.Node = subject; kind == "group" {
			e.Node, e.Group = "", subject
		}
		return &e
	}
	runs := func(second int, node string) *control.Event {
		return at(second, "group", "web", reason.GroupRuns, "node", node)
	}
	up := func(second int, node string, code reason.Code, away string) *control.Event {
		return at(second, "node", node, code, "away", away)
	}
	check := func(second int) *control.Event {
		return at(second, "group", "web", reason.MonitorFailed, "resource", "script:nginx", "node", "node1", "why", "status 3")
	}
	silent := func(second int, age string) *control.Event {
		return at(second, "fence", "node1", reason.LostSilent, "age", age)
	}
	released := at(100, "group", "web", reason.NoCarrier)
	released.Text = "group web released by node1: no carrier"
	for name, c := range map[string]struct {
		events []*control.Event
		want   string
	}{
		"a node dies": {[]*control.Event{silent(100, "1.5s"), runs(102, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 3.5s"},
		"its addresses expire": {[]*control.Event{at(100, "group", "web", reason.LostSilent, "age", "1s"), runs(105, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 6.0s"},
		"its daemon dies": {[]*control.Event{at(100, "fence", "node1", reason.LostDaemon, "age", "3s"), runs(102, "node2")},
			"web failed over to node2: the picket daemon on node1 stopped; 2.0s to 5.0s"},
		"its daemon dies while there is no leader": {
			[]*control.Event{at(100, "fence", "node1", reason.LostDaemon, "age", "3s", "leader_lost", "14s"), runs(102, "node2")},
			"web failed over to node2: the picket daemon on node1 stopped; 2.0s to 16.0s"},
		"its heartbeats are blocked before its node dies": {
			[]*control.Event{at(100, "fence", "node1", reason.LostSilent, "age", "25s", "renewed", "1s"), runs(102, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 3.0s"},
		"it hangs before its node dies": {
			[]*control.Event{at(100, "fence", "node1", reason.LostSilent, "age", "1s", "check_unanswered", "7s"), runs(102, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 3.0s to 9.0s"},
		"a start fails after a stop that was never reported": {
			[]*control.Event{at(100, "group", "web", reason.StartFailedHere, "node", "node1", "why", "status 5"), runs(102, "node2")},
			"web failed over to node2: the start on node1 failed: status 5; 2.0s or more"},
		"a check finds it": {[]*control.Event{check(100), runs(101, "node1")},
			"web failed and recovered on node1: script:nginx: status 3 on node1; 1.0s to 11.0s"},
		"the first check finds it": {[]*control.Event{check(4), runs(5, "node1")},
			"web failed and recovered on node1: script:nginx: status 3 on node1; 1.0s to 5.0s"},
		"the power fails": {[]*control.Event{up(7300, "node2", "", "2h"), up(7301, "node1", reason.NewBoot, "2h"), runs(7303, "node1")},
			"web failed and recovered on node1: node1 went down unexpectedly; 1h59m52s to 2h0m2s"},
		"the owner does not come back from it": {
			[]*control.Event{up(7300, "node2", "", "2h"), up(7301, "node3", "", "1h"), silent(7330, "30s"), runs(7333, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 1h0m22s to 1h0m32s"},
		"quorum returns only for a moment": {
			[]*control.Event{up(1015, "node2", "", "8s"), up(1028, "node2", "", "12s"), up(1029, "node3", "", "22s"), silent(1035, "6s"), runs(1038, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 12.0s to 31.0s"},
		"nobody knows for how long": {[]*control.Event{at(7300, "node", "node1", reason.NewBoot), runs(7302, "node1")},
			"web failed and recovered on node1: node1 went down unexpectedly; 2.0s or more"},
		"two reboots in turn are no power failure": {
			[]*control.Event{up(1000, "node2", "", "60s"), up(1100, "node3", "", "60s"), silent(1130, "1s"), runs(1132, "node2")},
			"web failed over to node2: the heartbeats of node1 stopped; 3.0s"},
		"its client check fails": {[]*control.Event{at(99, "group", "web", reason.ClientCheckFailed, "node", "node1", "why", "timeout"), runs(101, "node2")},
			"web failed over to node2: the other nodes could not reach it on node1: timeout; 6.0s or more"},
		"its cable is pulled": {[]*control.Event{at(99, "group", "web", reason.NoCarrier), released, runs(101, "node2")},
			"web moved from node1 to node2: no carrier; 2.0s"},
	} {
		got := findRecoveries(append([]*control.Event{runs(0, "node1")}, c.events...), conf)
		if len(got) != 1 || got[0].Text+"; "+headline.FormatDowntime(got[0].Happening) != c.want || !got[0].Failed {
			t.Errorf("%s: %+v, want %s", name, got, c.want)
		}
	}
	got := findRecoveries([]*control.Event{up(7300, "node1", "", "2h"), runs(7303, "node1"), up(7330, "node2", "", "2h"), silent(7400, "1s"), runs(7402, "node2")}, conf)
	if len(got) != 1 || headline.FormatDowntime(got[0].Happening) != "3.0s" {
		t.Errorf("the only node running since a power failure crashed: got recoveries %+v, want one with a downtime of 3.0s", got)
	}
	stopped := at(100, "group", "web", reason.GroupStopped)
	stopped.Text = "group web released by node1: it was stopped"
	if got := findRecoveries([]*control.Event{runs(0, "node1"), stopped, silent(500, "1s"), runs(900, "node1")}, conf); len(got) != 0 {
		t.Errorf("the last node of a stopped group failed: got recoveries %+v, want none", got)
	}
}

// TestOutageIncludesStop checks that an outage includes the stop that preceded it. The outage began after the
// stop was ordered, and at the latest when the first resource had stopped.
func TestOutageIncludesStop(t *testing.T) {
	event := func(second int64, cmd state.Command) *control.Event {
		news := state.EventFor(&state.State{}, 1, cmd, state.Result{})
		e := EventOf(core.Journal{Kind: news.Kind, Index: 1, Subject: news.Subject, Reason: news.Reason, Text: news.Text})
		e.Time = time.Unix(1_000_000+second, 0)
		return &e
	}
	node1, node2 := ids.Incarnation{Node: "node1"}, ids.Incarnation{Node: "node2"}
	moved := reason.New(reason.Moved, "node", "node2")
	for name, c := range map[string]struct {
		end         state.Command // Applied 15 s after the stop was ordered, and 2 s before the group runs again.
		least, most int64
		planned     bool
	}{
		"failed stop":              {state.StopFailed{Group: "web", Inc: node1, Down: 14 * time.Second}, 16_000, 17_000, false},
		"failed stop in format 8":  {state.StopFailed{Group: "web", Inc: node1}, 2_000, 17_000, false},
		"slow switchover":          {state.Released{Group: "web", Inc: node1, Why: moved, Down: 14 * time.Second}, 16_000, 17_000, true},
		"slow switchover format 8": {state.Released{Group: "web", Inc: node1, Why: moved}, 2_000, 17_000, true},
	} {
		got := findRecoveries([]*control.Event{
			event(0, state.Started{Group: "web", Inc: node1}),
			event(100, state.Revoke{Group: "web", Why: moved, For: time.Minute}),
			event(115, c.end),
			event(117, state.Started{Group: "web", Inc: node2}),
		}, &state.Config{})
		if len(got) != 1 || got[0].DownMS != c.least || got[0].MostMS != c.most || got[0].Planned != c.planned {
			t.Errorf("%s: got %+v, want %d to %d ms and planned %t", name, got, c.least, c.most, c.planned)
		}
	}
}
