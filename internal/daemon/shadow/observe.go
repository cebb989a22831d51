package shadow

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	// probeTimeout bounds a probe of one resource that does not run a program.
	probeTimeout = 2 * time.Second
	// maxParallelProbes is the number of resources that are probed concurrently.
	maxParallelProbes = 8
	// programInterval is the minimum time between two probes of a resource that run a program.
	programInterval = 10 * time.Second
	// programTimeout bounds a probe that runs a program.
	programTimeout = 20 * time.Second
	// expeditedInterval replaces programInterval after another resource of the same group has started or
	// stopped. It applies for one programInterval.
	expeditedInterval = 500 * time.Millisecond
)

// Observation lists the resources that are running on one machine, regardless of who started them.
type Observation struct {
	// Machine is the machine's real boot ID.
	Machine ids.Boot `json:"machine"`
	// Here is the set of resources that are running.
	Here map[ids.Resource]bool `json:"here,omitempty"`
	// Unsure maps each resource whose state could not be determined to the reason.
	Unsure map[ids.Resource]string `json:"unsure,omitempty"`
	// AgeMS gives the number of milliseconds for which each resource in Here has been observed to be running.
	AgeMS map[ids.Resource]int64 `json:"age_ms,omitempty"`
}

// observer determines which resources are running on this machine.
type observer struct {
	isRunning     func(ctx context.Context, c state.ResourceConfig) (bool, error)
	mu            sync.Mutex
	programProbes map[ids.Resource]*programProbe // guarded by mu

	observeMu    sync.Mutex // serializes observe and guards the following fields
	last         Observation
	lastAt       time.Time                  // when last was taken
	runningSince map[ids.Resource]time.Time // when each running resource was first seen
}

// observationMaxAge is how long an observation is reused.
const observationMaxAge = 150 * time.Millisecond

// observe returns the resources that are running on this machine, and for how long each has been running. It
// reuses an observation that is younger than observationMaxAge.
func (e *observer) observe(ctx context.Context, s state.State, self ids.Node) Observation {
	e.observeMu.Lock()
	defer e.observeMu.Unlock()
	if !e.lastAt.IsZero() && time.Since(e.lastAt) < observationMaxAge {
		return e.last
	}
	out, now, since := e.probeAll(ctx, s, self), time.Now(), map[ids.Resource]time.Time{}
	if !e.lastAt.IsZero() {
		e.expediteProbes(s, out, now)
	}
	out.AgeMS = map[ids.Resource]int64{}
	for id := range out.Here {
		if since[id] = e.runningSince[id]; since[id].IsZero() {
			since[id] = now
		}
		out.AgeMS[id] = now.Sub(since[id]).Milliseconds()
	}
	e.last, e.lastAt, e.runningSince = out, now, since
	return out
}

// expediteProbes shortens the interval of a group's program probes if another of its resources has started or
// stopped since the last observation. The group is probably moving, and outdated results would count as
// downtime.
func (e *observer) expediteProbes(s state.State, current Observation, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, g := range s.Config.Groups {
		for _, moved := range g.Resources {
			if current.Here[moved.ID] == e.last.Here[moved.ID] || current.Unsure[moved.ID] != "" || e.last.Unsure[moved.ID] != "" {
				continue
			}
			for _, c := range g.Resources {
				if x := e.programProbes[c.ID]; x != nil && c.ID != moved.ID {
					x.expeditedAt = now
				}
			}
		}
	}
}

// programProbe caches the latest result of a probe that runs a program.
type programProbe struct {
	conf       state.ResourceConfig
	finishedAt time.Time // when the latest probe returned
	inProgress bool
	running    bool
	err        error

	expeditedAt time.Time // when another resource of the group last started or stopped
}

// errFirstProbePending is the result for a resource whose first probe has not finished.
var errFirstProbePending = fmt.Errorf("the first check has not finished yet")

// probeAll probes the resources of all groups that may run on the node self.
func (e *observer) probeAll(ctx context.Context, s state.State, self ids.Node) Observation {
	out := Observation{Here: map[ids.Resource]bool{}, Unsure: map[ids.Resource]string{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxParallelProbes)
	for _, g := range s.Config.Groups {
		if !slices.Contains(g.Nodes, self) {
			continue
		}
		for _, c := range g.Resources {
			wg.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
				running, err := e.probe(ctx, c)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					out.Unsure[c.ID] = err.Error()
				} else if running {
					out.Here[c.ID] = true
				}
			})
		}
	}
	wg.Wait()
	return out
}

// probe reports whether a resource is running. If that requires running a program, probe returns the cached
// result and, when it is due, refreshes it in the background.
func (e *observer) probe(ctx context.Context, c state.ResourceConfig) (bool, error) {
	if k, ok := kinds.Lookup(c.Kind()); !ok || !k.Programs {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		return e.isRunning(ctx, c)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.programProbes[c.ID]
	if x == nil || !kinds.CanReuse(x.conf, c) {
		x = &programProbe{conf: c, err: errFirstProbePending}
		if e.programProbes == nil {
			e.programProbes = map[ids.Resource]*programProbe{}
		}
		e.programProbes[c.ID] = x
	}
	interval := max(c.Monitor, programInterval)
	if time.Since(x.expeditedAt) < programInterval {
		interval = expeditedInterval
	}
	if !x.inProgress && time.Since(x.finishedAt) >= interval {
		x.inProgress = true
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), programTimeout)
			defer cancel()
			running, err := e.isRunning(ctx, c)
			e.mu.Lock()
			defer e.mu.Unlock()
			x.running, x.err, x.finishedAt, x.inProgress = running, err, time.Now(), false
		}()
	}
	return x.running, x.err
}

// runningFor returns how long all of a group's running resources have been running on the observed machine.
func runningFor(gc state.GroupConfig, s Observation) time.Duration {
	ms := int64(math.MaxInt32)
	for _, r := range gc.Resources {
		if s.Here[r.ID] {
			ms = min(ms, s.AgeMS[r.ID])
		}
	}
	return time.Duration(ms) * time.Millisecond
}

// locateGroup determines from the observations where a group is running. A node without an observation is
// assumed to run nothing if isMachineDown reports that its machine does not respond at all. Otherwise, what it
// runs is unknown.
func locateGroup(gc state.GroupConfig, observations map[ids.Node]Observation, isMachineDown func(ids.Node) bool) GroupSnapshot {
	out := GroupSnapshot{Name: gc.Name}
	gc.Resources = slices.DeleteFunc(slices.Clone(gc.Resources), func(r state.ResourceConfig) bool {
		return r.RunsEverywhere() || r.IsCheck() || r.PausesClients() || r.IsDisk()
	})
	var unobserved, partial []string
	haveResult := false
	nodesByResource := map[ids.Resource][]ids.Node{}
	for _, n := range gc.Nodes {
		s, ok := observations[n]
		if !ok {
			if !isMachineDown(n) {
				unobserved = append(unobserved, string(n))
			}
			continue
		}
		var missing []string
		running := 0
		for _, r := range gc.Resources {
			switch {
			case s.Here[r.ID]:
				running++
				nodesByResource[r.ID] = append(nodesByResource[r.ID], n)
			case s.Unsure[r.ID] == "":
				missing = append(missing, string(r.ID))
			}
		}
		haveResult = haveResult || running+len(missing) > 0
		if running > 0 && len(missing) == 0 {
			if out.Real = append(out.Real, n); len(out.Real) == 1 {
				out.RealFor = runningFor(gc, s)
			}
		} else if running > 0 {
			partial = append(partial, fmt.Sprintf("%s runs the group without %s", n, strings.Join(missing, ", ")))
		}
	}
	if len(partial) > 0 {
		out.Lacks = ": " + strings.Join(partial, "; ")
	}
	for _, r := range gc.Resources {
		if k, _ := kinds.Lookup(r.Kind()); k.Exclusive != nil && k.Exclusive(r) && len(nodesByResource[r.ID]) > 1 && out.Twice == "" {
			out.Twice, out.Where = fmt.Sprintf("%s of %s", r.ID, gc.Name), nodesByResource[r.ID]
		}
	}
	if len(out.Real) > 1 && out.Twice == "" {
		out.Twice, out.Where = "all of "+string(gc.Name), out.Real
	}
	switch {
	case len(out.Real) == 0 && len(unobserved) > 0:
		out.Unknown = "the group may be running on " + strings.Join(unobserved, ", ") + ", where picket is not responding"
	case !haveResult:
		out.Unknown = "it is not known yet where the group runs"
	}
	return out
}
