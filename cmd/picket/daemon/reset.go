package daemon

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// resetMachine ends this machine at once, without syncing or stopping anything. In the kernel's first pid namespace
// sysrq does it (Documentation/admin-guide/sysrq.rst): it resets on the spot. reboot(2) first tells the drivers,
// of which many then stop their watchdog (watchdog_stop_on_reboot) or give it two minutes (ipmi_watchdog), and
// shuts the devices down: where one of them hangs, what runs would outlive the bound. In any other pid namespace
// reboot(2) ends that namespace's init only, so that a lab never resets its host.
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

// logResetToConsole puts the reason of a reset into the kernel's log as a critical message, which goes to the consoles at
// once. The journal has it too, but seldom on its disk by the time of the reset.
func logResetToConsole(why string) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		// A line that is longer than a record is refused (devkmsg_write in kernel/printk/printk.c).
		_ = os.WriteFile("/dev/kmsg", fmt.Appendf(nil, "<2>picket is resetting this machine: %.400s\n", why), 0) // the reset is due anyway
	}()
	select {
	case <-done:
	case <-time.After(consoleTimeout):
	}
}

// initialPIDNamespace is the inode of the kernel's first pid namespace (PROC_PID_INIT_INO,
// include/linux/proc_ns.h).
const initialPIDNamespace = 0xEFFFFFFC

func inInitialPIDNamespace() bool {
	var st unix.Stat_t
	return unix.Stat("/proc/self/ns/pid", &st) == nil && st.Ino == initialPIDNamespace
}
