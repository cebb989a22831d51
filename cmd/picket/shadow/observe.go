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
	// lookTimeout bounds the look at one resource, and lookWidth is how many are looked at side by side.
	lookTimeout      = 2 * time.Second
	maxParallelLooks = 8
	// programInterval is the least time between two looks that run a program, and programTime bounds one.
	programInterval = 10 * time.Second
	programTimeout  = 20 * time.Second
	// hurriedInterval takes the place of programInterval for that long after another resource of the group has come or gone.
	hurriedInterval = 500 * time.Millisecond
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
	isRunning    func(ctx context.Context, c state.ResourceConfig) (bool, error)
	mu           sync.Mutex
	programLooks map[ids.Resource]*programLook // of looks that run a program

	looking sync.Mutex // held by the one who looks
	last    Observation
	at      time.Time                  // of it
	since   map[ids.Resource]time.Time // since when what is here is there
}

// maxAge is how old a look may be that is returned again.
const maxAge = 150 * time.Millisecond

// observe looks at the machine, or returns a look that is not older than maxAge, with the time since when each resource
// is there.
func (e *observer) observe(ctx context.Context, s state.State, self ids.Node) Observation {
	e.looking.Lock()
	defer e.looking.Unlock()
	if !e.at.IsZero() && time.Since(e.at) < maxAge {
		return e.last
	}
	out, now, since := e.lookAtAll(ctx, s, self), time.Now(), map[ids.Resource]time.Time{}
	if !e.at.IsZero() {
		e.hurry(s, out, now)
	}
	out.AgeMS = map[ids.Resource]int64{}
	for id := range out.Here {
		if since[id] = e.since[id]; since[id].IsZero() {
			since[id] = now
		}
		out.AgeMS[id] = now.Sub(since[id]).Milliseconds()
	}
	e.last, e.at, e.since = out, now, since
	return out
}

// hurry has the programs of a group asked more often where one of its resources has come or gone since the last look. The
// group is probably on the move, and their old answers would count as time without service.
func (e *observer) hurry(s state.State, is Observation, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, g := range s.Config.Groups {
		for _, moved := range g.Resources {
			if is.Here[moved.ID] == e.last.Here[moved.ID] || is.Unsure[moved.ID] != "" || e.last.Unsure[moved.ID] != "" {
				continue
			}
			for _, c := range g.Resources {
				if x := e.programLooks[c.ID]; x != nil && c.ID != moved.ID {
					x.hurried = now
				}
			}
		}
	}
}

// programLook is what the last look at a resource has shown.
type programLook struct {
	conf state.ResourceConfig
	at   time.Time // its end
	busy bool
	is   bool
	err  error

	hurried time.Time // when another resource of its group came or went
}

// errNotYet is the result while the first look at a resource still runs.
var errNotYet = fmt.Errorf("the first check has not finished yet")

// lookAtAll says what of the resources of a node's groups runs on its machine.
func (e *observer) lookAtAll(ctx context.Context, s state.State, self ids.Node) Observation {
	out := Observation{Here: map[ids.Resource]bool{}, Unsure: map[ids.Resource]string{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	turn := make(chan struct{}, maxParallelLooks)
	for _, g := range s.Config.Groups {
		if !slices.Contains(g.Nodes, self) {
			continue
		}
		for _, c := range g.Resources {
			wg.Go(func() {
				turn <- struct{}{}
				defer func() { <-turn }()
				is, err := e.lookAt(ctx, c)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					out.Unsure[c.ID] = err.Error()
				} else if is {
					out.Here[c.ID] = true
				}
			})
		}
	}
	wg.Wait()
	return out
}

// lookAt looks at a resource. Where a program has to be run for that, it does so now and then in the background, and
// returns the last result.
func (e *observer) lookAt(ctx context.Context, c state.ResourceConfig) (bool, error) {
	if k, ok := kinds.Lookup(c.Kind()); !ok || !k.Programs {
		ctx, cancel := context.WithTimeout(ctx, lookTimeout)
		defer cancel()
		return e.isRunning(ctx, c)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.programLooks[c.ID]
	if x == nil || !kinds.CanReuse(x.conf, c) {
		x = &programLook{conf: c, err: errNotYet}
		if e.programLooks == nil {
			e.programLooks = map[ids.Resource]*programLook{}
		}
		e.programLooks[c.ID] = x
	}
	interval := max(c.Monitor, programInterval)
	if time.Since(x.hurried) < programInterval {
		interval = hurriedInterval
	}
	if !x.busy && time.Since(x.at) >= interval {
		x.busy = true
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), programTimeout)
			defer cancel()
			is, err := e.isRunning(ctx, c)
			e.mu.Lock()
			defer e.mu.Unlock()
			x.is, x.err, x.at, x.busy = is, err, time.Now(), false
		}()
	}
	return x.is, x.err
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

// locate finds out where a group runs. gone tells nodes whose machine does not answer at all: nothing runs there. What
// runs on others without an observation is not known.
func locate(gc state.GroupConfig, sights map[ids.Node]Observation, gone func(ids.Node) bool) Group {
	out := Group{Name: gc.Name}
	gc.Resources = slices.DeleteFunc(slices.Clone(gc.Resources), state.ResourceConfig.RunsEverywhere)
	var silent, lacks []string
	tells := false
	at := map[ids.Resource][]ids.Node{}
	for _, n := range gc.Nodes {
		s, ok := sights[n]
		if !ok {
			if !gone(n) {
				silent = append(silent, string(n))
			}
			continue
		}
		var missing []string
		here := 0
		for _, r := range gc.Resources {
			switch {
			case s.Here[r.ID]:
				here++
				at[r.ID] = append(at[r.ID], n)
			case s.Unsure[r.ID] == "":
				missing = append(missing, string(r.ID))
			}
		}
		tells = tells || here+len(missing) > 0
		if here > 0 && len(missing) == 0 {
			if out.Real = append(out.Real, n); len(out.Real) == 1 {
				out.RealFor = runningFor(gc, s)
			}
		} else if here > 0 {
			lacks = append(lacks, fmt.Sprintf("%s runs the group without %s", n, strings.Join(missing, ", ")))
		}
	}
	if len(lacks) > 0 {
		out.Lacks = ": " + strings.Join(lacks, "; ")
	}
	for _, r := range gc.Resources {
		if k, _ := kinds.Lookup(r.Kind()); k.Exclusive != nil && k.Exclusive(r) && len(at[r.ID]) > 1 && out.Twice == "" {
			out.Twice, out.Where = fmt.Sprintf("%s of %s", r.ID, gc.Name), at[r.ID]
		}
	}
	if len(out.Real) > 1 && out.Twice == "" {
		out.Twice, out.Where = "all of "+string(gc.Name), out.Real
	}
	switch {
	case len(out.Real) == 0 && len(silent) > 0:
		out.Unknown = "the group may be running on " + strings.Join(silent, ", ") + ", where picket is not responding"
	case !tells:
		out.Unknown = "it is not known yet where the group runs"
	}
	return out
}
