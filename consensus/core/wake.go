package core

import (
	"math"
	"time"
)

// maxStepInterval is the longest time between two steps, whatever the core is waiting for. It limits the cost
// of a wait that was not registered, and the time until a suspend of the machine is noticed.
const maxStepInterval = 500 * time.Millisecond

// NextWakeTime returns the time by which Step must be called again, with a Tick if there is no other event, because the
// core may have something to do then. A time in the past means immediately.
func (c *Core) NextWakeTime() time.Duration { return c.nextWake }

// stepInterval returns the longest time between two steps under the current timing. In a healthy cluster a
// heartbeat arrives within half of Timing.Warn anyway, so the interval costs nothing. It also ensures that a
// peer that was reachable when this process began to stall is not yet considered late when the stall is
// noticed.
func (s *shared) stepInterval() time.Duration { return min(s.timing.Warn/2, maxStepInterval) }

// resetWake sets the next wake time to its latest allowed value. The waits of the current step can only move it
// earlier.
func (s *shared) resetWake() { s.nextWake = s.now + s.stepInterval() }

// wakeLateness returns how long after the requested wake time the current step began.
func (s *shared) wakeLateness() time.Duration {
	if s.nextWake == 0 {
		return 0
	}
	return max(0, s.now-s.nextWake)
}

// reachedOrWakeAt reports whether the time at has come. If it has not, reachedOrWakeAt requests a step for that time.
// Every wait must use reachedOrWakeAt or a function that calls it, so that the core cannot sleep past the end of the
// wait.
func (s *shared) reachedOrWakeAt(at time.Duration) bool {
	if s.now >= at {
		return true
	}
	s.nextWake = min(s.nextWake, at)
	return false
}

// elapsedOrWake reports whether at least span has passed since the given time. Like reachedOrWakeAt, it registers the
// wait.
func (s *shared) elapsedOrWake(since, span time.Duration) bool {
	return s.reachedOrWakeAt(since + span)
}

// exceededOrWake reports whether more than span has passed since the given time. Like reachedOrWakeAt, it registers the
// wait.
func (s *shared) exceededOrWake(since, span time.Duration) bool {
	return s.reachedOrWakeAt(since + span + 1)
}

// wakeAt requests a step at each of the given times, and ignores those that have passed. It is used for timers
// that other packages keep on the same clock.
func (s *shared) wakeAt(moments ...time.Duration) {
	for _, at := range moments {
		s.reachedOrWakeAt(at)
	}
}

// wakeNow requests another step immediately. It is needed when a step has changed something that an earlier
// component of the same step depends on.
func (s *shared) wakeNow() { s.nextWake = s.now }

// earliestWakeOf calls f and returns the earliest wake time that f requested, or the largest possible time if
// it requested none.
func (s *shared) earliestWakeOf(f func()) time.Duration {
	was := s.nextWake
	s.nextWake = math.MaxInt64
	f()
	at := s.nextWake
	s.nextWake = min(was, at)
	return at
}

// timers lets a question compare times without requesting a step. The caller passes next to wakeAt.
type timers struct {
	now time.Duration
	// next is the earliest end of a wait that has not elapsed, or 0.
	next time.Duration
}

func (s *shared) newTimers() timers { return timers{now: s.now} }

// elapsed reports whether at least span has passed since the given time.
func (t *timers) elapsed(since, span time.Duration) bool {
	end := since + span
	if t.now < end && (t.next == 0 || end < t.next) {
		t.next = end
	}
	return t.now >= end
}
