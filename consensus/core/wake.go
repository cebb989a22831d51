package core

import (
	"math"
	"time"
)

// maxStepInterval bounds the time between two steps, whatever core waits for: a wait that was forgotten costs this much, and a
// sleep of the machine is noticed after it.
const maxStepInterval = 500 * time.Millisecond

// Wake is the reading of the clock by which the next Step must come, at the latest with a Tick: core would then do
// something by itself. A moment that has passed means at once.
func (c *Core) Wake() time.Duration { return c.nextWake }

// stepInterval is the longest time between two steps. In peace a heartbeat comes before half of Warn is over, so it costs
// nothing; and a node that was heard when this process began to stand still is not even late when that is noticed.
func (s *shared) stepInterval() time.Duration { return min(s.timing.Warn/2, maxStepInterval) }

// resetWake begins the search for the moment at which something is to be done next.
func (s *shared) resetWake() { s.nextWake = s.now + s.stepInterval() }

// wakeDelay is by how much a step comes after the moment at which core wanted to be woken.
func (s *shared) wakeDelay() time.Duration {
	if s.nextWake == 0 {
		return 0
	}
	return max(0, s.now-s.nextWake)
}

// hasReached reports whether a moment has come; until it has, core wants to be woken then. Every wait ends by it, or by
// what stands on it: so none can be slept through.
func (s *shared) hasReached(at time.Duration) bool {
	if s.now >= at {
		return true
	}
	s.nextWake = min(s.nextWake, at)
	return false
}

// hasElapsed reports whether a time has passed since a reading.
func (s *shared) hasElapsed(since, span time.Duration) bool { return s.hasReached(since + span) }

// hasExceeded reports whether more than a time has passed since a reading.
func (s *shared) hasExceeded(since, span time.Duration) bool { return s.hasReached(since + span + 1) }

// wakeAt notes moments at which what others count by this clock changes; those that have passed are over.
func (s *shared) wakeAt(moments ...time.Duration) {
	for _, at := range moments {
		s.hasReached(at)
	}
}

// wakeNow wants another step at once: this one has changed what an earlier machine of it goes by.
func (s *shared) wakeNow() { s.nextWake = s.now }

// earliestWakeOf is the earliest moment that is awaited while f runs.
func (s *shared) earliestWakeOf(f func()) time.Duration {
	was := s.nextWake
	s.nextWake = math.MaxInt64
	f()
	at := s.nextWake
	s.nextWake = min(was, at)
	return at
}
