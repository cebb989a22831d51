package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// TestDelayIsLoggedAboveLimit checks that every delay is discounted, but that only a delay above the limit is
// logged. A message such as "ran 60ms late (> 100ms)" would be confusing.
func TestDelayIsLoggedAboveLimit(t *testing.T) {
	timing, err := state.Profile("default") // The interval is 200 ms, so the limit is 100 ms.
	if err != nil {
		t.Fatal(err)
	}
	for _, late := range []time.Duration{60 * time.Millisecond, timing.Interval / 2, timing.Interval/2 + time.Millisecond} {
		c := New(Options{Self: "n1", Boot: "a", Session: 1})
		logged := ""
		for _, a := range c.Step(10*time.Second, ProcessDelayed{By: late}) {
			if j, ok := a.(Journal); ok && j.Reason.Code == reason.LoopLate {
				logged = j.Reason.Text()
			}
		}
		if (logged != "") != (late > timing.Interval/2) {
			t.Errorf("delay of %v: logged %q, want a log line only above half of the interval", late, logged)
		}
		if c.delayAccountedUntil != 10*time.Second {
			t.Errorf("a delay of %v was not accounted for", late)
		}
	}
}

// TestDelaysDoNotMakeADeadLinkFlap checks the reports of a loop that evaluates its links in the middle of slow iterations.
func TestDelaysDoNotMakeADeadLinkFlap(t *testing.T) {
	c := New(Options{Self: "n1", Boot: "a", Session: 1})
	var now time.Duration
	var reported []heartbeat.LinkState
	step := func(after time.Duration, ev Event) {
		now += after
		for _, a := range c.Step(now, ev) {
			if l, ok := a.(LinkChanged); ok {
				reported = append(reported, l.State)
			}
		}
	}
	beat := Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "n2"}}
	step(0, Paths{Paths: []heartbeat.Path{{Peer: "n2", Interface: "eth0"}}})
	step(0, beat)
	step(c.timing.Dead-c.timing.Interval, Tick{})
	for range 50 {
		step(220*time.Millisecond, Tick{})
		step(0, ProcessDelayed{By: 200 * time.Millisecond})
	}
	step(0, beat)
	want := []heartbeat.LinkState{heartbeat.LinkUp, heartbeat.LinkLate, heartbeat.LinkDead, heartbeat.LinkUp}
	if !slices.Equal(reported, want) {
		t.Errorf("the link was reported as %v, want %v", reported, want)
	}
}
