package deadline

import (
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
)

// TestStalledIoctl checks that an ioctl that begins late has no effect, and that one that merely returns late keeps its result.
// The ioctl sets the owner of a socket, and fails for a process that does not exist.
func TestStalledIoctl(t *testing.T) {
	requireCancellation(t)
	for _, beginsLate := range []bool{true, false} {
		fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
		for stalled := false; !stalled; { // A busy machine may use up the time before the stall.
			pid := uint64(unix.Getpid())
			invalid := InvalidArgument{&pid, math.MaxInt32, unix.ESRCH}
			stall := func() {
				stalled = true
				wait.Until(t, time.Minute, "the signal", func() bool { return atomic.LoadUint64(&pid) == invalid.Value })
			}
			_, err = runOrCancel(Now()+50*time.Millisecond, invalid, func() (uintptr, error) {
				if beginsLate {
					stall()
				}
				n, err := ioctl(fd, unix.SIOCSPGRP, unsafe.Pointer(&pid))
				if !errors.Is(err, invalid.Errno) {
					stall()
				}
				return n, err
			})
		}
		owner, _ := unix.FcntlInt(uintptr(fd), unix.F_GETOWN, 0)
		if errors.Is(err, ErrLate) != beginsLate || (owner == 0) != beginsLate {
			t.Errorf("begins late = %t: got the owner %d and the result %v", beginsLate, owner, err)
		}
	}
}
