package addrfilter

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"time"
)

// clock converts this process's CLOCK_BOOTTIME to that of bpf_ktime_get_boot_ns, which ignores time namespaces.
type clock struct {
	offset time.Duration // how far the process's clock is ahead
}

func readClock() (clock, error) {
	text, err := os.ReadFile("/proc/self/timens_offsets")
	if errors.Is(err, os.ErrNotExist) {
		return clock{}, nil // the kernel has no time namespaces
	}
	if err != nil {
		return clock{}, err
	}
	for line := range strings.Lines(string(text)) {
		var sec, nsec time.Duration
		if _, err := fmt.Sscanf(line, "boottime %d %d", &sec, &nsec); err == nil {
			return clock{offset: sec*time.Second + nsec}, nil
		}
	}
	return clock{}, fmt.Errorf("/proc/self/timens_offsets has no offset for the boot-time clock: %q", text)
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
