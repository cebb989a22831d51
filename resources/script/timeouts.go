package script

import (
	"context"
	"time"
)

// DefaultTimeout is the time that systemd gives an init script for a start, and for a stop: TimeoutSec=5min in the units that
// its sysv-generator makes of them (src/sysv-generator/sysv-generator.c). Heartbeat gave its scripts any time.
const DefaultTimeout = 5 * time.Minute

// Least is the time that systemd would give the script: neither the header of an init script (LSB 5.0, 22.3) nor
// Heartbeat can say what it needs.
func (s *Script) Least(context.Context) (start, stop time.Duration) {
	return DefaultTimeout, DefaultTimeout
}
