package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/node"
	"github.com/picket-ha/picket/resources"
)

// A graceful stop takes as long as the services need to stop. If the cluster loses quorum without this node,
// that includes the services of the other nodes. Package consensus/core bounds each stop; this file only
// reports progress to the service manager.
const (
	// stopPollInterval is the time between two checks of a stop's progress.
	stopPollInterval = 5 * time.Second
	// stopExtension is the additional time that each successful check requests from the service manager. It
	// takes effect only once the stop has lasted for TimeoutStopSec; see EXTEND_TIMEOUT_USEC in sd_notify(3).
	stopExtension = 30 * time.Second
	// stopUnresponsiveTimeout is how long the node may fail to respond before the graceful stop is abandoned.
	stopUnresponsiveTimeout = 80 * time.Second
)

// stop hands over the node's groups and closes the node.
func (d *daemon) stop(n *node.Node) error {
	d.log.Info("shutting down gracefully; handing over this node's groups first")
	d.notifySystemdOrWarn("STOPPING=1")
	d.liveness.disableSystemdWatchdog() // from here on, superviseGracefulStop extends the timeout
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go d.superviseGracefulStop(ctx, cancel, n.View)
	clean := n.Shutdown(ctx)
	err := n.Close()
	if !clean {
		return errors.Join(errors.New("the node did not leave the cluster cleanly and may be fenced if it still had groups assigned"),
			err)
	}
	if d.watchdogDevice != nil && d.watchdogDevice.FD() >= 0 {
		h, text := d.watchdogDevice.Status(), "failed to disarm the watchdog; it will reset this machine"
		if h.CloseDisarms {
			text = "cannot verify that closing the device stops the watchdog; if it does not, it will reset this machine"
		}
		d.log.Error(text, "code", reason.WatchdogNotDisarmed, "device", h.Candidate.Path, "within", h.Timeout)
	}
	d.log.Info("left the cluster cleanly")
	return err
}

// superviseGracefulStop extends the service manager's stop timeout for as long as the node responds, and reports
// what the stop is waiting for. It calls giveUp if the node has not responded for stopUnresponsiveTimeout.
func (d *daemon) superviseGracefulStop(ctx context.Context, giveUp func(), view func(context.Context) (core.View, error)) {
	t := time.NewTicker(stopPollInterval)
	defer t.Stop()
	for lastResponse := time.Now(); ; {
		vctx, cancel := context.WithTimeout(ctx, stopPollInterval)
		v, err := view(vctx)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			lastResponse = time.Now()
			d.notifySystemdOrWarn(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", stopExtension.Microseconds()), "STATUS="+stopStatus(v))
		case time.Since(lastResponse) >= stopUnresponsiveTimeout:
			giveUp()
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// stopStatus describes what a graceful stop is waiting for.
func stopStatus(v core.View) string {
	var stopping []string
	for _, l := range v.Local {
		if l.Phase != resources.PhaseStopped || l.MayRun {
			stopping = append(stopping, string(l.Name))
		}
	}
	switch {
	case len(stopping) > 0:
		return "stopping " + strings.Join(stopping, ", ")
	case v.LeaveWaits != "":
		return "waiting for the other nodes to stop " + v.LeaveWaits + ", because the cluster loses quorum without this node"
	}
	return "leaving the cluster"
}

// resetMachine resets the machine immediately, without syncing or stopping anything.
//
// In the initial PID namespace, it uses SysRq (Documentation/admin-guide/sysrq.rst), which resets at once, and
// falls back to reboot(2). reboot(2) is worse because it first notifies the drivers, many of which then stop
// their watchdog (watchdog_stop_on_reboot) or extend it to two minutes (ipmi_watchdog), and then shuts down the
// devices. If one of them hung, the services would keep running beyond the watchdog bound.
//
// In any other PID namespace, it calls only reboot(2), which terminates that namespace's init process, so that
// a lab never resets its host.
func resetMachine(why string) error {
	var err error
	if inInitialPIDNamespace() {
		logResetToConsole(why)
		err = os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0)
	}
	return errors.Join(err, unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART))
}

// consoleTimeout is how long a reset waits for a slow console.
const consoleTimeout = 50 * time.Millisecond

// logResetToConsole writes the reason for a reset to the kernel log as a critical message, which reaches the
// consoles immediately. The journal also receives the reason, but rarely writes it to disk before the reset.
func logResetToConsole(why string) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		// Truncate the reason, because the kernel rejects a line that is longer than a log record
		// (devkmsg_write in kernel/printk/printk.c).
		// the reset proceeds regardless
		_ = os.WriteFile("/dev/kmsg", fmt.Appendf(nil, "<2>picket is resetting this machine: %.400s\n", why), 0)
	}()
	select {
	case <-done:
	case <-time.After(consoleTimeout):
	}
}

// initialPIDNamespace is the inode number of the kernel's initial PID namespace (PROC_PID_INIT_INO in
// include/linux/proc_ns.h).
const initialPIDNamespace = 0xEFFFFFFC

func inInitialPIDNamespace() bool {
	var st unix.Stat_t
	return unix.Stat("/proc/self/ns/pid", &st) == nil && st.Ino == initialPIDNamespace
}
