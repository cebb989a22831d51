package lease

import "time"

// Drill is what a drill of a watchdog has measured: how long the machine went on after the last feed, at that timeout.
// The zero value is none.
type Drill struct{ Timeout, Measured time.Duration }

// ScaledTo is what the drill says of another timeout of the same device, 0 for nothing: a timer that strikes at its second
// expiry does so whatever it is set to.
func (d Drill) ScaledTo(timeout time.Duration) time.Duration {
	if d.Timeout < time.Millisecond || d.Measured <= 0 || d.Timeout == timeout {
		return max(d.Measured, 0)
	}
	const ms = time.Millisecond // the product of two times in nanoseconds is too large
	product, divisor := (d.Measured+ms-1)/ms*(timeout/ms), d.Timeout/ms
	return (product + divisor - 1) / divisor * ms
}

// MaxResetDelay is Tw*: the longest real time from a feed to the stop of the machine, for a timeout as it was read back.
// times is how many timeouts the device's driver is known to take at most, margin what any may take longer. A drill
// outweighs the first, with 5 % more than it has measured; what does not grow with the timeout is within the margin.
func MaxResetDelay(timeout, margin time.Duration, times int, d Drill) time.Duration {
	measured := d.ScaledTo(timeout)
	if measured == 0 {
		return time.Duration(max(times, 1))*timeout + margin
	}
	measured += measured / 20
	if timeout < d.Timeout {
		measured += margin
	}
	return max(timeout+margin, measured)
}
