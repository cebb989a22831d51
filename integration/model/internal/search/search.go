// Package search implements the breadth-first search that the models share.
package search

import "slices"

// Unlimited is a depth that lets a search run until it finds no new state.
const Unlimited = 1 << 30

// A Graph describes a model with states of type S and steps of type A.
type Graph[S, A any] struct {
	// Next yields the successors of a state. If last is set, they end the schedule, and Next may omit those that cannot be bad.
	Next func(s S, last bool, yield func(A, S))
	// Hash identifies a state. States with the same hash are visited once.
	Hash func(S) uint64
	// Bad reports whether a state violates a property.
	Bad func(S) bool
}

// Stats describes how much of a model a search has covered.
type Stats struct {
	// States counts distinct states. Those that are first reached at the depth limit are checked but not counted.
	States int
	// Steps counts the steps that were taken.
	Steps int
	// Depth is the length up to which every schedule was checked.
	Depth int
	// Complete reports whether every reachable state was visited, so that longer schedules would add nothing.
	Complete bool
}

// A Path is a shortest schedule that leads to a bad state.
type Path[S, A any] struct {
	Start int // index of the initial state
	Steps []A
	End   S
}

// A trace records how a state was reached. It does not keep earlier states alive.
type trace[A any] struct {
	prev  *trace[A] // nil for an initial state
	step  A
	start int
}

// An item is a queued state together with the way in which it was reached.
type item[S, A any] struct {
	state S
	trace *trace[A]
}

func (it item[S, A]) successor(step A, s S) item[S, A] {
	return item[S, A]{s, &trace[A]{prev: it.trace, step: step, start: it.trace.start}}
}

func (it item[S, A]) path() *Path[S, A] {
	p := &Path[S, A]{Start: it.trace.start, End: it.state}
	for t := it.trace; t.prev != nil; t = t.prev {
		p.Steps = append(p.Steps, t.step)
	}
	slices.Reverse(p.Steps)
	return p
}

// A searcher holds the state of one search.
type searcher[S, A any] struct {
	Graph[S, A]
	stats Stats
	seen  map[uint64]struct{}
}

// Search checks every schedule of up to depth steps from the initial states. The path is nil if no state is bad.
func (g Graph[S, A]) Search(initial []S, depth int) (Stats, *Path[S, A]) {
	s := searcher[S, A]{Graph: g, seen: map[uint64]struct{}{}}
	path := s.run(initial, depth)
	s.stats.States = len(s.seen)
	return s.stats, path
}

func (s *searcher[S, A]) run(initial []S, depth int) *Path[S, A] {
	var level []item[S, A]
	for i, state := range initial {
		it := item[S, A]{state, &trace[A]{start: i}}
		if s.Bad(state) {
			return it.path()
		}
		s.visit(state)
		level = append(level, it)
	}
	for ; s.stats.Depth < depth; s.stats.Depth++ {
		remaining := depth - s.stats.Depth
		var next []item[S, A]
		var deeper *Path[S, A]
		for i, it := range level {
			level[i] = item[S, A]{}
			// The states just before the last step are the most numerous, so they are expanded immediately
			// instead of being queued.
			path := s.expand(it, remaining == 1, func(fresh item[S, A]) {
				if remaining > 2 {
					next = append(next, fresh)
				} else if deeper == nil {
					deeper = s.expand(fresh, true, nil)
				}
			})
			if path != nil {
				return path
			}
		}
		if remaining <= 2 {
			if s.stats.Depth = depth; deeper != nil {
				s.stats.Depth--
			}
			return deeper
		}
		if level = next; len(level) == 0 {
			s.stats.Complete = true
			break
		}
	}
	return nil
}

// expand returns the path to the first bad successor of a state, or nil. Unless last is set, it calls onNew for
// each successor that has not been visited before.
func (s *searcher[S, A]) expand(it item[S, A], last bool, onNew func(item[S, A])) (path *Path[S, A]) {
	s.Next(it.state, last, func(step A, state S) {
		s.stats.Steps++
		switch {
		case path != nil:
		case s.Bad(state):
			path = it.successor(step, state).path()
		case !last && s.visit(state):
			onNew(it.successor(step, state))
		}
	})
	return path
}

// visit records a state and reports whether it is new.
func (s *searcher[S, A]) visit(state S) bool {
	n := len(s.seen)
	s.seen[s.Hash(state)] = struct{}{}
	return len(s.seen) > n
}
