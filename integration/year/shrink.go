package main

import (
	"slices"
	"time"
)

// shrink finds a short story that still fails, from one that does. It plays stories by fails, and no more than tries.
//
// It begins with the last week alone, since each week ends with all being well, and takes earlier ones only where that
// does not fail. Then it leaves out ever smaller parts (Zeller and Hildebrandt's ddmin), and at last time in which nothing
// happens. The result is false where the story did not fail again.
func shrink(s scenario, lastWeek scenario, tries int, fails func(scenario) bool) (scenario, bool) {
	try := func(s scenario) bool {
		tries--
		return tries >= 0 && s.countEvents() > 0 && fails(s)
	}
	failsAlone := try(lastWeek)
	switch {
	case failsAlone || try(lastWeek): // a race may need a second play
		s = lastWeek
	case len(s.weeks) == 1 || !try(s):
		return lastWeek, false
	}
	for size := (s.countEvents() + 1) / 2; size > 0 && tries > 0; {
		before := s.countEvents()
		for from := 0; from < s.countEvents(); {
			if smaller := s.withoutEvents(from, from+size); try(smaller) {
				s = smaller
			} else {
				from += size
			}
		}
		if size > 1 || s.countEvents() == before {
			size /= 2
		}
	}
	unplaced := s
	unplaced.placement = nil
	if len(s.placement) > 0 && try(unplaced) {
		s = unplaced
	}
	if trimmed := s.withoutIdleStart(); trimmed.String() != s.String() && try(trimmed) {
		s = trimmed
	}
	return s, true
}

// withoutEvents is the story without some of its events, counted through all weeks.
func (s scenario) withoutEvents(from, to int) scenario {
	var weeks []week
	i := 0
	for _, w := range s.weeks {
		w = slices.DeleteFunc(slices.Clone(w), func(event) bool { i++; return i > from && i <= to })
		if len(w) > 0 {
			weeks = append(weeks, w)
		}
	}
	s.weeks = weeks
	return s
}

// withoutIdleStart is the story with each week beginning after a second.
func (s scenario) withoutIdleStart() scenario {
	s.weeks = slices.Clone(s.weeks)
	for i, w := range s.weeks {
		idle := max(w[0].at-time.Second, 0)
		s.weeks[i] = slices.Clone(w)
		for j := range w {
			s.weeks[i][j].at -= idle
		}
	}
	return s
}
