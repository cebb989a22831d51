package daemon

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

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
