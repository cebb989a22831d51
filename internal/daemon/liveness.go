package daemon

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"
)

// liveness reports to the service manager that the node's main loop is running. If the loop hangs, the manager
// kills the process and starts a new one, which takes over the running services; see WatchdogSec= in
// picket.service.
//
// Each message also sets the timeout according to the cluster's timing, but never above the unit's own; see
// WATCHDOG_USEC= in sd_notify(3). The methods accept a nil receiver.
type liveness struct {
	maxTimeout time.Duration // the timeout of the unit
	mu         sync.Mutex
	stopped    bool // the node is closing, so its loop will stop reporting
}

// newLiveness returns a liveness, or nil if no service manager is watching this process; see
// sd_watchdog_enabled(3).
func newLiveness() *liveness {
	usec, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	pid := os.Getenv("WATCHDOG_PID")
	if err != nil || usec <= 0 || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return nil
	}
	return &liveness{maxTimeout: time.Duration(usec) * time.Microsecond}
}

// keepaliveCallback returns the callback for node.Options.Turns, or nil if a is nil.
func (a *liveness) keepaliveCallback() func(time.Duration) {
	if a == nil {
		return nil
	}
	return func(within time.Duration) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !a.stopped {
			// Do not wait, because a hung service manager would stall the loop. If the message is lost, the
			// next one repeats it.
			_ = sendNotification(false, -1, "WATCHDOG=1", fmt.Sprintf("WATCHDOG_USEC=%d", min(within, a.maxTimeout).Microseconds()))
		}
	}
}

// disableSystemdWatchdog disables the service manager's watchdog, because another version of the program may replace this one and
// never report. The first report of the next node enables it again.
func (a *liveness) disableSystemdWatchdog() {
	if a == nil {
		return
	}
	a.mu.Lock()
	a.stopped = true
	a.mu.Unlock()
	_ = sendNotification(true, -1, "WATCHDOG_USEC=0") // a hung service manager cannot kill the process either
}
