package reservation

import (
	"errors"
	"fmt"
	"math"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// devicePath is the Path for a block device of this machine. It sends the disk's own commands, because what the ioctls of
// linux/pr.h send and return depends on the kernel's version, and some disks reject it.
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

// change is a command that changes the keys or the reservation of a disk.
type change struct {
	action changeAction
	// own is the sender's current key. other is its new key, or the key to preempt.
	own, other Key
	// persist asks the disk to keep its keys across a power failure.
	persist bool
}

type changeAction int

const (
	changeRegister changeAction = iota
	changeReserve
	changePreempt
	changePreemptAndAbort
)

func (n devicePath) send(how delivery, c change) error {
	return n.withFD(func(fd int) error {
		if n.isNVMe {
			return changeNVMe(how, fd, c)
		}
		return persistentReserveOut(how, fd, c)
	})
}

// register asks for a persistent registration. A disk that cannot provide one may reject the whole command, and gets a volatile one.
func (n devicePath) register(how delivery, oldKey, newKey Key) error {
	c := change{action: changeRegister, own: oldKey, other: newKey, persist: true}
	err := n.send(how, c)
	if errors.Is(err, errUnsupported) {
		if a, unknown := n.readCapabilities(); unknown == nil && !a.Lasts {
			c.persist = false
			return n.send(how, c)
		}
	}
	return err
}

func (n devicePath) Register(oldKey, newKey Key) error { return n.register(asChange, oldKey, newKey) }

var _ cancelingPath = devicePath{}

func (n devicePath) registerBefore(at time.Duration, key Key) error {
	return n.register(asChangeBefore(at), 0, key)
}

func (n devicePath) Reserve(own Key) error {
	return n.send(asChange, change{action: changeReserve, own: own})
}

func (n devicePath) Preempt(own, other Key, abort bool) error {
	c := change{action: changePreempt, own: own, other: other}
	if abort {
		c.action = changePreemptAndAbort
	}
	return n.send(asChange, c)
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
