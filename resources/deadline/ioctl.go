package deadline

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// InvalidArgument describes how to cancel an ioctl. If Word, which is part of the argument, holds Value, the kernel must reject the
// call with Errno before it has had any effect.
type InvalidArgument struct {
	Word  *uint64
	Value uint64
	Errno unix.Errno
}

// Ioctl is like [Write] for an ioctl, and returns the result of that call. A call that begins in time may block beyond at.
func Ioctl(at time.Duration, fd int, request uintptr, arg unsafe.Pointer, invalid InvalidArgument) (uintptr, error) {
	if Now()+Margin >= at {
		return 0, ErrLate
	}
	return runOrCancel(at, invalid, func() (uintptr, error) { return ioctl(fd, request, arg) })
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) (uintptr, error) {
	return syscallResult(unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)))
}

func syscallResult(n, _ uintptr, errno unix.Errno) (uintptr, error) {
	if errno != 0 {
		return 0, errno
	}
	return n, nil
}
