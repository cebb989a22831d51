package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// firstTrouble is what somebody who is woken reads of the only group.
func (b *testNode) firstTrouble() plan.Trouble {
	b.t.Helper()
	v := b.c.View()
	list := plan.Troubles(v.State, v.Facts, v.Plan, nil)
	if len(list) == 0 {
		return plan.Trouble{}
	}
	return list[0]
}

// finishOldestRun gives the oldest operation that waits its result.
func (b *testNode) finishOldestRun(err string) {
	b.t.Helper()
	if len(b.runs) == 0 {
		b.t.Fatal("no operation is under way")
	}
	r := b.runs[0]
	b.runs = b.runs[1:]
	b.finishRun(r, err)
}

// TestRestartIsAnOutage: a service that failed is down from the first moment on, until it runs again; one that is
// restarted by an operator only once that has lasted.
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
			t.Errorf("ordered %v, after 2 s: %q", ordered, got.Text())
		}
		b.finishOldestRun("") // it is stopped, and its start takes long
		b.advanceWithBeats(10*secs, nil)
		if got := b.firstTrouble(); !got.Down || got.Ordered != ordered || got.For < 10*secs || got.For > 14*secs {
			t.Errorf("ordered %v, after 12 s: %q", ordered, got.Text())
		}
		for len(b.runs) > 0 {
			b.finishOldestRun("")
		}
		b.advanceWithBeats(2*secs, nil)
		if got := b.firstTrouble(); got.Down {
			t.Errorf("it runs again: %q", got.Text())
		}
	}
}

// TestOutageSurvivesLeaderChange: whoever comes to lead knows since when nobody serves a group.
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

// The time in which a service did not answer before its stop was ordered is part of its outage.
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

// TestRestartOutageSurvivesLeaderChange: a new leader tells of a restart before the owner's first renewal, which may be seconds away.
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

// A reload of its owner does not make a service answer; the word of the process that asked does.
func TestUnansweredCheckSurvivesReload(t *testing.T) {
	old, next := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}, ids.Incarnation{Node: "n1", Boot: "a", Gen: 2}
	d := activityReport{}.withRenewal(Renew{Inc: old, Doings: []plan.GroupActivity{{Group: "web", Op: "monitor", For: 2 * secs}}}, 100*secs)
	if got := d.withRenewal(Renew{Inc: old}, 101*secs).list; len(got) != 0 {
		t.Errorf("it has answered: %+v", got)
	}
	d = d.withRenewal(Renew{Inc: next}, 101*secs).withRenewal(Renew{Inc: next}, 103*secs)
	if len(d.list) != 1 || d.list[0].For != 5*secs {
		t.Errorf("2 s after the reload: %+v", d.list)
	}
	if got := d.withRenewal(Renew{Inc: next}, 101*secs+inheritedCheckWindow).list; len(got) != 0 {
		t.Errorf("the new process says nothing of it: %+v", got)
	}
}
