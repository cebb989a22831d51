package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// TestConcurrencyLimit checks that the limit decreases as the renewal latency grows, and never falls below 1.
func TestConcurrencyLimit(t *testing.T) {
	last := maxStarts
	for slow := time.Duration(0); slow < 10*secs; slow += 10 * time.Millisecond {
		n := concurrencyLimit(800*time.Millisecond, slow)
		if n > last || n < 1 {
			t.Fatalf("the limit is %d at a renewal latency of %v, want between 1 and the previous limit %d", n, slow, last)
		}
		last = n
	}
	if n := concurrencyLimit(400*time.Millisecond, 20*time.Millisecond); n != maxStarts || last != 1 {
		t.Errorf("the limit is %d in a fast cluster and %d in a slow one, want maxStarts and 1", n, last)
	}
}

// TestBurstIsBounded checks that the entries and the operations in flight stay within their limits when
// hundreds of groups start or move at once, and that only work that has proved to be fast gets the higher limits.
func TestBurstIsBounded(t *testing.T) {
	services := manyGroups(256, 1)
	for _, g := range services.Groups {
		g.Resources[0] = state.ResourceConfig{ID: "systemd:" + ids.Resource(g.Name), Systemd: &state.SystemdResource{Unit: string(g.Name)}}
	}
	const slow = 440 * time.Millisecond
	for name, c := range map[string]struct {
		config              state.Config
		operation, commit   time.Duration
		operations, entries int
	}{
		"services":       {services, 0, 0, maxStarts, 0},
		"slow addresses": {manyGroups(256, 1), slow, 0, maxStarts, 0},
		"slow log":       {manyGroups(256, 1), 0, slow / 2, 0, maxInFlight},
		"fast addresses": {manyGroups(600, 4), 0, 0, maxAddressesInProgress / 4, maxFastInFlight}, // A group starts one at a time.
	} {
		w := newTestCluster(t)
		w.operationTime, w.commitTime = c.operation, c.commit
		w.apply(c.config)
		w.switchOver()
		for what, most := range map[string]int{"entries": c.entries, "operations on n2": c.operations, "operations on n3": c.operations} {
			if n := w.maxInFlight[what]; most > 0 && (n > most || n < most/2) {
				t.Errorf("%s: %d %s were in progress concurrently, want about %d", name, n, what, most)
			}
		}
	}
}

// switchOver puts n2 on standby and waits until all groups run on n3.
func (w *testCluster) switchOver() {
	w.commit(state.NodeMode{Node: "n2", Standby: true, Operator: "op"})
	left := func() int {
		n := 0
		for _, g := range w.s.Groups {
			if g.Owner.Node != "n3" || g.Phase != state.PhaseStarted {
				n++
			}
		}
		return n
	}
	for i := 0; left() > 0; i++ {
		if i == 3000 {
			w.t.Fatalf("%d groups have not moved", left())
		}
		w.advance(20 * time.Millisecond)
	}
}

// TestSingleStartIsNotPaced checks that a single group starts on the first lease grant, however long the
// renewal took.
func TestSingleStartIsNotPaced(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	b.commit("grant web n1")
	b.advance(50*time.Millisecond, "n3")
	b.now += 3 * secs // The lease grant arrives after a long delay.
	b.holdRuns = true
	b.grantRenewals()
	if len(b.runs) != 1 {
		t.Errorf("%d operations started when the lease was granted, want 1", len(b.runs))
	}
}

// TestRestartBypassesThrottledMonitors checks that a restart begins as soon as its entry is applied, even while
// the group's health check is throttled.
func TestRestartBypassesThrottledMonitors(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup db n1,n2 ip2\ngroup web n1,n2 ip1\n")
	if err != nil {
		t.Fatal(err)
	}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		t.Fatal(r.Refused)
	}
	b.commit("grant db n1")
	for range 4 {
		b.advance(50*time.Millisecond, "n3")
		b.grantRenewals()
	}
	b.commit("started db")
	b.holdRuns = true
	b.step(Carrier{Interface: "eth0"}) // This schedules health checks of both groups.
	b.grantRenewals()
	b.now += 1700 * time.Millisecond // After so late a step, only one check runs at a time.
	b.step(Tick{})
	if l := b.c.owner.byName["web"]; len(b.runs) != 1 || b.runs[0].Request.Group != "db" || !l.isMonitorDue(b.now) {
		t.Fatalf("got operations %+v and health check of web due = %t, want one operation for db and true", b.runs, l.isMonitorDue(b.now))
	}
	b.commit("restart web")
	if len(b.runs) != 2 || b.runs[1].Request.Group != "web" || b.runs[1].Request.Op != resources.OpStop {
		t.Errorf("got operations %+v after the restart command, want a stop of web", b.runs[1:])
	}
}

// TestDeferredOpsAreProposedWhenPossible checks that a deferred operation is proposed as soon as there is
// capacity, but is discarded once an unrelated entry has been applied.
func TestDeferredOpsAreProposedWhenPossible(t *testing.T) {
	sh := &shared{}
	q := newProposalQueue(sh, func(state.Command) bool { return true })
	var ops []plan.Op
	for i := range maxInFlight + 3 {
		g := ids.Group(fmt.Sprintf("g%03d", i))
		ops = append(ops, plan.Op{Key: string(g), Cmd: state.Grant{Group: g}})
	}
	asked := func() (out []Propose) {
		for _, a := range sh.actions {
			if p, ok := a.(Propose); ok {
				out = append(out, p)
			}
		}
		return out
	}
	if q.proposeOps(ops); len(asked()) != maxInFlight {
		t.Fatalf("%d entries are in flight, want maxInFlight", len(asked()))
	}
	q.handleProposed(Proposed{ID: asked()[0].ID, OK: true, Known: true})
	if q.flush(); len(asked()) != maxInFlight+1 || asked()[maxInFlight].Cmd.(state.Grant).Group != "g032" {
		t.Errorf("after one slot became free, got proposals %v, want only the grant of g032", asked()[maxInFlight:])
	}
	q.onApplied(state.Started{})
	q.onApplied(state.NodeMode{Node: "n2", Standby: true})
	q.handleProposed(Proposed{ID: asked()[1].ID, OK: true, Known: true})
	if q.flush(); len(asked()) != maxInFlight+1 {
		t.Errorf("operations planned before the standby are still proposed: %v", asked()[maxInFlight:])
	}
}

// TestAppliedEntryFreesItsSlotOnce checks that the application of an entry makes room for exactly one other, whether it
// precedes or follows the outcome of its proposal, and that the entry is not proposed again in between.
func TestAppliedEntryFreesItsSlotOnce(t *testing.T) {
	q := newProposalQueue(&shared{}, func(state.Command) bool { return true })
	outcome := func(key string) { q.handleProposed(Proposed{ID: q.inflight[key], OK: true, Known: true}) }
	q.propose("a", state.Grant{Group: "a"}, true)
	q.propose("b", state.Grant{Group: "b"}, true)
	q.propose("c", state.Grant{Group: "c"}, true)
	for i, c := range []struct {
		do   func()
		want int
	}{
		{func() { q.onApplied(state.Revoke{Group: "a"}); q.onApplied(state.Grant{Group: "other"}) }, 3},
		{func() { q.onApplied(state.Grant{Group: "a"}) }, 2},
		{func() { q.propose("a", state.Grant{Group: "a"}, true) }, 2},
		{func() { q.onApplied(state.Grant{Group: "a"}); outcome("a") }, 2},
		{func() { outcome("b") }, 1},
		{func() { q.onApplied(state.Grant{Group: "b"}) }, 1},
		{func() { q.propose("c again", state.Grant{Group: "c"}, true); outcome("c") }, 1},
		{func() { q.onApplied(state.Grant{Group: "c"}) }, 0},
		{func() { outcome("c again") }, 0},
	} {
		if c.do(); q.groupEntries != c.want {
			t.Fatalf("step %d: %d entries are in flight, want %d", i, q.groupEntries, c.want)
		}
	}
	if n := len(q.moves) + len(q.byID) + len(q.inflight); n > 0 {
		t.Errorf("%d records remain", n)
	}
	if got := q.committed.recent; len(got) != 1 || got[0].amount != 4 {
		t.Errorf("the measured throughput is %+v, want one sample of 4 entries", got)
	}
}

// TestQueuedReleaseIsRemembered checks that the queue remembers a release for its exact group and epoch before
// the entry is committed, so that the owner can be given another stop.
func TestQueuedReleaseIsRemembered(t *testing.T) {
	q := newProposalQueue(&shared{}, func(state.Command) bool { return false })
	q.enqueueReport("k", state.Released{Group: "web", Epoch: 5}, true)
	if !q.hasReportedRelease(&state.Group{Name: "web", Epoch: 5}) || q.hasReportedRelease(&state.Group{Name: "web", Epoch: 6}) ||
		q.hasReportedRelease(&state.Group{Name: "web"}) || q.hasReportedRelease(&state.Group{Name: "db", Epoch: 5}) {
		t.Error("hasReportedRelease misses the queued release, or matches another group or epoch")
	}
}

// TestRevokesAreProposedLast checks that grants are proposed before revokes when capacity is short, and that a
// revoke that does not fit waits for the next plan.
func TestRevokesAreProposedLast(t *testing.T) {
	sh := &shared{}
	q := newProposalQueue(sh, func(state.Command) bool { return true })
	var ops []plan.Op
	for i := range maxInFlight {
		g := ids.Group(fmt.Sprintf("g%03d", i))
		ops = append(ops, plan.Op{Key: "revoke/" + string(g), Cmd: state.Revoke{Group: g}})
	}
	q.proposeOps(append(ops, plan.Op{Key: "grant", Cmd: state.Grant{Group: "web"}}))
	if _, first := sh.actions[0].(Propose).Cmd.(state.Grant); !first || len(sh.actions) != maxInFlight {
		t.Fatalf("got %d proposals starting with %+v, want maxInFlight starting with the grant", len(sh.actions), sh.actions[0])
	}
	q.handleProposed(Proposed{ID: sh.actions[0].(Propose).ID, OK: true, Known: true})
	if q.flush(); len(sh.actions) != maxInFlight {
		t.Errorf("the remaining revoke was proposed before the next plan: %+v", sh.actions[maxInFlight:])
	}
}

// TestThroughput checks the work that a node may have in progress after it has completed some.
func TestThroughput(t *testing.T) {
	const ms, renew = time.Millisecond, 800 * time.Millisecond
	for name, c := range map[string]struct {
		done []completedWork
		now  time.Duration
		want int
	}{
		"nothing":        {nil, 0, 0},
		"one batch":      {[]completedWork{{0, 100 * ms, 128}}, 100 * ms, 1024},
		"one at a time":  {[]completedWork{{0, 50 * ms, 1}, {0, 100 * ms, 1}, {100 * ms, 150 * ms, 1}}, 150 * ms, 16},
		"a small sample": {[]completedWork{{0, ms, 2}}, ms, 2 * maxThroughputGain},
		"too slow":       {[]completedWork{{0, 201 * ms, 128}}, 201 * ms, 0},
		"too old":        {[]completedWork{{0, 100 * ms, 128}}, 501 * ms, 0},
	} {
		var x throughput
		for _, w := range c.done {
			x.add(w.began, w.ended, renew, w.amount)
		}
		if got := x.capacity(c.now, renew); got != c.want {
			t.Errorf("%s: the capacity is %d, want %d", name, got, c.want)
		}
		if b := newWorkBudget(c.now, renew, renew/2, &x); b.addresses != 0 {
			t.Errorf("%s: %d addresses are admitted although renewals are slow", name, b.addresses)
		}
	}
}

// TestHeldStartsAreReleased checks that a group that stays down does not keep the starts of others out of the log.
func TestHeldStartsAreReleased(t *testing.T) {
	w, c := newTestCluster(t), manyGroups(100, 1)
	c.Groups[0].Nodes = []ids.Node{"n1"}
	w.commit(state.NodeMode{Node: "n1", Standby: true, Operator: "op"}, state.ConfigSet{Config: c, Operator: "op"})
	for i := 0; len(w.cores["n1"].lead.heldStarts) == 0; i++ {
		if w.advance(20 * time.Millisecond); i == 500 {
			t.Fatal("no start was held")
		}
	}
	if w.advance(maxStartHold); w.countRunning() != 99 {
		t.Errorf("%d groups are recorded as running, want 99", w.countRunning())
	}
}

// TestOverloadLimitLastsUntilTheLastGroupRuns checks that the last groups of a recovery are not granted in a burst, and that a failover of a
// few groups is not limited afterward.
func TestOverloadLimitLastsUntilTheLastGroupRuns(t *testing.T) {
	sh := &shared{timing: state.Timing{Renew: secs}, commitLatency: secs / 4}
	d := &leader{shared: sh, queue: newProposalQueue(sh, nil)}
	limitWith := func(down int) int {
		sh.st.Groups, d.times.outage = nil, map[ids.Group]outage{}
		for i := range down {
			name := ids.Group(fmt.Sprintf("g%03d", i))
			sh.st.Groups = append(sh.st.Groups, state.Group{Name: name, Why: reason.New(reason.LeaseLost)})
			d.times.outage[name] = outage{}
		}
		d.limitForOverload()
		return d.queue.overloadLimit
	}
	for _, c := range []struct{ down, want int }{{250, 4}, {fewGroups, 4}, {1, 4}, {0, 0}, {fewGroups, 0}} {
		if got := limitWith(c.down); got != c.want {
			t.Errorf("the limit is %d with %d groups down, want %d", got, c.down, c.want)
		}
	}
}
