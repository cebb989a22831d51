// Package nonblock makes the frequent system calls of an idle daemon without notifying the Go scheduler.
//
// An ordinary system call wakes the runtime's monitor thread, which then polls every 20 µs, about 50 times, in case the
// call blocks (sysmon in runtime/proc.go). That costs far more than sending a heartbeat. Only calls that never wait belong
// here, because the runtime cannot run other goroutines in their place. See DESIGN.md.
package nonblock

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ReadClock returns the time of a clock such as unix.CLOCK_BOOTTIME (clock_gettime(2)).
func ReadClock(clock int32) (time.Duration, error) {
	var ts unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		return 0, os.NewSyscallError("clock_gettime", errno)
	}
	return time.Duration(ts.Nano()), nil
}
