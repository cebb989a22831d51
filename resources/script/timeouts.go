package script

import (
	"context"
	"time"
)

// DefaultTimeout is the time that systemd allows an init script for a start or a stop: its sysv-generator
// writes TimeoutSec=5min into the units that it generates (see src/sysv-generator/sysv-generator.c in systemd).
// Heartbeat set no limit for its scripts.
const DefaultTimeout = 5 * time.Minute

// Least implements [resources.TimeoutAdvisor]. It always returns [DefaultTimeout], because neither the header
// of an init script (LSB 5.0, section 22.3) nor a Heartbeat script can declare a timeout.
func (s *Script) Least(context.Context) (start, stop time.Duration, err error) {
	return DefaultTimeout, DefaultTimeout, nil
}
