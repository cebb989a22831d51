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
