package daemon

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"
)

// liveness tells the service manager that the node's main loop runs. When it hangs, the manager ends the process and
// starts another, which takes over the services (WatchdogSec= in picket.service). The daemon sets the timeout with each
// message, by the cluster's timing (WATCHDOG_USEC= of sd_notify(3)), and never above the unit's.
type liveness struct {
	maxTimeout time.Duration // of the unit
	mu         sync.Mutex
	stopped    bool // the node ends: its loop will turn no more
}

// newLiveness returns nil where no service manager watches this process (sd_watchdog_enabled(3)).
func newLiveness() *liveness {
	usec, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	pid := os.Getenv("WATCHDOG_PID")
	if err != nil || usec <= 0 || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return nil
	}
	return &liveness{maxTimeout: time.Duration(usec) * time.Microsecond}
}

// reporter is node.Options.Turns.
func (a *liveness) reporter() func(time.Duration) {
	if a == nil {
		return nil
	}
	return func(within time.Duration) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !a.stopped {
			// It does not wait: the loop would stand still for a manager that hangs. The next word says the same.
			_ = sendNotification(false, -1, "WATCHDOG=1", fmt.Sprintf("WATCHDOG_USEC=%d", min(within, a.maxTimeout).Microseconds()))
		}
	}
}

// stop ends the watch. The next node's first message begins it again; a program of another version that replaces this
// one may never send any.
func (a *liveness) stop() {
	if a == nil {
		return
	}
	a.mu.Lock()
	a.stopped = true
	a.mu.Unlock()
	_ = sendNotification(true, -1, "WATCHDOG_USEC=0") // a manager that hangs ends nobody
}
