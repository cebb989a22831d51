package main

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

func late(at time.Time, text string) cluster.Event {
	return cluster.Event{
		Time: at,
		Code: "LOOP_LATE",
		Text: "the heartbeat loop ran " + text + " late (limit 100ms)",
		From: "node1",
	}
}

// What the daemons said is counted by class, from the beginning of the load on.
func TestEvents(t *testing.T) {
	began := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	after := began.Add(time.Second)
	r := run{Late: map[string]int{}}
	r.events([]cluster.Event{
		late(began.Add(-time.Second), "900ms"), late(after, "160ms"), late(after, "170ms"), late(after, "250ms"), late(after, "1.5s"),
		{
			Time: after,
			Code: "LINK_DEAD",
			Text: "link node2:eth0 is down",
		}, {Time: after, Kind: "fence", Text: "node2 is marked for fencing"},
		{Time: after, Kind: "node", Text: "nothing to tell"},
	}, began)
	for class, want := range map[string]int{"100-200 ms": 2, "200-400 ms": 1, "600-1000 ms": 0, "1000 ms and more": 1} {
		if r.Late[class] != want {
			t.Errorf("%s: %d, want %d", class, r.Late[class], want)
		}
	}
	if r.WorstLate != 1500*time.Millisecond || r.LinksDead != 1 || len(r.Told) != 2 {
		t.Errorf("worst %v, %d links dead, told %q", r.WorstLate, r.LinksDead, r.Told)
	}
}

// A run fails for what it must not have, and for having seen nothing.
func TestFaults(t *testing.T) {
	good := run{Mode: modeRealtime, Threads: 20, Urgent: 20, MaxOwners: 1, Observations: 1000}
	if f := good.faults(); len(f) != 0 {
		t.Errorf("a good run: %q", f)
	}
	for want, change := range map[string]func(*run){
		"needless fences":         func(r *run) { r.Fences = 1 },
		"elections":               func(r *run) { r.Elections = 1 },
		"moves":                   func(r *run) { r.Moves = 1 },
		"owners at one time":      func(r *run) { r.MaxOwners = 2 },
		"nothing was observed":    func(r *run) { r.Observations = 0 },
		"only 3 of 20 threads of": func(r *run) { r.Urgent = 3 },
	} {
		r := good
		change(&r)
		if f := strings.Join(r.faults(), ", "); !strings.Contains(f, want) {
			t.Errorf("found %q, want %q", f, want)
		}
	}
	good.Mode, good.Elections, good.Urgent = modeOrdinary, 3, 0
	if f := good.faults(); len(f) != 0 {
		t.Errorf("elections without realtime are told, and not a failure: %q", f)
	}
}

func TestMarkdown(t *testing.T) {
	a := run{Mode: modeRealtime, Late: map[string]int{"100-200 ms": 2}, WorstLate: 60 * time.Millisecond}
	b := run{
		Mode:      modeOrdinary,
		Late:      map[string]int{"100-200 ms": 7, "1000 ms and more": 1},
		WorstLate: 1200 * time.Millisecond,
	}
	text := markdown(
		options{length: time.Minute, timing: "default", modes: "both", burners: 4, writers: 4},
		time.Now(),
		[]run{a, b},
	)
	for _, want := range []string{"STRESS=1m0s make stress", "| daemon scheduling delays of 100-200 ms | 2 | 7 |", "| daemon scheduling delays of 1000 ms and more | 0 | 1 |", "number of delays 4.0 : 1, longest delay 20.0 : 1"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
