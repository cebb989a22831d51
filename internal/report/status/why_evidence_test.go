package status

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/headline"
)

func TestMergeFailedActions(t *testing.T) {
	on := func(node, line string) control.FailedAction {
		return control.FailedAction{Nodes: []string{node}, Output: []string{line}}
	}
	got := mergeFailedActions([]control.FailedAction{on("b", "(7606) cfg:12"), on("a", "(833) cfg:12"), on("c", "(833) cfg:13")})
	if len(got) != 2 || !slices.Equal(got[0].Nodes, []string{"a", "b"}) {
		t.Errorf("got %+v", got)
	}
}

func TestResetIsReportedOnce(t *testing.T) {
	log, now := events.NewEventLog(8), time.Now()
	r := NewResetEvents(log, cluster.CallMux{})
	for range 2 {
		r.add("node1", []Reset{{Boot: "old", At: now, Cause: reason.StopTooLong}})
	}
	lines := resetLines(log.All(), "node1", now)
	if len(log.All()) != 1 || len(lines) != 1 || lines[0].Code != string(reason.StopTooLong) || resetCause(log.All(), "new") != "" {
		t.Errorf("got %d events and %+v", len(log.All()), lines)
	}
}

func TestRemovalLeadsTheStatus(t *testing.T) {
	named := func(name ids.Group) state.Config {
		return state.Config{Groups: []state.GroupConfig{{Name: name, Resources: []state.ResourceConfig{{ID: "systemd:a"}}}}}
	}
	for name, c := range map[string]struct {
		epoch ids.Epoch
		next  state.Config
		age   time.Duration
		leads bool
	}{
		"running":  {epoch: 3, leads: true},
		"long ago": {epoch: 3, age: 2 * time.Hour},
		"stopped":  {},
		"renamed":  {epoch: 3, next: named("shop")},
	} {
		before := state.State{Revision: 2, Config: named("web"), Groups: []state.Group{{Name: "web", Epoch: c.epoch}}}
		after, now := state.State{Revision: 9, Config: c.next}, time.Now()
		var events []*control.Event
		for _, j := range RemovedRunningGroups(&before, core.AppliedBatch{Index: 9, Entries: []state.Entry{{Cmd: state.ConfigSet{}}}, State: after}) {
			events = append(events, new(EventOf(j)))
		}
		list := []removal{{revision: state.Revision{Revision: 9, At: now.Add(-c.age).UnixMilli()}, previous: 2, items: []config.Thing{{Group: "web"}}}}
		s := control.Status{AsOf: now, Lately: recentRemovals(list, &after, events, now)}
		headline.AddToStatus(&s)
		if h := s.Headlines[0]; (len(h.Remedy) == 1 && h.Remedy[0].Command == "picket config rollback 2") != c.leads {
			t.Errorf("%s: got %+v", name, h)
		}
	}
}

func TestOutageIsAttributedToItsReset(t *testing.T) {
	now := time.Now()
	logged := func(index uint64, ago time.Duration, node, group string, why reason.Reason) *control.Event {
		e := control.NewEvent("group", why)
		e.Index, e.Time, e.Node, e.Group = index, now.Add(-ago), node, group
		return &e
	}
	runs := reason.New(reason.GroupRuns, "group", "web", "node", "node1")
	for ago, want := range map[time.Duration]reason.Code{15 * time.Second: reason.NodeReset, time.Hour: reason.NewBoot} {
		got := findRecoveries([]*control.Event{
			logged(1, time.Minute, "", "web", runs),
			logged(2, time.Second, "node1", "", reason.New(reason.NewBoot, "node", "node1", "away", "19s")),
			logged(3, 0, "", "web", runs),
			new(Reset{At: now.Add(-ago), Cause: reason.StopTooLong}.event("node1")),
		}, &state.Config{})
		if len(got) != 1 || got[0].Code != string(want) {
			t.Errorf("a reset %v ago: got %+v, want one recovery from %s", ago, got, want)
		}
	}
}

func TestOutageOmitsSettledActions(t *testing.T) {
	started := control.NewEvent("group", reason.New(reason.GroupRuns))
	started.Group, started.Time = "web", time.Unix(100, 0)
	g := &state.Group{Name: "web", Failures: []state.Failure{{Node: "excluded", Start: true}, {Node: "crashed", Recent: []uint64{1}}}}
	for _, c := range []struct {
		node, action string
		at           int64
		shown        bool
	}{
		{"clean", "start", 90, false},
		{"clean", "monitor", 90, false},
		{"clean", "start", 110, true},
		{"clean", "replica", 90, true},
		{"excluded", "start", 90, true},
		{"crashed", "start", 90, false},
		{"crashed", "monitor", 90, true},
	} {
		all := []control.FailedAction{{Nodes: []string{c.node}, Action: c.action, Time: time.Unix(c.at, 0)}}
		if got := dropSettledActions(all, g, []*control.Event{&started}); (len(got) == 1) != c.shown {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
