package core

import (
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// testCluster is a cluster of three cores that share one log, for measuring the cost of many groups. Messages,
// commits and resource operations all succeed immediately. n1 is the leader and owns nothing.
type testCluster struct {
	t     testing.TB
	now   time.Duration
	seq   uint64
	s     state.State
	nodes []ids.Node
	cores map[ids.Node]*Core
	queue []func()
	// operationTime delays starts and stops, and commitTime per-group entries. delayed holds what is waiting for them.
	operationTime, commitTime time.Duration
	delayed                   map[time.Duration][]func()
	// spent holds the processor time that each node or activity has used so far.
	spent    map[string]time.Duration
	count    map[string]int
	lastPlan *plan.NodeView // identifies the plan that was counted last
	// inFlight counts the per-group entries and the operations in progress, and maxInFlight holds the peak
	// values.
	inFlight, maxInFlight map[string]int
}

// trackInFlight increments an in-flight counter and updates its peak.
func (w *testCluster) trackInFlight(what string) {
	w.inFlight[what]++
	w.maxInFlight[what] = max(w.maxInFlight[what], w.inFlight[what])
}

// manyGroups returns a configuration of n groups that prefer n2 and each have the given number of addresses.
func manyGroups(n, addresses int) state.Config {
	c := state.Config{Cluster: "prod", Nodes: []state.NodeConfig{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}}
	c.Timing, _ = state.Profile("default")
	for i := range n {
		g := state.GroupConfig{
			Name:         ids.Group(fmt.Sprintf("g%03d", i)),
			Nodes:        []ids.Node{"n2", "n3"},
			StartTimeout: 20 * time.Second,
			StopTimeout:  10 * time.Second,
		}
		for j := range addresses {
			at := netip.AddrFrom4([4]byte{10, byte(j), byte(i / 250), byte(i % 250)})
			g.Resources = append(
				g.Resources,
				state.ResourceConfig{ID: ids.Resource("ip:" + at.String()), Monitor: 10 * time.Second,
					IP: &state.IPResource{Prefix: netip.PrefixFrom(at, 8), Interface: "eth0"}},
			)
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}

func newTestCluster(t testing.TB) *testCluster {
	w := &testCluster{
		s:           scenario.NewState(),
		t:           t,
		now:         100 * secs,
		nodes:       []ids.Node{"n1", "n2", "n3"},
		delayed:     map[time.Duration][]func(){},
		cores:       map[ids.Node]*Core{},
		spent:       map[string]time.Duration{},
		count:       map[string]int{},
		inFlight:    map[string]int{},
		maxInFlight: map[string]int{},
	}
	for _, line := range []string{"admit n1 member eth0=10.0.0.1", "mint a", "mint b", "admit n2 member eth0=10.0.0.2 tok=a", "admit n3 member eth0=10.0.0.3 tok=b"} {
		cmd, err := scenario.ParseCommand(w.s, line)
		if err != nil {
			t.Fatal(err)
		}
		w.s, _ = state.Apply(w.s, w.s.Index+1, state.Entry{Cmd: cmd})
	}
	var servers []Server
	for _, n := range w.nodes {
		servers = append(servers, Server{n, true})
	}
	for i, n := range w.nodes {
		w.cores[n] = New(
			Options{Self: n, Boot: ids.Boot("boot-" + n), Session: uint64(i) + 1, UUID: scenario.ExpandUUID(string(n)), Now: w.now},
		)
		var paths []heartbeat.Path
		for _, p := range w.nodes {
			if p != n {
				paths = append(paths, heartbeat.Path{Peer: p, Interface: "eth0"})
			}
		}
		for _, ev := range []Event{Restored{w.s}, Paths{paths}, Servers{List: servers}, Leadership{Leader: "n1", Term: 2}} {
			w.step(n, ev)
		}
	}
	w.advance(2 * secs)
	return w
}

// threadCPUTime returns the processor time that the calling thread has used, which excludes other load on the
// machine.
func threadCPUTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

// step delivers one event to one node and queues the responses to its actions, in batches as the driver does.
func (w *testCluster) step(n ids.Node, ev Event) {
	begin := threadCPUTime()
	acts := w.cores[n].Step(w.now, ev)
	w.spent[string(n)] += threadCPUTime() - begin
	w.count[string(n)]++
	if lead := w.cores[n].lead; len(lead.plan.Nodes) > 0 && &lead.plan.Nodes[0] != w.lastPlan {
		w.lastPlan = &lead.plan.Nodes[0]
		w.count["plans"]++
	}
	var proposals []Propose
	var results []RunDone
	bundles := map[ids.Node][]Received{}
	for _, a := range acts {
		switch a := a.(type) {
		case Barrier:
			w.enqueue(n, BarrierDone{Term: a.Term, OK: true})
		case Verify:
			w.enqueue(n, Verified{Nonce: a.Nonce, OK: true, Commit: w.s.Index})
		case Propose:
			if state.IsPerGroup(a.Cmd) {
				w.trackInFlight("entries")
				proposals = append(proposals, a)
				continue
			}
			w.queue = append(w.queue, func() {
				w.commit(a.Cmd)
				w.step(n, Proposed{ID: a.ID, OK: true, Known: true})
			})
		case Send:
			if a.Msg.Report != nil || a.Msg.Ready != nil {
				bundles[a.To] = append(bundles[a.To], Received{From: n, Msg: a.Msg})
			} else {
				w.enqueue(a.To, Received{From: n, Msg: a.Msg})
			}
		case Run:
			done := RunDone{Serial: a.Serial, Result: resources.Result{Seq: a.Request.Seq, Group: a.Request.Group, Resource: a.Request.Resource, Op: a.Request.Op}}
			if a.Request.Op == resources.OpMonitor {
				w.enqueue(n, done)
				continue
			}
			w.trackInFlight("operations on " + string(n))
			results = append(results, done)
		case Record:
			w.count["recorded"] += len(a.Entries)
			w.count["records"]++
		case SelfReset:
			w.t.Fatalf("%s reset itself: %s", n, a.Why)
		case Journal:
			if a.Kind == "lease" {
				w.t.Fatalf("%s: %s", n, a.Text)
			}
		}
	}
	for _, to := range w.nodes {
		if len(bundles[to]) > 0 {
			w.enqueue(to, BatchOf(bundles[to]))
		}
	}
	if len(results) > 0 {
		w.after(w.operationTime, func() {
			w.inFlight["operations on "+string(n)] -= len(results)
			w.step(n, BatchOf(results))
		})
	}
	if len(proposals) > 0 {
		w.after(w.commitTime, func() {
			var cmds []state.Command
			var answers []Proposed
			for _, a := range proposals {
				cmds, answers = append(cmds, a.Cmd), append(answers, Proposed{ID: a.ID, OK: true, Known: true})
			}
			w.inFlight["entries"] -= len(cmds)
			w.commit(cmds...)
			w.step(n, BatchOf(answers))
		})
	}
}

// after queues f when d, a multiple of the tick, has passed.
func (w *testCluster) after(d time.Duration, f func()) {
	if d == 0 {
		w.queue = append(w.queue, f)
	} else {
		w.delayed[w.now+d] = append(w.delayed[w.now+d], f)
	}
}

func (w *testCluster) enqueue(n ids.Node, ev Event) {
	w.queue = append(w.queue, func() { w.step(n, ev) })
}

// commit applies commands as a node would, and delivers the entries to all cores.
func (w *testCluster) commit(cmds ...state.Command) {
	entries := make([]state.Entry, len(cmds))
	for i, cmd := range cmds {
		b, err := state.Encode(state.Entry{At: w.now.Milliseconds(), Cmd: cmd})
		if err == nil {
			entries[i], err = state.Decode(b)
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
	for len(entries) > 0 {
		begin, old, cmd := threadCPUTime(), w.s, entries[0].Cmd
		applied := ApplyEntries(old, old.Index+1, 0, entries)
		w.s, entries = applied.State, entries[len(applied.Entries):]
		w.spent["apply"] += threadCPUTime() - begin
		begin = threadCPUTime()
		if _, tick := cmd.(state.LeaseTick); !tick {
			for _, v := range append(state.Check(w.s), state.CheckStep(old, w.s, cmd)...) {
				w.t.Errorf("%s: %s", v.Rule, v.Text)
			}
			w.count["checks"]++
			w.count["entries"] += len(applied.Entries)
		}
		w.spent["check"] += threadCPUTime() - begin
		for _, n := range w.nodes {
			w.step(n, applied)
		}
	}
}

// advance advances the time by d in ticks of 20 ms, with heartbeats. It processes all resulting events after
// each tick.
func (w *testCluster) advance(d time.Duration) {
	for end := w.now + d; w.now < end; {
		w.now += 20 * time.Millisecond
		w.queue = append(w.queue, w.delayed[w.now]...)
		for _, n := range w.nodes {
			if w.now%(200*time.Millisecond) == 0 {
				w.seq++
				for _, p := range w.nodes {
					if p != n {
						b := w.cores[n].Heartbeat(w.now)
						b.Seq = w.seq + uint64(w.now)
						w.enqueue(p, Beat{Interface: "eth0", Beat: b})
					}
				}
			}
			w.enqueue(n, Tick{})
		}
		for len(w.queue) > 0 {
			f := w.queue[0]
			w.queue = w.queue[1:]
			f()
		}
	}
}

// countRunning returns the number of started groups.
func (w *testCluster) countRunning() int {
	n := 0
	for _, g := range w.s.Groups {
		if g.Phase == state.PhaseStarted {
			n++
		}
	}
	return n
}

// apply commits a configuration and waits until all of its groups are running.
func (w *testCluster) apply(c state.Config) {
	w.commit(state.ConfigSet{Base: w.s.Revision, Config: c, Operator: "op"})
	for range 3000 {
		if w.countRunning() == len(c.Groups) {
			return
		}
		w.advance(20 * time.Millisecond)
	}
	w.t.Fatalf("only %d of %d groups run", w.countRunning(), len(c.Groups))
}

// BenchmarkMany measures the cost per group from grant to start for different numbers of groups. It reports the
// time on the leader, on the owner and on a third node, and the time to apply and check the entries.
func BenchmarkMany(b *testing.B) {
	for _, n := range []int{16, 64, 256} {
		b.Run(fmt.Sprintf("%d-groups", n), func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			for range b.N {
				w := newTestCluster(b)
				clear(w.spent)
				clear(w.count)
				w.apply(manyGroups(n, 1))
				for _, k := range []string{"n1", "n2", "n3", "apply", "check"} {
					b.ReportMetric(float64(w.spent[k].Microseconds())/float64(n), k+"-µs/group")
				}
				b.ReportMetric(float64(w.count["n2"])/float64(n), "steps/group")
				b.ReportMetric(float64(w.count["recorded"])/float64(n), "recorded/group")
			}
		})
	}
}

// TestCostOfAnEvent checks that the cost of an event depends on what it changes, and not on the total number of
// groups. It counts allocations instead of time, because the test machine may be busy.
func TestCostOfAnEvent(t *testing.T) {
	cost := func(groups int, ev func(*testCluster) Event) float64 {
		w := newTestCluster(t)
		w.apply(manyGroups(groups, 1))
		w.advance(secs)
		return testing.AllocsPerRun(100, func() { w.cores["n2"].Step(w.now, ev(w)) })
	}
	for name, ev := range map[string]func(*testCluster) Event{
		"a tick": func(*testCluster) Event { return Tick{} },
		"a lease tick": func(w *testCluster) Event {
			return Applied{Index: w.s.Index, Entry: state.Entry{Cmd: state.LeaseTick{}}, State: w.s}
		},
		"an entry about one group": func(w *testCluster) Event {
			return Applied{Index: w.s.Index, Entry: state.Entry{Cmd: state.Grant{Group: "g001"}}, Result: state.Result{Refused: reason.New(reason.RefusedOwned)}, State: w.s}
		},
	} {
		few, many := cost(8, ev), cost(256, ev)
		if many > few+8 {
			t.Errorf("%s makes %.0f allocations with 8 groups and %.0f with 256, want at most 8 more", name, few, many)
		}
	}
}

// TestCostOfASwitchover counts the work of moving 1,000 addresses in 250 groups. Whatever takes time in proportion to the
// number of groups must happen only a few times.
func TestCostOfASwitchover(t *testing.T) {
	w := newTestCluster(t)
	c := manyGroups(250, 4)
	for i := range c.Groups {
		c.Groups[i].Parallel = true
	}
	w.apply(c)
	w.advance(2 * secs)
	clear(w.count)
	w.operationTime, w.commitTime = 40*time.Millisecond, 20*time.Millisecond
	w.switchOver()
	for what, most := range map[string]int{"entries": 4*250 + 1, "checks": 20, "plans": 12, "records": 10, "n1": 90, "n2": 60, "n3": 60} {
		if w.count[what] > most {
			t.Errorf("the count of %s is %d, want at most %d", what, w.count[what], most)
		}
	}
}

// TestIdleLeaderRarelyPlans checks that the number of plans in an idle cluster does not depend on its groups.
func TestIdleLeaderRarelyPlans(t *testing.T) {
	plans := func(groups int) int {
		w := newTestCluster(t)
		w.apply(manyGroups(groups, 1))
		w.advance(20 * secs)
		clear(w.count)
		w.advance(20 * secs)
		return w.count["plans"]
	}
	if few, many := plans(1), plans(200); many > few+2 {
		t.Errorf("the leader made %d plans for one group and %d for 200", few, many)
	}
}

// TestConstraintsPreventBulkMoves checks that a start causes a plan if another group may be waiting for it.
func TestConstraintsPreventBulkMoves(t *testing.T) {
	for _, after := range [][]ids.Group{nil, {"g000"}} {
		w, c := newTestCluster(t), manyGroups(2*fewGroups, 1)
		c.Groups[1].After, w.operationTime = after, 10*secs
		w.commit(state.ConfigSet{Config: c, Operator: "op"})
		w.advance(5 * secs)
		if got := w.cores["n1"].lead.needsNewPlan(Applied{Entry: state.Entry{Cmd: state.Started{}}}); got != (after != nil) {
			t.Errorf("after: %v: needsNewPlan() = %t", after, got)
		}
	}
}

// TestReleasesNeedNoCompletePlan checks that the groups of a bulk move are granted as soon as they are released, and that
// the leader does not plan for all groups to do so.
func TestReleasesNeedNoCompletePlan(t *testing.T) {
	w := newTestCluster(t)
	w.apply(manyGroups(100, 1))
	w.operationTime = 5 * secs
	w.commit(state.NodeMode{Node: "n2", Standby: true, Operator: "op"})
	w.advance(200 * time.Millisecond)
	g, plans := w.s.Groups[0], w.count["plans"]
	w.now += 10 * time.Millisecond // This exceeds the minimum time between two plans.
	w.commit(state.Released{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch})
	if granted := w.cores["n1"].lead.queue.isInFlight("grant/" + string(g.Name)); !granted || w.count["plans"] != plans {
		t.Errorf("granted: %t, after %d complete plans; want true and 0", granted, w.count["plans"]-plans)
	}
}

// TestMovingGroupsAreNotPolled checks that a step does not visit the groups that wait for an operation or a log entry.
func TestMovingGroupsAreNotPolled(t *testing.T) {
	w := newTestCluster(t)
	w.apply(manyGroups(8, 1))
	w.operationTime, w.commitTime = 200*time.Millisecond, 200*time.Millisecond
	w.commit(state.NodeMode{Node: "n2", Standby: true, Operator: "op"})
	skipped := map[string]bool{}
	for range 100 {
		w.advance(20 * time.Millisecond)
		for n, c := range w.cores {
			if l := c.owner.byName["g000"]; l != nil && !l.steady && !c.owner.needsVisit(l) {
				skipped[fmt.Sprint(n, " ", l.runner.Phase())] = true
			}
		}
	}
	got, want := slices.Sorted(maps.Keys(skipped)), []string{"n2 stopped", "n2 stopping", "n3 running", "n3 starting"}
	if g := w.s.Groups[0]; !slices.Equal(got, want) || g.Owner.Node != "n3" || g.Phase != state.PhaseStarted {
		t.Errorf("the group is %s on %s and was skipped as %q, want started on n3 and %q", g.Phase, g.Owner.Node, got, want)
	}
}
