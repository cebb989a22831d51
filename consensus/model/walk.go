package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/model/internal/search"
	"github.com/picket-ha/picket/consensus/state"
)

// Found is what a walk has seen.
type Found struct {
	Worlds int // different ones
	Steps  int // from one of them to the next
	// Schedule is the shortest one after which a machine runs what the log does not give it; nil: there is none.
	Schedule []string
	// Twice says that it goes on until two machines run one group.
	Twice bool
}

// Walk takes every schedule of up to Depth steps from every scene, breadth first.
func Walk(opt Options) (Found, error) {
	f := form{layouts: map[reflect.Type]*layout{}, exact: opt.Apply != nil}
	if opt.Apply == nil {
		opt.Apply = state.Apply
	}
	if opt.From == nil {
		opt.From = Scenes
	}
	var initial []*world
	for _, sc := range opt.From {
		w, err := sc.world()
		if err != nil {
			return Found{}, fmt.Errorf("%s: %w", sc.Name, err)
		}
		initial = append(initial, w)
	}
	s := stepper{opt: opt, taken: map[step]bool{}}
	graph := search.Graph[*world, step]{Next: s.successors, Hash: f.sum, Bad: (*world).astray}
	stats, path := graph.Search(initial, opt.Depth)
	out := Found{Worlds: stats.States, Steps: stats.Steps}
	if path == nil {
		return out, nil
	}
	steps := path.Steps
	s.opt.Steps, graph.Bad = nil, (*world).twice
	if _, rest := graph.Search([]*world{path.End}, untilTwice); rest != nil {
		steps, out.Twice = append(steps, rest.Steps...), true
	}
	out.Schedule = []string{"(" + opt.From[path.Start].Name + ")"}
	for _, st := range steps {
		out.Schedule = append(out.Schedule, st.String())
	}
	return out, nil
}

// untilTwice is how many steps it takes at most until a group that is free by the log runs a second time: grant,
// apply, lease and start.
const untilTwice = 6

// stepper yields the steps that the options admit.
type stepper struct {
	opt   Options
	taken map[step]bool
}

// takes reports whether Options.Steps admits a step. The answer is cached, because formatting the step is expensive.
func (s *stepper) takes(st step) bool {
	if s.opt.Steps == nil {
		return true
	}
	taken, ok := s.taken[st]
	if !ok {
		taken = slices.ContainsFunc(s.opt.Steps, func(part string) bool { return strings.Contains(st.String(), part) })
		s.taken[st] = taken
	}
	return taken
}

// successors yields the worlds that may follow w. If last is set, it yields only those that may be bad.
func (s *stepper) successors(w *world, last bool, yield func(step, *world)) {
	k := walker{opt: s.opt, takes: s.takes}
	k.yield = func(st step, next *world) {
		if s.takes(st) {
			yield(st, next)
		}
	}
	if last {
		k.decisive(w)
	} else {
		k.next(w)
	}
}

// world follows the steps of a scene.
func (sc Scene) world() (*world, error) {
	log, err := found()
	if err != nil {
		return nil, err
	}
	w := &world{log: &log}
	for i := range w.machines {
		m := &w.machines[i]
		m.life, m.on = life{1, 1}, true
		for o := range outlets[i] {
			m.power[o] = true
		}
		m.views = []view{w.see(&log, i)}
	}
	for _, want := range sc.Steps {
		var next *world
		var all []string
		k := walker{
			opt: Options{Apply: state.Apply},
			yield: func(s step, n *world) {
				if all = append(all, s.String()); s.String() == want {
					next = n
				}
			},
		}
		if k.next(w); next == nil {
			return nil, errors.New(want + " cannot happen; the possible steps are:\n" + strings.Join(all, "\n"))
		}
		w = next
	}
	return w, nil
}
