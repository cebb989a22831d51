package reservation

import (
	"fmt"
	"math"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// devicePath is the Path for a block device of this machine. It changes reservations with the ioctls of
// linux/pr.h, which serve both SCSI and NVMe. Those ioctls cannot read reservations on older kernels (before
// Linux 6.19), so it reads them with SG_IO or an NVMe command.
type devicePath struct {
	name   string
	isNVMe bool
	dir    string // in sysfs
}

func (n devicePath) session() string { return n.dir }

func (n devicePath) Name() string { return n.name }

// withFD opens the device, calls f with the descriptor and closes it. It opens the device read-only, because
// closing a writable descriptor makes udev rescan the whole disk.
func (n devicePath) withFD(f func(fd int) error) error {
	fd, err := unix.Open("/dev/"+n.name, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot open /dev/%s: %w", n.name, err)
	}
	defer unix.Close(fd)
	return f(fd)
}

// The direction bits of an ioctl number are different on ppc64le, so they are taken from numbers that package unix has
// for every architecture.
const (
	iocDirection = 7 << 29
	iocNone      = unix.BLKFLSBUF & iocDirection
	iocRead      = unix.FS_IOC_GETFLAGS & iocDirection
	iocWrite     = unix.FS_IOC_SETFLAGS & iocDirection
)

// The ioctl numbers of linux/pr.h, which encode the sizes of their structures: _IOW('p', 200, struct
// pr_registration) and so on.
const (
	prRegister     = iocWrite | 24<<16 | 'p'<<8 | 200
	prReserve      = iocWrite | 16<<16 | 'p'<<8 | 201
	prPreemptAbort = iocWrite | 24<<16 | 'p'<<8 | 204
)

// The statuses with which the ioctls report a reservation conflict. Since Linux 6.2, it is
// PR_STS_RESERVATION_CONFLICT of linux/pr.h for all disks (see nvme_status_to_pr_err in
// drivers/nvme/host/pr.c). Older kernels return the SCSI status, which has the same value, or the NVMe status.
const (
	scsiConflict = 0x18
	nvmeConflict = 0x83
)

// statusError converts the status that a reservation ioctl returned into an error, or nil for success.
func (n devicePath) statusError(status uintptr) error {
	switch {
	case status == 0:
		return nil
	case status == scsiConflict, !n.isNVMe && status&0xff == scsiConflict, n.isNVMe && status&0x7ff == nvmeConflict:
		return ErrConflict
	}
	return fmt.Errorf("/dev/%s returned status %#x", n.name, status)
}

func (n devicePath) reservationIoctl(call uintptr, arg unsafe.Pointer) error {
	return n.withFD(func(fd int) error {
		status, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), call, uintptr(arg))
		return n.ioctlError(status, errno)
	})
}

// ioctlError converts the result of a reservation ioctl into an error, or nil for success.
func (n devicePath) ioctlError(status uintptr, err error) error {
	switch err {
	case nil, unix.Errno(0):
		return n.statusError(status)
	case unix.EBADE:
		return ErrConflict
	case unix.ENOTTY, unix.EOPNOTSUPP, unix.EINVAL:
		return fmt.Errorf("/dev/%s does not support this type of reservation: %w", n.name, err)
	}
	return err
}

// registration is struct pr_registration of linux/pr.h. flags includes the padding that follows that field.
type registration struct {
	oldKey, newKey Key
	flags          uint64
}

func (n devicePath) Register(oldKey, newKey Key) error {
	return n.reservationIoctl(prRegister, unsafe.Pointer(&registration{oldKey: oldKey, newKey: newKey}))
}

var _ cancelingPath = devicePath{}

// registerBefore cancels a late request by setting all of its flags. The kernel rejects unknown flags before it calls the driver
// (blkdev_pr_register in block/ioctl.c). Clearing the key would still send a command to the disk.
func (n devicePath) registerBefore(at time.Duration, key Key) error {
	return n.withFD(func(fd int) error {
		arg := &registration{newKey: key}
		invalid := deadline.InvalidArgument{Word: &arg.flags, Value: math.MaxUint64, Errno: unix.EOPNOTSUPP}
		return n.ioctlError(deadline.Ioctl(at, fd, prRegister, unsafe.Pointer(arg), invalid))
	})
}

func (n devicePath) Reserve(own Key) error {
	arg := struct {
		key         Key
		kind, flags uint32
	}{key: own, kind: prType}
	return n.reservationIoctl(prReserve, unsafe.Pointer(&arg))
}

// Preempt implements Path. It passes own as the ioctl's old_key and other as its new_key, because that is how
// the drivers interpret them (see sd_pr_preempt in drivers/scsi/sd.c and nvme_pr_preempt in drivers/nvme/host).
func (n devicePath) Preempt(own, other Key) error {
	arg := struct {
		own, other  Key
		kind, flags uint32
	}{own: own, other: other, kind: prType}
	return n.reservationIoctl(prPreemptAbort, unsafe.Pointer(&arg))
}

func (n devicePath) Look() (status Status, err error) {
	err = n.withFD(func(fd int) error {
		if n.isNVMe {
			status, err = readNVMeReport(fd)
			return err
		}
		b, err := persistentReserveIn(fd, actionReadKeys, responseLen)
		if err != nil {
			return err
		}
		if status.Keys, err = parseKeys(b); err != nil {
			return err
		}
		if b, err = persistentReserveIn(fd, actionReadReservation, 24); err != nil {
			return err
		}
		return parseHolder(b, &status)
	})
	if err != nil {
		err = fmt.Errorf("cannot read the reservation keys of /dev/%s: %w", n.name, err)
	}
	return status, err
}

// readCapabilities reads the disk's reservation capabilities through this path.
func (n devicePath) readCapabilities() (a Capabilities, err error) {
	err = n.withFD(func(fd int) error {
		if n.isNVMe {
			a, err = readNVMeCapabilities(fd)
			return err
		}
		b, err := persistentReserveIn(fd, actionReportCapabilities, 8)
		if err != nil {
			return err
		}
		a, err = parseCapabilities(b)
		return err
	})
	return a, err
}
