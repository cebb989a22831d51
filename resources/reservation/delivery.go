package reservation

import (
	"math"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// delivery says how a SCSI or NVMe command is handed to the kernel.
type delivery struct {
	timeoutMillis uint32
	ioctl         func(fd int, request uintptr, arg unsafe.Pointer) (uintptr, error)
}

var (
	asQuery = delivery{5000, ioctl}
	// A change may have to reach stable storage, or wait for the commands that it aborts.
	asChange = delivery{30000, ioctl}
)

// asChangeBefore is like asChange, but the command fails with deadline.ErrLate unless it begins before the CLOCK_BOOTTIME reading at.
//
// The first word of the argument holds the interface_id of struct sg_io_hdr or the flags of struct nvme_passthru_cmd, which the
// kernel checks before it sends anything (sg_io in drivers/scsi/scsi_ioctl.c, nvme_user_cmd in drivers/nvme/host/ioctl.c).
func asChangeBefore(at time.Duration) delivery {
	return delivery{asChange.timeoutMillis, func(fd int, request uintptr, arg unsafe.Pointer) (uintptr, error) {
		return deadline.Ioctl(at, fd, request, arg, invalidCommand(arg))
	}}
}

func invalidCommand(arg unsafe.Pointer) deadline.InvalidArgument {
	return deadline.InvalidArgument{Word: (*uint64)(arg), Value: math.MaxUint64, Errno: unix.EINVAL}
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) (uintptr, error) {
	result, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg))
	if errno != 0 {
		return 0, errno
	}
	return result, nil
}
