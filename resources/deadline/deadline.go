// Package deadline makes sure that what a grant of the lease allows is done in time, or not at all.
package deadline

import (
	"errors"
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Timer has the kernel kill this process if it does not get something done in time. A process may be stopped, or not
// scheduled, between a look at the clock and the next call, and would then act too late (timer_create(2), SIGKILL). The
// zero Timer is ready; one goroutine at a time uses it.
type Timer struct {
	id      int32
	created bool
}

// Margin is the least time that must be left for an operation: a garbage collection, or a busy machine, must not cost
// the process its life.
const Margin = 50 * time.Millisecond

// ErrLate says that only a later grant allows the operation.
var ErrLate = errors.New("the time allowed by the node's lease has expired")

// sigevent is struct sigevent of <asm-generic/siginfo.h>.
type sigevent struct {
	value  uint64
	signo  int32
	notify int32
	_      [48]byte
}

// RunBefore calls f, which must be quick, before a reading of CLOCK_BOOTTIME, or not at all.
func (d *Timer) RunBefore(at time.Duration, f func() error) error {
	if Now()+Margin >= at {
		return ErrLate
	}
	if !d.created {
		ev := sigevent{signo: int32(unix.SIGKILL)} // SIGEV_SIGNAL is 0
		if _, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ev)),
			uintptr(unsafe.Pointer(&d.id))); errno != 0 {
			return fmt.Errorf("cannot create the kernel timer that enforces the lease deadline: %w", errno)
		}
		d.created = true
	}
	if err := d.set(at); err != nil { // one that is over already fires at once
		return fmt.Errorf("cannot set the kernel timer that enforces the lease deadline: %w", err)
	}
	err := f()
	return errors.Join(err, d.set(0))
}

// set arms the timer, or disarms it.
func (d *Timer) set(at time.Duration) error {
	var spec struct{ interval, value unix.Timespec }
	spec.value = unix.NsecToTimespec(int64(at))
	if _, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(d.id), unix.TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// Close gives the timer back to the kernel.
func (d *Timer) Close() {
	if d.created {
		_, _, _ = unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(d.id), 0, 0)
	}
}

// Now reads CLOCK_BOOTTIME.
func Now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(fmt.Sprintf("cannot read CLOCK_BOOTTIME: %v", err)) // Linux has it since 2.6.39
	}
	return time.Duration(ts.Nano())
}
