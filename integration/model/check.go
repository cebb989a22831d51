package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// Result is the outcome of Check.
type Result struct {
	States int // the number of distinct states
	Steps  int // the number of transitions taken
	// Schedule is a shortest schedule after which a machine runs a group that the log does not assign to it, or
	// nil if there is none.
	Schedule []string
	// SplitBrain reports whether Schedule could be continued until two machines run the same group. If so,
	// Schedule includes those steps.
	SplitBrain bool
}

// Check explores, breadth first, every schedule of up to opt.Depth steps from each initial state.
func Check(opt Options) (Result, error) {
	f := canonicalizer{layouts: map[reflect.Type]*layout{}, keepStaleAnnouncements: opt.Apply != nil}
	if opt.Apply == nil {
		opt.Apply = state.Apply
	}
	if opt.From == nil {
		opt.From = Scenarios
	}
	var initial []*world
	for _, sc := range opt.From {
		w, err := sc.buildWorld()
		if err != nil {
			return Result{}, fmt.Errorf("%s: %w", sc.Name, err)
		}
		initial = append(initial, w)
	}
	s := stepFilter{opt: opt, allowed: map[step]bool{}}
	graph := search.Graph[*world, step]{Next: s.successors, Hash: f.fingerprint, Bad: (*world).hasUnauthorizedGroup}
	stats, path := graph.Search(initial, opt.Depth)
	out := Result{States: stats.States, Steps: stats.Steps}
	if path == nil {
		return out, nil
	}
	steps := path.Steps
	s.opt.StepFilter, graph.Bad = nil, (*world).hasSplitBrain
	if _, rest := graph.Search([]*world{path.End}, splitBrainDepth); rest != nil {
		steps, out.SplitBrain = append(steps, rest.Steps...), true
	}
	out.Schedule = []string{"(" + opt.From[path.Start].Name + ")"}
	for _, st := range steps {
		out.Schedule = append(out.Schedule, st.String())
	}
	return out, nil
}

// splitBrainDepth bounds the steps that it takes to start a second instance of a group that the log considers
// free: grant, apply, lease and start.
const splitBrainDepth = 6

// A stepFilter yields the steps that Options.StepFilter allows.
type stepFilter struct {
	opt     Options
	allowed map[step]bool
}

// allows reports whether Options.StepFilter allows a step. The answer is cached, because formatting the step is
// expensive.
func (s *stepFilter) allows(st step) bool {
	if s.opt.StepFilter == nil {
		return true
	}
	allowed, ok := s.allowed[st]
	if !ok {
		allowed = slices.ContainsFunc(s.opt.StepFilter, func(part string) bool { return strings.Contains(st.String(), part) })
		s.allowed[st] = allowed
	}
	return allowed
}

// successors yields the allowed successors of w. If last is set, it yields only those that may violate safety.
func (s *stepFilter) successors(w *world, last bool, yield func(step, *world)) {
	k := stepGenerator{opt: s.opt, wantsStep: s.allows}
	k.yield = func(st step, next *world) {
		if s.allows(st) {
			yield(st, next)
		}
	}
	if last {
		k.startAndOwnershipSteps(w)
	} else {
		k.allSteps(w)
	}
}

// buildWorld returns the world that results from the scenario's steps. It returns an error if a step is not
// possible.
func (sc Scenario) buildWorld() (*world, error) {
	log, err := bootstrapState()
	if err != nil {
		return nil, err
	}
	w := &world{log: &log}
	for i := range w.machines {
		m := &w.machines[i]
		m.processID, m.on = processID{1, 1}, true
		for o := range outlets[i] {
			m.power[o] = true
		}
		m.views = []view{w.viewFor(&log, i)}
	}
	for _, want := range sc.Steps {
		var next *world
		var all []string
		k := stepGenerator{
			opt: Options{Apply: state.Apply},
			yield: func(s step, n *world) {
				if all = append(all, s.String()); s.String() == want {
					next = n
				}
			},
		}
		if k.allSteps(w); next == nil {
			return nil, errors.New(want + " cannot happen; the possible steps are:\n" + strings.Join(all, "\n"))
		}
		w = next
	}
	return w, nil
}
