package main

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// twoHourResult returns a passing run in which the named metric of node2 follows shape, a function of the
// minute. The Raft log is truncated every 21 minutes.
func twoHourResult(name string, shape func(minute float64) float64) result {
	r := result{opt: options{duration: 2 * time.Hour}, steps: map[string]stepCount{"move": {100, 90}, "fence": {10, 10}},
		observed: check.Report{MaxOwners: 1, Observations: 1}}
	for at := time.Duration(0); at < r.opt.duration; at += 20 * time.Second {
		index, entries := 400*at.Minutes(), 400*math.Mod(at.Minutes(), 21)
		r.samples = append(r.samples, sample{at: at, node: "node1", role: leader, index: index, entries: entries},
			sample{at: at, node: "node2", role: follower, index: index, entries: entries, values: map[string]float64{name: shape(at.Minutes())}})
	}
	return r
}

// TestLeakDetection checks that steady growth is reported, and that oscillation, warm-up and a final burst are
// not.
func TestLeakDetection(t *testing.T) {
	saw := func(m float64) float64 { return 10000 + 8000*math.Mod(m, 11)/11 }
	for name, c := range map[string]struct {
		figure string
		shape  func(float64) float64
		flat   bool
	}{
		"sawtooth":             {heap, saw, true},
		"fills in the warm-up": {heap, func(m float64) float64 { return 1000 * min(m, 42) }, true},
		"burst at the end":     {goroutines, func(m float64) float64 { return 100 + 50*max(0, m-115) }, true},
		"falls":                {heap, func(m float64) float64 { return 20000 - 100*m }, true},
		"leak below a saw":     {heap, func(m float64) float64 { return saw(m) + 60*m }, false},
		"one in ten minutes":   {descriptors, func(m float64) float64 { return 40 + math.Floor(m/10) }, false},
		"a zombie that stays":  {zombieCount, func(m float64) float64 { return math.Floor(m / 80) }, false},
	} {
		got := twoHourResult(c.figure, c.shape).failures()
		if c.flat != (len(got) == 0) || !c.flat && !strings.HasPrefix(got[0], "node2: "+c.figure+" rose") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// TestRolesAreComparedSeparately checks that a daemon which uses more memory because it leads for most of the
// last period is not reported as leaking, but that growth within either role is.
func TestRolesAreComparedSeparately(t *testing.T) {
	for _, leaksAs := range []role{"", leader, follower} {
		r := twoHourResult(heap, func(float64) float64 { return 20000 })
		for i, s := range r.samples {
			minute := s.at.Minutes()
			if s.node != "node2" {
				continue
			}
			if minute > 50 && minute < 60 || minute > 104 {
				r.samples[i].role = leader
				s.values[heap] += 5000
			}
			if r.samples[i].role == leaksAs {
				s.values[heap] += 60 * minute
			}
		}
		got := r.failures()
		if leaksAs == "" && len(got) != 0 || leaksAs != "" && (len(got) != 1 || !strings.HasSuffix(got[0], " as "+string(leaksAs))) {
			t.Errorf("leak in role %q: failures = %q, want one for the leaking role, or none without a leak", leaksAs, got)
		}
	}
}

// TestWarmUp checks that the warm-up lasts until the logs are full, and for at least a third of the run.
func TestWarmUp(t *testing.T) {
	samples := twoHourResult(heap, math.Sqrt).samples
	for length, want := range map[time.Duration]time.Duration{2 * time.Hour: 41 * time.Minute, 3 * time.Hour: time.Hour} {
		if got, full := warmUpTime(samples, length); got != want || !full {
			t.Errorf("of %s: %s, %t", length, got, full)
		}
	}
}

// TestFailures checks that each kind of failure is detected and appears in the report.
func TestFailures(t *testing.T) {
	for want, change := range map[string]func(*result){
		"interrupted":                func(r *result) { r.interrupted = true },
		"node1 did not keep running": func(r *result) { r.restarted = []string{"node1"} },
		"samples of node1":           func(r *result) { r.samples = nil },
		"samples of node2":           func(r *result) { r.samples = r.samples[:2*3*50] },
		"only 60 of 110":             func(r *result) { r.steps["move"] = stepCount{100, 50} },
		"only 0 of 0":                func(r *result) { r.steps = nil },
		"never succeeded":            func(r *result) { r.steps["fence"] = stepCount{10, 0} },
		"observers found a problem":  func(r *result) { r.observed.MaxOwners = 2 },
		"not healthy":                func(r *result) { r.healthError = "web is held" },
	} {
		r := twoHourResult(heap, math.Sqrt)
		if change(&r); !strings.Contains(strings.Join(r.failures(), "\n"), want) || !strings.Contains(r.markdown(), "FAILED") {
			t.Errorf("%q is missing from the failures %q, or the report does not say FAILED", want, r.failures())
		}
	}
}
