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
func shrink(s story, lastWeek story, tries int, fails func(story) bool) (story, bool) {
	try := func(s story) bool {
		tries--
		return tries >= 0 && s.events() > 0 && fails(s)
	}
	alone := try(lastWeek)
	switch {
	case alone || try(lastWeek): // a race may need a second play
		s = lastWeek
	case len(s.weeks) == 1 || !try(s):
		return lastWeek, false
	}
	for size := (s.events() + 1) / 2; size > 0 && tries > 0; {
		before := s.events()
		for from := 0; from < s.events(); {
			if less := s.without(from, from+size); try(less) {
				s = less
			} else {
				from += size
			}
		}
		if size > 1 || s.events() == before {
			size /= 2
		}
	}
	plain := s
	plain.placed = nil
	if len(s.placed) > 0 && try(plain) {
		s = plain
	}
	if sooner := s.sooner(); sooner.String() != s.String() && try(sooner) {
		s = sooner
	}
	return s, true
}

// without is the story without some of its events, counted through all weeks.
func (s story) without(from, to int) story {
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

// sooner is the story with each week beginning after a second.
func (s story) sooner() story {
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
