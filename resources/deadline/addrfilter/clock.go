package addrfilter

import (
	"math"
	"time"

	"github.com/picket-ha/picket/resources/deadline"
)

// clock converts this process's CLOCK_BOOTTIME to that of bpf_ktime_get_boot_ns, which ignores time namespaces.
type clock struct {
	offset time.Duration // how far the process's clock is ahead
}

func readClock() (clock, error) {
	offset, err := deadline.ClockOffset()
	return clock{offset}, err
}

// toKernel saturates instead of overflowing.
func (c clock) toKernel(t time.Duration) time.Duration {
	switch {
	case t < c.offset:
		return 0
	case c.offset < 0 && t > math.MaxInt64+c.offset:
		return math.MaxInt64
	}
	return t - c.offset
}
