package systemd

import (
	"context"
	"errors"
	"time"
)

// Least returns what the unit itself gives a start and a stop (TimeoutStartUSec, TimeoutStopUSec;
// systemd.service(5)): with less, picket would call failed what systemd still waits for. Of a unit that stands for
// others it is the longest of theirs. Zero stands for where nothing is known: no such unit, or a systemd that does not
// answer.
func (u *Unit) Least(ctx context.Context) (start, stop time.Duration) {
	l := &reconnectingManager{dial: u.opt.Dial}
	defer l.Close()
	p, err := l.Unit(ctx, u.opt.Unit)
	if err != nil || p.LoadState != "loaded" {
		return 0, 0
	}
	f, err := u.loadFamily(ctx, l, p)
	if err != nil {
		return 0, 0
	}
	for _, p := range f.requiredServices() {
		up, down, err := l.Limits(ctx, p.ID)
		if err != nil || p.isWrapper {
			continue
		}
		start, stop = max(start, up), max(stop, down)
	}
	return start, stop
}

// Limits reads both.
func (b dbusManager) Limits(ctx context.Context, name string) (start, stop time.Duration, err error) {
	var up, down uint64
	err = errors.Join(getProperty(ctx, b, name, "TimeoutStartUSec", serviceProperty, &up),
		getProperty(ctx, b, name, "TimeoutStopUSec", serviceProperty, &down))
	return timeoutFromMicroseconds(up), timeoutFromMicroseconds(down), err
}

// maxUnitTimeout is what a unit gets that is never to be cut off, or after an hour (postgresql@.service of Debian): one that
// hangs would keep its group down for so long. A stop that writes gets more (resources.ErrAdvancing).
const maxUnitTimeout = 15 * time.Minute

// timeoutFromMicroseconds turns microseconds of systemd into a duration. All bits set is USEC_INFINITY (src/basic/time-util.h).
func timeoutFromMicroseconds(usec uint64) time.Duration {
	if usec > uint64(maxUnitTimeout/time.Microsecond) {
		return maxUnitTimeout
	}
	return time.Duration(usec) * time.Microsecond
}
