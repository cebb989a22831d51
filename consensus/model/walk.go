package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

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

// trace is how a world was reached.
type trace struct {
	from *trace
	step step
	name string // of the scene, at its beginning
}

func (t *trace) schedule() []string {
	var out []string
	for ; t.from != nil; t = t.from {
		out = append(out, t.step.String())
	}
	slices.Reverse(out)
	return append([]string{"(" + t.name + ")"}, out...)
}

type place struct {
	w *world
	t *trace
}

// Walk takes every schedule of up to Depth steps from every scene, breadth first.
func Walk(opt Options) (Found, error) {
	s := search{form: form{layouts: map[reflect.Type]*layout{}, exact: opt.Apply != nil}, seen: map[uint64]struct{}{}}
	if opt.Apply == nil {
		opt.Apply = state.Apply
	}
	if opt.From == nil {
		opt.From = Scenes
	}
	var begin []place
	for _, sc := range opt.From {
		w, err := sc.world()
		if err != nil {
			return Found{}, fmt.Errorf("%s: %w", sc.Name, err)
		}
		begin = append(begin, place{w, &trace{name: sc.Name}})
	}
	s.opt, s.taken = opt, map[step]bool{}
	bad := s.walk(begin, opt.Depth, (*world).astray)
	out := Found{Worlds: len(s.seen), Steps: s.steps}
	if bad.w == nil {
		return out, nil
	}
	out.Schedule = bad.t.schedule()
	s.seen, s.opt.Steps = map[uint64]struct{}{}, nil
	both := s.walk([]place{bad}, untilTwice, (*world).twice)
	if both.w != nil {
		out.Schedule, out.Twice = both.t.schedule(), true
	}
	return out, nil
}

// untilTwice is how many steps it takes at most until a group that is free by the log runs a second time: grant,
// apply, lease and start.
const untilTwice = 6

type search struct {
	opt   Options
	form  form
	seen  map[uint64]struct{}
	taken map[step]bool
	steps int
}

// fresh reports whether a world was not seen yet.
func (s *search) fresh(w *world) bool {
	sum := s.form.sum(w)
	_, ok := s.seen[sum]
	if !ok {
		s.seen[sum] = struct{}{}
	}
	return !ok
}

// walk returns the nearest world that is bad, if there is one within depth steps. Worlds before the last step are
// looked at as they are found, and not kept: they are most of all.
func (s *search) walk(level []place, depth int, bad func(*world) bool) place {
	for _, p := range level {
		if bad(p.w) {
			return p
		}
		s.fresh(p.w)
	}
	for ; depth > 0 && len(level) > 0; depth-- {
		var next []place
		var near, far place
		for i, p := range level {
			level[i] = place{}
			s.successors(p, depth == 1, func(q place) {
				switch {
				case near.w != nil || depth == 1 && !bad(q.w):
				case bad(q.w):
					near = q
				case !s.fresh(q.w):
				case depth > 2:
					next = append(next, q)
				case far.w == nil:
					s.successors(q, true, func(r place) {
						if bad(r.w) {
							far = r
						}
					})
				}
			})
			if near.w != nil {
				return near
			}
		}
		if depth == 2 {
			return far
		}
		level = next
	}
	return place{}
}

// takes reports whether Options.Steps admits a step. The answer is cached, because formatting the step is expensive.
func (s *search) takes(st step) bool {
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

// successors yields what may follow; of what comes last only what may be bad.
func (s *search) successors(p place, last bool, yield func(place)) {
	k := walker{opt: s.opt, takes: s.takes}
	k.yield = func(st step, w *world) {
		if !s.takes(st) {
			return
		}
		s.steps++
		yield(place{w, &trace{from: p.t, step: st}})
	}
	if last {
		k.decisive(p.w)
	} else {
		k.next(p.w)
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
			return nil, errors.New(want + " cannot happen, but\n" + strings.Join(all, "\n"))
		}
		w = next
	}
	return w, nil
}
