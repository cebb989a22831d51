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
	// probeTimeout bounds the look at one resource, and lookWidth is how many are looked at side by side.
	probeTimeout      = 2 * time.Second
	maxParallelProbes = 8
	// programInterval is the least time between two looks that run a program, and programTime bounds one.
	programInterval = 10 * time.Second
	programTimeout  = 20 * time.Second
	// expeditedInterval takes the place of programInterval for that long after another resource of the group has come or gone.
	expeditedInterval = 500 * time.Millisecond
)

// Observation is what runs on one machine, whoever has started it.
type Observation struct {
	// Machine is the machine's own boot id.
	Machine ids.Boot `json:"machine"`
	// Here are the resources that run there. Unsure are those of which that is not known, with the reason.
	Here   map[ids.Resource]bool   `json:"here,omitempty"`
	Unsure map[ids.Resource]string `json:"unsure,omitempty"`
	// AgeMS is for how long each of Here has been there, in milliseconds, as far as that machine has looked.
	AgeMS map[ids.Resource]int64 `json:"age_ms,omitempty"`
}

// observer looks at this machine.
type observer struct {
	isRunning     func(ctx context.Context, c state.ResourceConfig) (bool, error)
	mu            sync.Mutex
	programProbes map[ids.Resource]*programProbe // of looks that run a program

	observeMu    sync.Mutex // held by the one who looks
	last         Observation
	lastAt       time.Time                  // of it
	runningSince map[ids.Resource]time.Time // since when what is here is there
}

// observationMaxAge is how old a look may be that is returned again.
const observationMaxAge = 150 * time.Millisecond

// observe looks at the machine, or returns a look that is not older than observationMaxAge, with the time since when each resource
// is there.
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

// expediteProbes has the programs of a group asked more often where one of its resources has come or gone since the last look. The
// group is probably on the move, and their old answers would count as time without service.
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

// programProbe is what the last look at a resource has shown.
type programProbe struct {
	conf       state.ResourceConfig
	finishedAt time.Time // its end
	inProgress bool
	running    bool
	err        error

	expeditedAt time.Time // when another resource of its group came or went
}

// errFirstProbePending is the result while the first look at a resource still runs.
var errFirstProbePending = fmt.Errorf("the first check has not finished yet")

// probeAll says what of the resources of a node's groups runs on its machine.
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

// probe looks at a resource. Where a program has to be run for that, it does so now and then in the background, and
// returns the last result.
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

// runningFor is how long a group has been whole on a machine.
func runningFor(gc state.GroupConfig, s Observation) time.Duration {
	ms := int64(math.MaxInt32)
	for _, r := range gc.Resources {
		if s.Here[r.ID] {
			ms = min(ms, s.AgeMS[r.ID])
		}
	}
	return time.Duration(ms) * time.Millisecond
}

// locateGroup finds out where a group runs. gone tells nodes whose machine does not answer at all: nothing runs there. What
// runs on others without an observation is not known.
func locateGroup(gc state.GroupConfig, observations map[ids.Node]Observation, isMachineDown func(ids.Node) bool) GroupSnapshot {
	out := GroupSnapshot{Name: gc.Name}
	gc.Resources = slices.DeleteFunc(slices.Clone(gc.Resources), state.ResourceConfig.RunsEverywhere)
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
