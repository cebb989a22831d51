package status

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestSurvivalSummary checks each form of the summary's text.
func TestSurvivalSummary(t *testing.T) {
	s := state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1"}, {Name: "node2"}, {Name: "node3"}}}
	ok := func(n ids.Node) plan.Survival { return plan.Survival{Node: n, OK: true} }
	held := plan.Survival{
		Node:   "node1",
		Groups: []ids.Group{"web"},
		Reason: reason.New(reason.FenceNoDevice, "node", "node1"),
	}
	few := func(n ids.Node) plan.Survival {
		return plan.Survival{
			Node:   n,
			Groups: []ids.Group{"web"},
			Reason: reason.New(reason.NoQuorum, "reachable", "1", "voters", "3"),
		}
	}
	many := held
	many.Groups = []ids.Group{"a", "b", "c", "d", "e"}
	for _, x := range []struct {
		list []plan.Survival
		any  bool
		want string
	}{
		{[]plan.Survival{ok("node1"), ok("node2"), ok("node3")}, true, "the loss of any one node"},
		{[]plan.Survival{ok("node1"), ok("node2")}, true, "the loss of any one more node"},
		{[]plan.Survival{{Node: "node1", OK: true, Bound: 13013 * time.Millisecond}, ok("node2"), ok("node3")}, true, "the loss of any one node (failover from node1 relies on its watchdog and takes 13.0 s)"},
		{[]plan.Survival{{Node: "node1", OK: true, Doubt: reason.New(reason.ClientCheckFailedHere, "group", "db", "node", "node2")}, ok("node2"), ok("node3")}, true,
			"the loss of any one node (but db would fail over to node2, where clients could not reach it earlier)"},
		{[]plan.Survival{{Node: "node1", OK: true, NeedsDevice: true}, {Node: "node2", OK: true, NeedsDevice: true}, ok("node3")}, true,
			"the loss of any one node (unless node1 or node2 fails together with its fence device)"},
		{[]plan.Survival{held, ok("node2"), ok("node3")}, false, "the loss of node2 or node3, but not of node1 (web could not fail over: node1 has no fence device)"},
		{[]plan.Survival{few("node1"), few("node2")}, false, "only while no further node fails (only 1 of 3 voters would remain)"},
		{[]plan.Survival{few("node1"), few("node2"), few("node3")}, false, "only while no node fails (only 1 of 3 voters would remain)"},
		{[]plan.Survival{many, ok("node2")}, false, "the loss of node2, but not of node1 (a, b, c, 2 more could not fail over: node1 has no fence device)"},
	} {
		p := summarizeSurvival(s, x.list)
		if p.Text != x.want || p.AnyOne != x.any || len(p.Nodes) != len(x.list) {
			t.Errorf("%+v, want %q", p, x.want)
		}
	}
}

// TestSurvivalCache checks that lease renewals and advancing ages keep the cached summary, and that other
// changes invalidate it.
func TestSurvivalCache(t *testing.T) {
	synctest.Test(t, testSurvivalCache) // On a real clock, the cache throttles a slow computation.
}

func testSurvivalCache(t *testing.T) {
	var p survivalCache
	v := statustest.LeaderView(3)
	want := func(n int, what, text string) {
		t.Helper()
		got := p.getSummary(v)
		if got == nil || p.computeCount != n || got.Text != text {
			t.Fatalf("%s: got %+v after %d computations, want %d computations", what, got, p.computeCount, n)
		}
	}
	const anyOne = "the loss of any one node (unless node1 fails together with its fence device)"
	want(1, "first", anyOne)
	v.State, _ = state.Apply(v.State, v.State.Index+1,
		state.Entry{Cmd: state.LeaseTick{Ticks: []state.Tick{{Inc: v.State.Nodes[0].Up, K: 1}}}})
	v.Facts.Nodes = slices.Clone(v.Facts.Nodes)
	v.Facts.Nodes[0].Age, v.Facts.Nodes[1].TickAge, v.Facts.Settled = time.Second, time.Second, time.Hour
	want(1, "a tick, and time", anyOne)
	devices := slices.Clone(v.Facts.Devices)
	for i := range devices {
		if devices[i].Node == "node1" {
			devices[i].OK, devices[i].Detail = false, "the login failed"
		}
	}
	v.Facts.Devices = devices
	want(2, "a device fails", "the loss of node2 or node3, but not of node1 (g0000, g0001, g0002 could not fail over: fencing of node1 could not be confirmed: the login failed)")
	v.State, _ = state.Apply(v.State, v.State.Index+1,
		state.Entry{Cmd: state.Revoke{Group: "g0000", Epoch: 3, For: time.Second}})
	p.getSummary(v)
	if p.computeCount != 3 {
		t.Error("a change of ownership did not invalidate the cache")
	}
	v.Leading = false
	if p.getSummary(v) != nil {
		t.Error("a follower returned a survival prediction, want nil")
	}
}

// TestSurvivalTracksRetryDelay checks that the summary follows the retry delay after a failed start, which ends
// without a log entry.
func TestSurvivalTracksRetryDelay(t *testing.T) {
	var p survivalCache
	v := statustest.LeaderView(1)
	v.State.Config.Groups[0].Nodes = []ids.Node{"node1", "node2"}
	v.State.Groups[0].Failures = []state.Failure{{Node: "node2", Index: 9, Start: true, Count: 3, Recent: []uint64{7, 8, 9}, Why: "no disk"}}
	for _, c := range []struct {
		age  time.Duration
		want string
	}{{0, "next attempt is in 20s"}, {5 * time.Second, "next attempt is in 15s"}, {time.Minute, "the loss of any one node"}} {
		v.Facts.Failures = []plan.FailureFact{{Entry: 9, Age: c.age}}
		v.Plan = plan.Decide(v.State, v.Facts)
		for p.getSummary(v); p.isComputing(); { // On a loaded machine, get returns the previous summary for a while.
			time.Sleep(time.Millisecond)
		}
		if got := p.getSummary(v); !strings.Contains(got.Text, c.want) {
			t.Errorf("after %v: %s", c.age, got.Text)
		}
	}
}

func (p *survivalCache) isComputing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pending != nil
}

// BenchmarkSurvivalCacheHit measures a cache hit for a cluster with 200 groups.
func BenchmarkSurvivalCacheHit(b *testing.B) {
	var p survivalCache
	v := statustest.LeaderView(200)
	for b.Loop() {
		p.getSummary(v)
	}
}
