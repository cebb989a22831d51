package lease

import "time"

// Drill is the result of a watchdog drill. Measured is how long the machine kept running after the last feed,
// with the watchdog set to Timeout. The zero value means that there has been no drill.
type Drill struct{ Timeout, Measured time.Duration }

// ScaledTo returns the measurement scaled to another timeout of the same device, or 0 if there is no
// measurement. It scales in proportion, because a watchdog that resets the machine at its second expiry does so
// with any timeout.
func (d Drill) ScaledTo(timeout time.Duration) time.Duration {
	if d.Timeout < time.Millisecond || d.Measured <= 0 || d.Timeout == timeout {
		return max(d.Measured, 0)
	}
	const ms = time.Millisecond // the product of two durations in nanoseconds would overflow
	product, divisor := (d.Measured+ms-1)/ms*(timeout/ms), d.Timeout/ms
	return (product + divisor - 1) / divisor * ms
}

// MaxResetDelay returns Tw*, the longest real time from a feed until the machine stops. timeout is the value
// that was read back from the device. times is the maximum number of timeouts that the device's driver is known
// to take, and margin is the additional delay that is allowed for any device.
//
// If there has been a drill, its measurement plus 5% replaces the estimate from times, but the result is never
// less than timeout plus margin. If the measurement is scaled down to a shorter timeout, margin is added to
// cover the part of the delay that does not shrink with the timeout.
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
