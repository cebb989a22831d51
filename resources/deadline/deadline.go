// Package deadline ensures that an operation that the node's lease permits happens before the lease grant
// expires, or not at all.
package deadline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Timer makes the kernel kill this process if an operation does not finish by its deadline. Checking the clock
// is not enough, because a process may be stopped or descheduled between the check and the operation, and would
// then act too late. Timer uses timer_create(2) with SIGKILL.
//
// The zero Timer is ready to use. A Timer is not safe for concurrent use.
type Timer struct {
	id      int32
	created bool
}

// Margin is the minimum time that must remain for an operation to be attempted. It keeps a garbage collection
// or a busy machine from getting the process killed.
const Margin = 50 * time.Millisecond

// ErrLate means that too little time remains, so the operation must wait for a later grant of the lease.
var ErrLate = errors.New("the time allowed by the node's lease has expired")

// sigevent is struct sigevent of <asm-generic/siginfo.h>.
type sigevent struct {
	value  uint64
	signo  int32
	notify int32
	thread int32
	_      [44]byte
}

// RunBefore calls f, which must be quick, and returns its error. at is a CLOCK_BOOTTIME reading. If no more
// than Margin remains until then, RunBefore returns ErrLate without calling f. If f has not returned by then,
// the kernel kills the process.
func (d *Timer) RunBefore(at time.Duration, f func() error) error {
	defer createMarker()() // This precedes the check, so that it does not use up the margin.
	if Now()+Margin >= at {
		return ErrLate
	}
	if !d.created {
		if err := d.create(sigevent{signo: int32(unix.SIGKILL)}); err != nil { // notify is SIGEV_SIGNAL, which is 0.
			return err
		}
	}
	if err := d.arm(at); err != nil {
		return err
	}
	err := f()
	return errors.Join(err, d.set(0))
}

func (d *Timer) create(ev sigevent) error {
	if _, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ev)),
		uintptr(unsafe.Pointer(&d.id))); errno != 0 {
		return fmt.Errorf("cannot create the kernel timer that enforces the lease deadline: %w", errno)
	}
	d.created = true
	return nil
}

// arm starts the timer. A deadline that has already passed fires at once.
func (d *Timer) arm(at time.Duration) error {
	if err := d.set(at); err != nil {
		return fmt.Errorf("cannot set the kernel timer that enforces the lease deadline: %w", err)
	}
	return nil
}

// set arms the timer for the given time, or disarms it if at is 0.
func (d *Timer) set(at time.Duration) error {
	var spec struct{ interval, value unix.Timespec }
	spec.value = unix.NsecToTimespec(int64(at))
	if _, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(d.id), unix.TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// Close releases the kernel timer.
func (d *Timer) Close() {
	if d.created {
		_, _, _ = unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(d.id), 0, 0)
		d.created = false // The kernel may give the ID to another timer.
	}
}

// Now returns the current reading of CLOCK_BOOTTIME.
func Now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(fmt.Sprintf("cannot read CLOCK_BOOTTIME: %v", err)) // Linux has had this clock since 2.6.39.
	}
	return time.Duration(ts.Nano())
}

// markerPrefix begins the name of a file that exists while a Timer is armed, because a process cannot log its own SIGKILL.
const markerPrefix = "kill-timer-"

var markerDir atomic.Pointer[string]

// TrackKills makes every [Timer] of this process keep a file in dir while it is armed. It removes the files of an earlier process, and
// reports whether there were any. That process has then almost certainly been killed by its timer.
func TrackKills(dir string) (killed bool) {
	entries, _ := os.ReadDir(dir) // The files serve only for diagnosis.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), markerPrefix) {
			killed = true
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	markerDir.Store(&dir)
	return killed
}

// createMarker creates a file for TrackKills if it can, and returns a function that removes it.
func createMarker() (remove func()) {
	if dir := markerDir.Load(); dir != nil {
		if f, err := os.CreateTemp(*dir, markerPrefix); err == nil {
			_ = f.Close()
			return func() { _ = os.Remove(f.Name()) }
		}
	}
	return func() {}
}
