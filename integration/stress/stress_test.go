package main

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

func loopLateEvent(at time.Time, text string) cluster.Event {
	return cluster.Event{
		Time: at,
		Code: "LOOP_LATE",
		Text: "the heartbeat loop ran " + text + " late (limit 100ms)",
		From: "node1",
	}
}

// TestCountEvents checks that scheduling delays are counted by bucket, and that events from before the load are
// ignored.
func TestCountEvents(t *testing.T) {
	began := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	after := began.Add(time.Second)
	r := runResult{Delays: map[string]int{}}
	r.countEvents([]cluster.Event{
		loopLateEvent(began.Add(-time.Second), "900ms"), loopLateEvent(after, "160ms"), loopLateEvent(after, "170ms"), loopLateEvent(after, "250ms"), loopLateEvent(after, "1.5s"),
		{
			Time: after,
			Code: "LINK_DEAD",
			Text: "link node2:eth0 is down",
		}, {Time: after, Kind: "fence", Text: "node2 is marked for fencing"},
		{Time: after, Kind: "node", Text: "nothing to tell"},
	}, began)
	for class, want := range map[string]int{"100-200 ms": 2, "200-400 ms": 1, "600-1000 ms": 0, "1000 ms and more": 1} {
		if r.Delays[class] != want {
			t.Errorf("%s: %d, want %d", class, r.Delays[class], want)
		}
	}
	if r.MaxDelay != 1500*time.Millisecond || r.LinksDead != 1 || len(r.EventLog) != 2 {
		t.Errorf("MaxDelay = %v, LinksDead = %d, EventLog = %q; want 1.5s, 1 and 2 events", r.MaxDelay, r.LinksDead, r.EventLog)
	}
}

// TestFailures checks that a run fails on each forbidden event and on a lack of observations, and that
// elections are tolerated without realtime scheduling.
func TestFailures(t *testing.T) {
	good := runResult{Mode: modeRealtime, Threads: 20, RealtimeThreads: 20, MaxOwners: 1, Observations: 1000,
		Echo: echoResult{Answered: 100, ClientPause: time.Minute}, LeaderMargins: []time.Duration{time.Millisecond}}
	if f := good.failures(); len(f) != 0 {
		t.Errorf("failures of a passing run = %q, want none", f)
	}
	for want, change := range map[string]func(*runResult){
		"needless fences":         func(r *runResult) { r.Fences = 1 },
		"elections":               func(r *runResult) { r.Elections = 1 },
		"1 unanswered":            func(r *runResult) { r.Echo.Unanswered = 1 },
		"an address expired":      func(r *runResult) { r.Expired = 1 },
		"on a healthy owner":      func(r *runResult) { r.FollowerMargins = []time.Duration{time.Second, -1} },
		"moves":                   func(r *runResult) { r.Moves = 1 },
		"owners at one time":      func(r *runResult) { r.MaxOwners = 2 },
		"nothing was observed":    func(r *runResult) { r.Observations = 0 },
		"only 3 of 20 threads of": func(r *runResult) { r.RealtimeThreads = 3 },
	} {
		r := good
		change(&r)
		if f := strings.Join(r.failures(), ", "); !strings.Contains(f, want) {
			t.Errorf("found %q, want %q", f, want)
		}
	}
	good.Mode, good.Elections, good.RealtimeThreads = modeOrdinary, 3, 0
	if f := good.failures(); len(f) != 0 {
		t.Errorf("elections without realtime scheduling must not be a failure: %q", f)
	}
}

// TestEchoResult checks that a silent address is distinguished from a client that was not scheduled.
func TestEchoResult(t *testing.T) {
	vip := expiringAddress(0)
	reply := func(at int64, n uint64) check.Record {
		return check.Record{Stream: check.StreamEcho, Kind: check.KindReply, VIP: vip.String(), T: at, N: n}
	}
	tally := reply(300, 30)
	tally.Kind = check.KindTally
	for name, c := range map[string]struct {
		records []check.Record
		want    echoResult
	}{
		"starved client":         {[]check.Record{reply(90, 9), reply(190, 10), reply(200, 11)}, echoResult{Answered: 2, ClientPause: 100}},
		"silent address":         {[]check.Record{reply(90, 9), reply(190, 19), reply(200, 20)}, echoResult{2, 9, 100, 10}},
		"silent until the end":   {[]check.Record{reply(90, 9), reply(100, 10), tally}, echoResult{1, 19, 200, 10}},
		"silent outside the run": {[]check.Record{reply(10, 1), reply(90, 9), reply(200, 10), tally}, echoResult{Answered: 1, ClientPause: 110}},
	} {
		var got echoResult
		if got.add(check.History{Records: c.records}, vip, 100, 200); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// TestMarkdown checks the delay rows of the report and the comparison of the two modes.
func TestMarkdown(t *testing.T) {
	a := runResult{Mode: modeRealtime, Delays: map[string]int{"100-200 ms": 2}, MaxDelay: 60 * time.Millisecond}
	b := runResult{
		Mode:     modeOrdinary,
		Delays:   map[string]int{"100-200 ms": 7, "1000 ms and more": 1},
		MaxDelay: 1200 * time.Millisecond,
	}
	text := markdown(
		options{duration: time.Minute, timing: "default", modes: "both", burners: defaultBurners, writers: defaultWriters, allocators: defaultAllocators, postgres: true, peers: true},
		time.Now(),
		[]runResult{a, b},
	)
	for _, want := range []string{"STRESS=1m0s make stress", "| daemon scheduling delays of 100-200 ms | 2 | 7 |", "| daemon scheduling delays of 1000 ms and more | 0 | 1 |", "number of delays 4.0 : 1, longest delay 20.0 : 1"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from the report:\n%s", want, text)
		}
	}
}
