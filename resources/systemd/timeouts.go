package systemd

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Least implements [resources.TimeoutAdvisor]. It returns the unit's own start and stop timeouts
// (TimeoutStartUSec and TimeoutStopUSec; see systemd.service(5)), capped at 15 minutes. With shorter timeouts,
// picket would report a failure while systemd is still waiting. If the unit has other required services, Least
// returns the longest of their timeouts.
func (u *Unit) Least(ctx context.Context) (start, stop time.Duration, err error) {
	l := &reconnectingManager{dial: u.opt.Dial}
	defer l.Close()
	p, err := l.Unit(ctx, u.opt.Unit)
	if err != nil {
		return 0, 0, err
	}
	if p.LoadState != "loaded" {
		return 0, 0, fmt.Errorf("the load state of %s is %s", u.opt.Unit, p.LoadState)
	}
	f, err := u.loadFamily(ctx, l, p)
	if err != nil {
		return 0, 0, err
	}
	for _, p := range f.requiredServices() {
		if p.isWrapper {
			continue
		}
		up, down, err := l.Limits(ctx, p.ID)
		if err != nil {
			return 0, 0, err
		}
		start, stop = max(start, up), max(stop, down)
	}
	return start, stop, nil
}

// Limits returns the start and stop timeouts of a service, capped at maxUnitTimeout.
func (b dbusManager) Limits(ctx context.Context, name string) (start, stop time.Duration, err error) {
	var up, down uint64
	err = errors.Join(getProperty(ctx, b, name, "TimeoutStartUSec", serviceProperty, &up),
		getProperty(ctx, b, name, "TimeoutStopUSec", serviceProperty, &down))
	return timeoutFromMicroseconds(up), timeoutFromMicroseconds(down), err
}

// maxUnitTimeout caps the timeouts of a unit. Some units have no timeout, or one of an hour (Debian's
// postgresql@.service), and a hung unit would keep its group down for that long. A stop that is still writing
// to disk gets more time; see [resources.ErrAdvancing].
const maxUnitTimeout = 15 * time.Minute

// timeoutFromMicroseconds converts a systemd timeout into a duration of at most maxUnitTimeout. systemd
// represents infinity by setting all bits (USEC_INFINITY in src/basic/time-util.h).
func timeoutFromMicroseconds(usec uint64) time.Duration {
	if usec > uint64(maxUnitTimeout/time.Microsecond) {
		return maxUnitTimeout
	}
	return time.Duration(usec) * time.Microsecond
}
