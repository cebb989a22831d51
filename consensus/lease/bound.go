package lease

import (
	"fmt"
	"time"
)

// Rho is the largest rate by which the clock that waits may run faster than the clock that the target's
// watchdog counts with: one part in a thousand. Crystals differ by less than 100 parts in a million
// (adjtimex(2) slews by at most 500 more, and CLOCK_MONOTONIC_RAW is not slewed at all).
const Rho = 1000

// WatchdogBound is W: how long after a voter applied the newest tick of a boot nothing of that boot can run any more,
// where its hardware watchdog is fed by grants of renewals only (consensus/DESIGN.md, "The watchdog bound").
//
//	W = (1 + 1/Rho) x ((2 + c) x longest + drain), rounded up
//
// longest is Tw*: the longest real time from a feed to the stop of the machine. drain is how long writes on
// their way may still land. c is the feed that the kernel gives when the last descriptor is closed without
// the magic character: 0 where held says that another process keeps one open, and 1 otherwise. It is 0 where
// longest is not positive: no bound, not a short one.
func WatchdogBound(longest, drain time.Duration, held bool) time.Duration {
	if longest <= 0 || drain < 0 {
		return 0
	}
	x := timeoutsInBound(held)*longest + drain
	return x + (x+Rho-1)/Rho
}

// WatchdogBoundFormula spells the arithmetic of Bound out: "1.001 x (3 x 4s + 1s)".
func WatchdogBoundFormula(longest, drain time.Duration, held bool) string {
	return fmt.Sprintf("1.%03d x (%d x %v + %v)", 1000/Rho, timeoutsInBound(held), longest, drain)
}

func timeoutsInBound(held bool) time.Duration {
	if held {
		return 2
	}
	return 3
}
