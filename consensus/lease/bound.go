package lease

import (
	"fmt"
	"time"
)

// Rho bounds the clock drift that the waits allow for: the waiting node's clock may run faster than the clock
// of the target's watchdog by at most one part in Rho. Crystals differ by less than 100 parts per million.
// adjtimex(2) slews a clock by at most another 500, and CLOCK_MONOTONIC_RAW is not slewed at all.
const Rho = 1000

// WatchdogBound returns W, the time after which a boot that gets no more lease grants must have been stopped by
// its watchdog, provided that only lease grants feed the watchdog. consensus/DESIGN.md, "The watchdog bound",
// has the proof and defines the start of the wait.
//
//	W = (1 + 1/Rho) x (3 x longest + drain), rounded up
//
// longest is Tw*, the longest real time from a feed until the machine stops (see MaxResetDelay). drain is how
// long writes in flight may take to reach storage. If longest is not positive or drain is negative, the result
// is 0, which means that there is no bound, not that the bound is short.
//
// One of the three periods covers the feed that the kernel performs when the last descriptor of the device is
// closed. held omits that period, and is false for every watchdog that a node declares today. It dates from the
// first release, which assumed that a duplicate descriptor in PID 1 prevents this feed, although PID 1 closes
// its duplicate during shutdown. The parameter remains so that log entries from that release still produce the
// same state.
func WatchdogBound(longest, drain time.Duration, held bool) time.Duration {
	if longest <= 0 || drain < 0 {
		return 0
	}
	x := timeoutsInBound(held)*longest + drain
	return x + (x+Rho-1)/Rho
}

// WatchdogBoundFormula returns the calculation of WatchdogBound as text, for example "1.001 x (3 x 4s + 1s)".
func WatchdogBoundFormula(longest, drain time.Duration, held bool) string {
	return fmt.Sprintf("1.%03d x (%d x %v + %v)", 1000/Rho, timeoutsInBound(held), longest, drain)
}

// timeoutsInBound returns the factor of Tw* in WatchdogBound.
func timeoutsInBound(held bool) time.Duration {
	if held {
		return 2
	}
	return 3
}
