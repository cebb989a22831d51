package lease

import (
	"fmt"
	"time"
)

// packetAllowance is how long a packet that passed the filter just before the deadline may take to leave the machine.
const packetAllowance = 10 * time.Millisecond

// DeadlineWait returns the time from an owner's newest granted renewal until its kernel must have stopped answering for
// addresses that have the given deadline (consensus/DESIGN.md, rule 29). It allows for an owner whose clock is being slewed
// by a tenth, which is the most that the tick adjustment of adjtimex(2) permits.
func DeadlineWait(deadline time.Duration) time.Duration {
	x := deadline*10/9 + packetAllowance
	return (x + x/Rho + time.Millisecond).Truncate(time.Millisecond)
}

// DeadlineWaitFormula returns the calculation of DeadlineWait as text, for example "1.001 x (1.2s / 0.9 + 10ms)".
func DeadlineWaitFormula(deadline time.Duration) string {
	return fmt.Sprintf("1.%03d x (%v / 0.9 + %v)", 1000/Rho, deadline, packetAllowance)
}

// EnforcedDeadline returns the deadline that an owner must enforce while the log records one deadline and may at any moment
// record the next. Zero stands for no deadline.
func EnforcedDeadline(logged, next time.Duration) time.Duration {
	if logged == 0 || next == 0 {
		return max(logged, next)
	}
	return min(logged, next)
}

// Before returns a reading that is no earlier than an event whose age another clock has measured. That clock may have been
// slewed by a tenth.
func (r ClockReading) Before(age time.Duration) ClockReading {
	age = max(0, age-age/10)
	return ClockReading{r.Boot - age, r.Raw - age}
}

// Latest returns the later of the two readings on each clock.
func (r ClockReading) Latest(o ClockReading) ClockReading {
	return ClockReading{max(r.Boot, o.Boot), max(r.Raw, o.Raw)}
}

// SilenceAfter returns the time from a granted renewal until the kernel must drop the traffic of a resource with the given lifetime.
// enforced is the address deadline that the node enforces, or 0. Every wait for expiry is longer.
func SilenceAfter(lifetime, enforced time.Duration) time.Duration {
	return EnforcedDeadline(ServingWindow(lifetime), enforced)
}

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

// maxKernelDelay is how long an address may outlast its lifetime. The kernel checks lifetimes at most once a
// second, and its work queue adds a small delay. See ADDRCONF_TIMER_FUZZ_MAX in include/net/addrconf.h,
// check_lifetime in net/ipv4/devinet.c, and addrconf_verify_rtnl in net/ipv6/addrconf.c.
const maxKernelDelay = 1100 * time.Millisecond

// ExtensionWindow returns how long after a renewal was sent its lease grant may still be used to extend an
// address with the given lifetime. The owner enforces this limit with a kernel timer that kills its process
// (see resources/ip).
func ExtensionWindow(lifetime time.Duration) time.Duration { return lifetime * 3 / 20 }

// ExpiryWait returns E, the time from an owner's newest granted renewal until its addresses with the given
// lifetime must have expired, whatever has happened to its daemon. It covers the last extension, the lifetime
// and the kernel's delay (consensus/DESIGN.md, "Address expiry"). It returns 0 if lifetime is not positive.
//
//	E = (1 + 1/Rho) x (ExtensionWindow(lifetime) + lifetime + 1.1s), rounded up
func ExpiryWait(lifetime time.Duration) time.Duration {
	if lifetime <= 0 {
		return 0
	}
	x := ExtensionWindow(lifetime) + lifetime + maxKernelDelay
	return x + (x+Rho-1)/Rho
}

// ServingWindow returns how long after a granted renewal was sent its owner may tell load balancers that it serves a group
// whose resources expire with the given lifetime. The result is at least a tenth shorter than ExpiryWait, which allows
// for an owner whose clock is being slewed (consensus/DESIGN.md, rule 27).
func ServingWindow(lifetime time.Duration) time.Duration { return lifetime + time.Second }

// ExpiryWaitFormula returns the calculation of ExpiryWait as text, for example "1.001 x (300ms + 2s + 1.1s)".
func ExpiryWaitFormula(lifetime time.Duration) string {
	return fmt.Sprintf("1.%03d x (%v + %v + %v)", 1000/Rho, ExtensionWindow(lifetime), lifetime, maxKernelDelay)
}
