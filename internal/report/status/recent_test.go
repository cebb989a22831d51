package status

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// eventsFromReasons converts reasons to events that are one second apart and end one minute before now.
func eventsFromReasons(now time.Time, list ...reason.Reason) []*control.Event {
	var out []*control.Event
	for i, r := range list {
		e := &control.Event{
			Kind:  "group",
			Index: uint64(i + 1),
			Time:  now.Add(-time.Minute - time.Duration(len(list)-1-i)*time.Second),
			Code:  string(r.Code),
			Group: r.Get("group"),
		}
		if e.Group == "" {
			e.Kind, e.Node = "fence", r.Get("node")
		}
		for _, a := range r.Args {
			e.Args = append(e.Args, control.Arg{Key: a.Key, Value: a.Value})
		}
		if e.Text = r.Text(); r.Code == reason.Failback {
			e.Step = string(state.StepRelease)
		}
		out = append(out, e)
	}
	return out
}

// TestRecentRecoveries checks the text, count and downtime that sequences of events produce, and that the
// entries expire after a day.
func TestRecentRecoveries(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	runs := func(g, n string) reason.Reason { return reason.New(reason.GroupRuns, "group", g, "node", n) }
	fails := func(g, n string) reason.Reason {
		return reason.New(reason.MonitorFailed, "group", g, "node", n, "why", "port 80 does not answer")
	}
	silent := reason.New(reason.LostSilent, "node", "node1", "age", "900ms")
	for name, c := range map[string]struct {
		events []reason.Reason
		want   string
	}{
		"a first start":                 {[]reason.Reason{runs("web", "node1")}, ""},
		"a restart in place":            {[]reason.Reason{runs("web", "node1"), fails("web", "node1"), runs("web", "node1")}, "web failed and recovered on node1: port 80 does not answer on node1 x1 1000"},
		"a takeover":                    {[]reason.Reason{runs("web", "node1"), runs("db", "node2"), silent, reason.New(reason.ProvenOff, "node", "node1"), runs("web", "node2")}, "web failed over to node2: the heartbeats of node1 stopped x1 2900"},
		"a move by way of another node": {[]reason.Reason{runs("web", "node2"), reason.New(reason.Failback, "group", "web", "node", "node1"), reason.New(reason.Failback, "group", "web", "node", "node3"), runs("web", "node1")}, "web moved from node2 to node1: the group fails back to node1, its preferred node x1 2000"},
		"killed":                        {[]reason.Reason{runs("web", "node1"), reason.New(reason.ResourceKilled, "group", "web", "node", "node1"), runs("web", "node1")}, "web was restarted; a resource exceeded its stop timeout on node1 and was killed x1 0"},
		"still down":                    {[]reason.Reason{runs("web", "node1"), fails("web", "node1")}, ""},
		"again and again":               {[]reason.Reason{runs("web", "node1"), fails("web", "node1"), runs("web", "node1"), fails("web", "node1"), runs("web", "node1")}, "web failed and recovered on node1: port 80 does not answer on node1 x2 1000"},
		"a move":                        {[]reason.Reason{runs("web", "node2"), reason.New(reason.Failback, "group", "web", "node", "node1"), runs("web", "node1")}, "web moved from node2 to node1: the group fails back to node1, its preferred node x1 1000"},
		"a move that failed":            {[]reason.Reason{runs("web", "node2"), reason.New(reason.Failback, "group", "web", "node", "node1"), reason.New(reason.StartFailedHere, "group", "web", "node", "node1", "why", "it hangs"), runs("web", "node2")}, "web failed and recovered on node2: the start on node1 failed: it hangs x1 2000"},
		"the first cause":               {[]reason.Reason{runs("web", "node1"), fails("web", "node1"), silent, runs("web", "node2")}, "web failed over to node2: port 80 does not answer on node1 x1 2000"},
		"a fence of others'":            {[]reason.Reason{runs("web", "node2"), silent, runs("web", "node2")}, ""},
		"the newest is first":           {[]reason.Reason{runs("a", "node1"), runs("b", "node1"), silent, runs("a", "node2"), runs("b", "node2")}, "b failed over to node2: the heartbeats of node1 stopped x1 2900; a failed over to node2: the heartbeats of node1 stopped x1 1900"},
	} {
		var got []string
		for _, h := range recentRecoveries(eventsFromReasons(now, c.events...), &state.Config{}, now) {
			got = append(got, h.Text+" x"+strconv.Itoa(h.Count)+" "+strconv.Itoa(int(h.DownMS)))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		if old := recentRecoveries(eventsFromReasons(now, c.events...), &state.Config{}, now.Add(recentWindow)); len(old) > 0 {
			t.Errorf("%s: got recoveries %v a day later, want none", name, old)
		}
	}
}

// TestRecoveryAfterQuorumLoss checks the downtime of a group whose owner lost quorum. The owner stops the group
// immediately, but the log records that only when quorum returns. A node that has only the log entry uses the
// age that it states, and shows no downtime if an older version wrote the entry.
func TestRecoveryAfterQuorumLoss(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	list := eventsFromReasons(now, reason.New(reason.GroupRuns, "group", "db", "node", "node1"),
		reason.New(reason.LeaseLost, "node", "node1", "group", "db"), reason.New(reason.LeaseLost, "node", "node1", "group", "db"),
		reason.New(reason.GroupRuns, "group", "db", "node", "node1"))
	list[1].Index, list[1].Time = 0, now.Add(-100*time.Second) // the owner's local event
	logOnly := slices.Delete(slices.Clone(list), 1, 2)
	logged := *logOnly[1]
	logged.Args = []control.Arg{{Key: "node", Value: "node1"}, {Key: "ago", Value: "25s"}}
	logOnly[1] = &logged
	for _, c := range []struct {
		events []*control.Event
		down   int64
	}{
		{list, 40_000},
		{logOnly, 26_000},
		{slices.Delete(slices.Clone(list), 1, 2), 0},
	} {
		got := recentRecoveries(c.events, &state.Config{}, now)
		if len(got) != 1 || got[0].DownMS != c.down ||
			got[0].Text != "db failed and recovered on node1: node1 stopped the group because it had no valid lease" {
			t.Errorf("got recoveries %+v, want one after a lost lease with a downtime of %d ms", got, c.down)
		}
	}
}

// TestRecentFences checks that a node that was fenced and has rejoined is shown for a day. Drills are omitted,
// and so is a node that is still down, which is a condition instead.
func TestRecentFences(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	silent := reason.New(reason.LostSilent, "node", "node1", "age", "900ms")
	fence := func(boot ids.Boot, ago time.Duration, kind state.EvidenceKind) state.Fence {
		return state.Fence{
			Target:    ids.Incarnation{Node: "node1", Boot: boot},
			Reason:    silent,
			Confirmed: 9,
			DoneAt:    now.Add(-ago).UnixMilli(),
			Evidence:  &state.Evidence{Kind: kind},
		}
	}
	drill := fence("b1", time.Hour, state.PowerOff)
	drill.Drill = "ipmi-1"
	for name, c := range map[string]struct {
		fences []state.Fence
		want   string
	}{
		"none":                      {nil, ""},
		"fenced":                    {[]state.Fence{fence("b1", time.Hour, state.PowerOff)}, "node1, which has since rejoined, was fenced: the heartbeats of node1 stopped x1"},
		"twice":                     {[]state.Fence{fence("b1", 2*time.Hour, state.PowerOff), fence("b2", time.Hour, state.PowerOff)}, "node1, which has since rejoined, was fenced: the heartbeats of node1 stopped x2"},
		"rebooted":                  {[]state.Fence{fence("b1", time.Hour, state.Rebooted)}, "node1, which has since rejoined, went down unexpectedly: the heartbeats of node1 stopped x1"},
		"yesterday":                 {[]state.Fence{fence("b1", recentWindow, state.PowerOff)}, ""},
		"by a clock that was ahead": {[]state.Fence{fence("b1", -time.Hour, state.PowerOff)}, ""},
		"away":                      {[]state.Fence{fence("b3", time.Hour, state.PowerOff)}, ""},
		"a drill":                   {[]state.Fence{drill}, ""},
	} {
		s := state.State{Format: state.Format, Fences: c.fences, Nodes: []state.Node{{Name: "node1", Up: ids.Incarnation{Node: "node1", Boot: "b3"}}}}
		var got []string
		for _, h := range recentFences(s, nil, now) {
			got = append(got, h.Text+" x"+strconv.Itoa(h.Count))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestMergeRepeatsKeepsNewestOutage checks that a merged entry has both the longest and the newest downtime.
func TestMergeRepeatsKeepsNewestOutage(t *testing.T) {
	outage := func(ms int64) control.Happening {
		return control.Happening{Group: "web", Text: "web failed over to node2", Count: 1, DownMS: ms, MostMS: ms + 100}
	}
	got := mergeRepeats([]control.Happening{outage(3000), outage(18000), outage(5000)})
	if len(got) != 1 || got[0].Count != 3 || got[0].DownMS != 18000 || got[0].WithNewestOutage().DownMS != 3000 || got[0].WithNewestOutage().MostMS != 3100 {
		t.Errorf("mergeRepeats returned %+v, want one entry for 3 outages with the longest and the newest downtime", got)
	}
}
