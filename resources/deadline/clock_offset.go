package deadline

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// ClockOffset returns how far Now is ahead of the clock of eBPF programs, which ignores time namespaces.
func ClockOffset() (time.Duration, error) {
	text, err := os.ReadFile("/proc/self/timens_offsets")
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil // the kernel has no time namespaces
	}
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		var sec, nsec time.Duration
		if _, err := fmt.Sscanf(line, "boottime %d %d", &sec, &nsec); err == nil {
			return sec*time.Second + nsec, nil
		}
	}
	return 0, fmt.Errorf("/proc/self/timens_offsets has no offset for the boot-time clock: %q", text)
}
