package main

import (
	"slices"
	"time"
)

// shrink reduces the failing scenario s to a short one that still fails. It calls fails to run a candidate, at
// most tries times.
//
// It first tries lastWeek alone, because every week ends with a healthy cluster, and includes the earlier weeks
// only if that does not fail. It then removes ever smaller ranges of events (Zeller and Hildebrandt's ddmin),
// and finally the initial placement and idle time. The second result is false if the failure could not be
// reproduced.
func shrink(s scenario, lastWeek scenario, tries int, fails func(scenario) bool) (scenario, bool) {
	try := func(s scenario) bool {
		tries--
		return tries >= 0 && s.countEvents() > 0 && fails(s)
	}
	failsAlone := try(lastWeek)
	switch {
	case failsAlone || try(lastWeek): // A race may need a second run.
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

// withoutEvents returns s without the events whose indexes, counted across all weeks, are in [from, to). It
// drops weeks that become empty.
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

// withoutIdleStart returns s with each week shifted so that its first event occurs after at most one second.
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
