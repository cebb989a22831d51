package cluster

import (
	"context"
	"time"
)

// Every calls do once per interval until ctx ends, and then returns nil. The first call happens after the first
// interval. Intervals are aligned as in RunLoop.
func Every(ctx context.Context, interval time.Duration, do func()) error {
	return RunLoop(ctx, nil, func(first bool) time.Duration {
		if !first {
			do()
		}
		return interval
	})
}

// RunLoop calls do immediately, and then again whenever wake receives a value or the pause that do returned has
// elapsed. It returns nil when ctx ends.
//
// A pause of a second or more is adjusted to end on a full second of the clock. All loops then run at the same
// moment, so that an idle machine wakes up once for all of them instead of once for each.
func RunLoop(ctx context.Context, wake <-chan struct{}, do func(first bool) time.Duration) error {
	t := time.NewTimer(0)
	defer t.Stop()
	for first := true; ; first = false {
		t.Reset(alignToSecond(do(first), time.Now()))
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		case <-wake:
		}
	}
}

// alignToSecond adjusts a pause that begins now so that it ends on the nearest full second. It does not change
// a pause of less than a second.
func alignToSecond(pause time.Duration, now time.Time) time.Duration {
	if pause < time.Second {
		return pause
	}
	end := now.Add(pause)
	return pause + end.Round(time.Second).Sub(end)
}

// Wake wakes a RunLoop without blocking. The channel must have a capacity of one.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
