//go:build amd64 || arm64

package deadline

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A kernel timer sends a signal to the writing thread at the deadline, and the signal's handler sets the length of the write to
// zero. The kernel runs a handler before it lets the thread execute another instruction, so a thread that was stopped or
// descheduled until after the deadline writes nothing. SIGKILL takes effect at the same point. A handler in Go would run on
// another goroutine, and too late. An ioctl is canceled in the same way, by making its argument invalid.

// cancellation tells the handler to store value in word. The assembly code depends on its layout.
type cancellation struct {
	word  *uint64
	value uint64
}

// cancelHandler and signalReturn are the addresses of functions in assembly language. The handler of a timer's signal performs
// the cancellation to which the signal's value points. signalReturn is 0 if the kernel supplies that function.
var cancelHandler, signalReturn uintptr

// sigaction is struct sigaction of <asm/signal.h>.
type sigaction struct {
	handler, flags, restorer uintptr
	mask                     uint64
}

// These constants are from <asm/signal.h> and <asm-generic/siginfo.h>.
const (
	saSiginfo     = 0x4
	saRestorer    = 0x4000000
	saOnstack     = 0x8000000
	saRestart     = 0x10000000
	sigevThreadID = 4
)

// writeOrCancel calls beforeWrite, with which tests stall it, when the timer is armed.
func writeOrCancel(at time.Duration, fd int, b []byte, beforeWrite func()) (int, error) {
	vector := &unix.Iovec{Base: unsafe.SliceData(b), Len: uint64(len(b))}
	n, err := callOrCancel(at, &cancellation{&vector.Len, 0}, func() (uintptr, error) {
		beforeWrite()
		return syscallResult(unix.Syscall(unix.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(vector)), 1))
	})
	if err == nil && n == 0 && len(b) > 0 {
		return 0, ErrLate
	}
	return int(n), err
}

func runOrCancel(at time.Duration, invalid InvalidArgument, call func() (uintptr, error)) (uintptr, error) {
	n, err := callOrCancel(at, &cancellation{invalid.Word, invalid.Value}, call)
	if errors.Is(err, invalid.Errno) && atomic.LoadUint64(invalid.Word) == invalid.Value {
		return 0, ErrLate
	}
	return n, err
}

// callOrCancel runs call on a thread that performs the cancellation at the given time.
func callOrCancel(at time.Duration, c *cancellation, call func() (uintptr, error)) (uintptr, error) {
	// Pinning keeps both objects off the goroutine's stack, which can move.
	var pinner runtime.Pinner
	pinner.Pin(c)
	pinner.Pin(c.word)
	defer pinner.Unpin()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	if err := enableCancelSignal(); err != nil {
		return 0, fmt.Errorf("cannot handle the signal that enforces the lease deadline: %w", err)
	}
	var t Timer
	defer t.Close() // A signal that is already pending is handled before this returns.
	err := t.create(sigevent{value: uint64(uintptr(unsafe.Pointer(c))), signo: cancelSignal, notify: sigevThreadID, thread: int32(unix.Gettid())})
	if err == nil {
		err = t.arm(at)
	}
	if err != nil {
		return 0, err
	}
	if Now() >= at { // A timer that is armed after its time may need a moment to fire.
		return 0, ErrLate
	}
	return call()
}

// enableCancelSignal installs the handler and unblocks the signal on this thread. It does so for every write, because package
// os/signal can replace the handler, and a process inherits the signal mask of its parent.
func enableCancelSignal() error {
	action := sigaction{handler: cancelHandler, flags: saSiginfo | saOnstack | saRestart, restorer: signalReturn, mask: ^uint64(0)}
	if signalReturn != 0 {
		action.flags |= saRestorer
	}
	if _, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, cancelSignal, uintptr(unsafe.Pointer(&action)), 0, unsafe.Sizeof(action.mask), 0, 0); errno != 0 {
		return errno
	}
	var set unix.Sigset_t
	set.Val[0] = 1 << (cancelSignal - 1)
	return unix.PthreadSigmask(unix.SIG_UNBLOCK, &set, nil)
}
