package core

import (
	"reflect"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
)

// TestWakesInTimeToStop checks that an isolated owner that is stepped only at the times that Wake returns
// begins its stop exactly the stop budget before its lease ends.
func TestWakesInTimeToStop(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.holdRuns = true
	v := b.c.View()
	by := v.Lease.Sent + b.c.timing.Lease - b.c.timing.StopBudget
	steps := 0
	for ; len(b.runs) == 0 || b.runs[len(b.runs)-1].Request.Op != "stop"; steps++ {
		at := b.c.NextWakeTime()
		if at < b.now || at > b.now+maxStepInterval || at > by && b.now < by || steps > 100 {
			t.Fatalf("%v before the stop deadline, after %d steps, the next wake-up is in %v; want a timely wake-up within 100 steps", by-b.now, steps, at-b.now)
		}
		b.now = at
		b.step(Tick{})
	}
	if b.now != by {
		t.Errorf("the stop began %v late", b.now-by)
	}
}

// TestAgeFacts checks that ageFacts increases every age in the facts, except those that a heartbeat, a Raft
// response or an election ends. Left, Detection and Pause are not ages.
func TestAgeFacts(t *testing.T) {
	stay := map[string]bool{"Lag": true, "Still": true, "Mute": true, "Wait": true, "Leaderless": true, "UnansweredCheck": true, "HeardLater": true, "Left": true,
		"Detection": true, "Pause": true}
	var fill, check func(v reflect.Value, name string)
	fill = func(v reflect.Value, _ string) {
		switch {
		case v.Type() == reflect.TypeFor[time.Duration]():
			v.SetInt(int64(time.Second))
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				fill(v.Field(i), "")
			}
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0), "")
		case v.Kind() == reflect.Bool:
			v.SetBool(true) // Silent in particular must be set.
		}
	}
	check = func(v reflect.Value, name string) {
		switch {
		case v.Type() == reflect.TypeFor[time.Duration]():
			if got := time.Duration(v.Int()); (got == 3*time.Second) == stay[name] {
				t.Errorf("%s is %v after aging 1s by 2s, want 3s unless the field does not age", name, got)
			}
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				check(v.Field(i), v.Type().Field(i).Name)
			}
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
			check(v.Index(0), name)
		}
	}
	var f plan.Facts
	fill(reflect.ValueOf(&f).Elem(), "")
	check(reflect.ValueOf(ageFacts(f, 2*time.Second)), "")
}

// TestSteadyLeaderDecidesRarely checks that the leader of a steady cluster decides only every few seconds, and
// many times per second while something is in progress.
func TestSteadyLeaderDecidesRarely(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	b.sendBeat("n2", "b")
	b.sendBeat("n3", "c")
	b.becomeLeader()
	b.advance(5*time.Second, "n2", "n3")
	decisions := func(d time.Duration, heard ...ids.Node) int {
		n, was := 0, b.c.lead.decidedAt
		for end := b.now + d; b.now < end; {
			b.now += 10 * time.Millisecond
			for _, h := range heard {
				b.sendBeat(h, b.s.Node(h).Up.Boot)
			}
			b.step(Tick{})
			if b.c.lead.decidedAt != was {
				n, was = n+1, b.c.lead.decidedAt
			}
		}
		return n
	}
	if n := decisions(4*time.Second, "n2", "n3"); n > 10 {
		t.Errorf("got %d decisions in 4 s while idle, want at most 10\n%+v", n, b.c.lead.plan)
	}
	if n := decisions(4*time.Second, "n2"); n < 60 {
		t.Errorf("got %d decisions in 4 s while a node becomes unreachable, want at least 60", n)
	}
}
