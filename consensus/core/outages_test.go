package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// firstTrouble returns the first problem that an operator would be alerted to, or the zero value.
func (b *testNode) firstTrouble() plan.Trouble {
	b.t.Helper()
	v := b.c.View()
	list := plan.Troubles(v.State, v.Facts, v.Plan, nil)
	if len(list) == 0 {
		return plan.Trouble{}
	}
	return list[0]
}

// finishOldestRun delivers the result of the oldest held operation.
func (b *testNode) finishOldestRun(err string) {
	b.t.Helper()
	if len(b.runs) == 0 {
		b.t.Fatal("no operation is in progress")
	}
	r := b.runs[0]
	b.runs = b.runs[1:]
	b.finishRun(r, err)
}

// TestRestartIsAnOutage checks that a failed service counts as down from the failure until it runs again,
// whereas an operator's restart counts only after it has lasted for a while.
func TestRestartIsAnOutage(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		b := newOwningLeader(t)
		if b.holdRuns = true; ordered {
			b.commitCmd(state.GroupRestart{Group: "web", Operator: "ann"})
		} else {
			for len(b.runs) == 0 {
				b.advanceWithBeats(secs, nil)
			}
			b.finishOldestRun("it is gone")
		}
		b.advanceWithBeats(2*secs, nil)
		if got := b.firstTrouble(); got.Down == ordered || !ordered && got.For < secs {
			t.Errorf("ordered %v: got the wrong trouble after 2 s: %q", ordered, got.Text())
		}
		b.finishOldestRun("") // The stop ends, and the start then takes a long time.
		b.advanceWithBeats(10*secs, nil)
		if got := b.firstTrouble(); !got.Down || got.Ordered != ordered || got.For < 10*secs || got.For > 14*secs {
			t.Errorf("ordered %v: got trouble %q after 12 s, want the group down for 10 to 14 s", ordered, got.Text())
		}
		for len(b.runs) > 0 {
			b.finishOldestRun("")
		}
		b.advanceWithBeats(2*secs, nil)
		if got := b.firstTrouble(); got.Down {
			t.Errorf("the group runs again but is still reported as down: %q", got.Text())
		}
	}
}

// TestOutageSurvivesLeaderChange checks that a new leader knows how long a group has been down.
func TestOutageSurvivesLeaderChange(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.holdRuns = true
	b.commit("revoke web why=MONITOR_FAILED for=5m")
	b.advance(3*secs, "n2", "n3")
	b.becomeLeader()
	b.advanceWithBeats(100*time.Millisecond, nil)
	if got := b.firstTrouble(); !got.Down || got.For < 3*secs {
		t.Errorf("got %q", got.Text())
	}
}

// TestOutageBeganBeforeItsStop checks that an outage includes the time in which a service did not answer before
// it was ordered to stop.
func TestOutageBeganBeforeItsStop(t *testing.T) {
	b := newOwningLeader(t)
	b.holdRuns = true
	d := b.c.lead
	g := d.st.Group("web")
	d.activity[g.Owner.Node] = activityReport{list: []plan.GroupActivity{{Group: g.Name, Epoch: g.Epoch, Op: "monitor", For: 8 * secs}}, at: d.now}
	b.commit("revoke web why=CONFIG_CHANGED for=5m")
	b.advanceWithBeats(3*secs, nil)
	if got := b.firstTrouble(); got.For < 11*secs {
		t.Errorf("%q", got.Text())
	}
}

// TestRestartOutageSurvivesLeaderChange checks that a new leader reports a restart before the owner's first
// renewal, which may take seconds to arrive.
func TestRestartOutageSurvivesLeaderChange(t *testing.T) {
	b := newOwningLeader(t)
	for b.holdRuns = true; len(b.runs) == 0; {
		b.advanceWithBeats(secs, nil)
	}
	b.finishOldestRun("it is gone")
	b.advanceWithBeats(2*secs, nil)
	b.step(Leadership{Leader: "n1", Term: 3})
	b.step(BarrierDone{Term: 3, OK: true})
	if got := b.firstTrouble(); !got.Down || got.Ordered || got.For < secs {
		t.Errorf("%q", got.Text())
	}
}

// TestUnansweredCheckSurvivesReload checks that an unanswered health check is cleared by a renewal from the
// same process, but is kept for inheritedCheckWindow when the owner's daemon is reloaded.
func TestUnansweredCheckSurvivesReload(t *testing.T) {
	old, next := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}, ids.Incarnation{Node: "n1", Boot: "a", Gen: 2}
	d := activityReport{}.withRenewal(Renew{Inc: old, Doings: []plan.GroupActivity{{Group: "web", Op: "monitor", For: 2 * secs}}}, 100*secs)
	if got := d.withRenewal(Renew{Inc: old}, 101*secs).list; len(got) != 0 {
		t.Errorf("the answered health check is still listed: %+v", got)
	}
	d = d.withRenewal(Renew{Inc: next}, 101*secs).withRenewal(Renew{Inc: next}, 103*secs)
	if len(d.list) != 1 || d.list[0].For != 5*secs {
		t.Errorf("got activities %+v 2 s after the reload, want one health check pending for 5 s", d.list)
	}
	if got := d.withRenewal(Renew{Inc: next}, 101*secs+inheritedCheckWindow).list; len(got) != 0 {
		t.Errorf("the inherited health check is still listed after inheritedCheckWindow: %+v", got)
	}
}

// TestFormerLeaderHasNoFacts checks that a view never shows what a node last knew as the leader. Such facts would count as
// signs of life of a dead node, so that an operator could not confirm that it is off.
func TestFormerLeaderHasNoFacts(t *testing.T) {
	b := newOwningLeader(t)
	if v := b.c.View(); len(v.Facts.Nodes) == 0 || len(v.Plan.Groups) == 0 {
		t.Fatalf("the leader has the facts %+v and the plan %+v", v.Facts, v.Plan)
	}
	b.becomeFollower()
	if v := b.c.View(); len(v.Facts.Nodes) > 0 || len(v.Plan.Groups) > 0 {
		t.Errorf("the former leader still has the facts %+v and the plan %+v", v.Facts, v.Plan)
	}
}

// TestMoveForClientsIsAnOutage checks that a failover for a failed client check is not taken for a planned switchover, whose
// first seconds are not reported.
func TestMoveForClientsIsAnOutage(t *testing.T) {
	b := newOwningLeader(t)
	b.holdRuns = true
	g := b.c.View().State.Groups[0]
	b.commitCmd(state.Revoke{Group: g.Name, Epoch: g.Epoch, Why: reason.New(reason.ClientCheckFailed), For: 10 * secs})
	b.advanceWithBeats(secs, nil)
	if got := b.firstTrouble(); !got.Down || got.Ordered {
		t.Errorf("the trouble is %+v, want an outage that nobody requested", got)
	}
}
