package reservation

import (
	"errors"
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// devicePath is the Path for a block device of this machine. It changes reservations with the ioctls of
// linux/pr.h, which serve both SCSI and NVMe. Those ioctls cannot read reservations on older kernels (before
// Linux 6.19), so it reads them with SG_IO or an NVMe command.
type devicePath struct {
	name   string
	isNVMe bool
}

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

// The ioctl numbers of linux/pr.h, which encode the sizes of their structures: _IOW('p', 200, struct
// pr_registration) and so on.
const (
	prRegister     = 1<<30 | 24<<16 | 'p'<<8 | 200
	prReserve      = 1<<30 | 16<<16 | 'p'<<8 | 201
	prPreemptAbort = 1<<30 | 24<<16 | 'p'<<8 | 204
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
		switch {
		case errno == unix.EBADE:
			return ErrConflict
		case errno == unix.ENOTTY, errno == unix.EOPNOTSUPP, errno == unix.EINVAL:
			return fmt.Errorf("/dev/%s does not support this type of reservation: %w", n.name, errno)
		case errno != 0:
			return errno
		}
		return n.statusError(status)
	})
}

func (n devicePath) Register(oldKey, newKey Key) error {
	arg := struct {
		old, now   Key
		flags, pad uint32
	}{old: oldKey, now: newKey}
	return n.reservationIoctl(prRegister, unsafe.Pointer(&arg))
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

const (
	responseLen          = 8 << 10 // enough for a thousand keys
	commandTimeoutMillis = 5000
	senseUnitAttention   = 6  // sense key: the disk reports an event instead of executing the command
	senseIllegalRequest  = 5  // sense key: the disk does not know the command
	sgToDevice           = -2 // SG_DXFER_TO_DEV; without data, nothing is transferred
	sgFromDevice         = -3
)

// errUnsupported means that a disk does not support persistent reservations.
var errUnsupported = errors.New("the disk does not support persistent reservations")

// sgIO is struct sg_io_hdr from scsi/sg.h.
type sgIO struct {
	id, direction              int32
	cmdLen, senseLen           uint8
	_                          uint16
	dataLen                    uint32
	data, cmd, sense           uintptr
	timeout, flags             uint32
	_                          int32
	_                          uintptr
	status, _, _, senseWritten uint8
	host, driver               uint16
	residual                   int32
	_, _                       uint32
}

// persistentReserveIn sends a PERSISTENT RESERVE IN command with the given service action and returns at most
// size bytes of response.
func persistentReserveIn(fd int, action byte, size int) ([]byte, error) {
	b, err := sendSCSI(fd, reserveInCDB(action, size), nil, size)
	r, _ := errors.AsType[CommandError](err)
	if err == unix.ENOTTY || err == unix.EINVAL || err == unix.EOPNOTSUPP || r.IsUnsupported() {
		return nil, errUnsupported
	}
	return b, err
}

// CommandError describes a failed SCSI command.
type CommandError struct {
	Status, Key byte // SCSI status and sense key
	// Host is the status of the host adapter.
	Host      uint16
	ASC, ASCQ byte // additional sense code and its qualifier
}

// Error formats the status and the sense data.
func (r CommandError) Error() string {
	return fmt.Sprintf("status %#x, sense key %d, additional sense %02Xh/%02Xh, host %#x", r.Status, r.Key, r.ASC, r.ASCQ, r.Host)
}

// IsUnsupported reports whether the disk does not support the command. Two kinds of ILLEGAL REQUEST concern only the path:
// 25h, where the LUN is not mapped, and 94h/01h, by which an RDAC controller says that the other one owns the LUN.
func (r CommandError) IsUnsupported() bool {
	return r.Key == senseIllegalRequest && r.ASC != 0x25 && (r.ASC != 0x94 || r.ASCQ != 0x01)
}

// IsConflict reports whether the command failed with a reservation conflict.
func (r CommandError) IsConflict() bool { return r.Status == scsiConflict }

// SendCommand sends the SCSI command cdb to the device with the given name, such as "sdb". If size is 0, it
// transfers data to the disk. Otherwise it returns up to size bytes of response. If the command itself fails,
// the error is a [CommandError].
func SendCommand(name string, cdb, data []byte, size int) (answer []byte, err error) {
	err = devicePath{name: name}.withFD(func(fd int) error {
		answer, err = sendSCSI(fd, cdb, data, size)
		return err
	})
	return answer, err
}

// sendSCSI is SendCommand for an open device. It retries a bounded number of times while the disk responds with
// UNIT ATTENTION.
func sendSCSI(fd int, cdb, out []byte, size int) ([]byte, error) {
	for try := 0; ; try++ {
		data, direction, sense := make([]byte, size), int32(sgFromDevice), make([]byte, 32)
		if size == 0 {
			data, direction = out, sgToDevice
		}
		var pin runtime.Pinner
		h := sgIO{
			id:        'S',
			direction: direction,
			cmdLen:    uint8(len(cdb)),
			senseLen:  uint8(len(sense)),
			dataLen:   uint32(len(data)),
			data:      pinnedAddress(&pin, data),
			cmd:       pinnedAddress(&pin, cdb),
			sense:     pinnedAddress(&pin, sense),
			timeout:   commandTimeoutMillis,
		}
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), 0x2285, uintptr(unsafe.Pointer(&h))) // SG_IO
		pin.Unpin()
		sense = sense[:min(int(h.senseWritten), len(sense))]
		switch key := senseKey(sense); {
		case errno != 0:
			return nil, errno
		case h.status == 0 && h.host == 0:
			return data[:max(0, size-int(max(h.residual, 0)))], nil
		case key != senseUnitAttention || try == 8:
			asc, ascq := additionalSense(sense)
			return nil, CommandError{Status: h.status, Key: key, Host: h.host, ASC: asc, ASCQ: ascq}
		}
	}
}

// pinnedAddress pins b and returns its address, or 0 if b is empty.
func pinnedAddress(pin *runtime.Pinner, b []byte) uintptr {
	if len(b) == 0 {
		return 0
	}
	pin.Pin(&b[0])
	return addressOf(b)
}

func addressOf(b []byte) uintptr { return uintptr(unsafe.Pointer(&b[0])) }

// senseKey returns the sense key of sense data in fixed or descriptor format, or 0 if there is none.
func senseKey(b []byte) byte {
	switch {
	case len(b) > 1 && b[0]&0x7e == 0x72:
		return b[1] & 0xf
	case len(b) > 2 && b[0]&0x7e == 0x70:
		return b[2] & 0xf
	}
	return 0
}

// additionalSense returns the additional sense code and its qualifier of sense data in either format, or zeros.
func additionalSense(b []byte) (asc, ascq byte) {
	switch {
	case len(b) > 3 && b[0]&0x7e == 0x72:
		return b[2], b[3]
	case len(b) > 13 && b[0]&0x7e == 0x70:
		return b[12], b[13]
	}
	return 0, 0
}

// nvmeCommand is struct nvme_passthru_cmd from linux/nvme_ioctl.h.
type nvmeCommand struct {
	opcode, _       uint8
	_               uint16
	namespace       uint32
	_, _            uint32
	_               uint64
	data            uint64
	_, dataLen      uint32
	cdw             [6]uint32
	timeout, result uint32
}

const (
	nvmeIoctlID            = 'N'<<8 | 0x40
	nvmeIoctlAdmin         = 3<<30 | 72<<16 | 'N'<<8 | 0x41
	nvmeIoctlIO            = 3<<30 | 72<<16 | 'N'<<8 | 0x43
	nvmeHostIDInconsistent = 0x18 // status: the hosts use identifiers of the other length
	nvmeGetFeatures        = 0x0a
)

// sendNVMe sends an NVMe command that reads into data, and returns the command's status.
func sendNVMe(fd int, call uintptr, opcode uint8, cdw [6]uint32, data []byte) (uintptr, error) {
	id := uintptr(0) // The features that this package reads apply to the whole controller.
	if opcode != nvmeGetFeatures {
		var errno unix.Errno
		if id, _, errno = unix.Syscall(unix.SYS_IOCTL, uintptr(fd), nvmeIoctlID, 0); errno != 0 {
			return 0, errno
		}
	}
	var pin runtime.Pinner
	defer pin.Unpin()
	pin.Pin(&data[0])
	c := nvmeCommand{
		opcode:    opcode,
		namespace: uint32(id),
		data:      uint64(addressOf(data)),
		dataLen:   uint32(len(data)),
		cdw:       cdw,
		timeout:   commandTimeoutMillis,
	}
	status, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), call, uintptr(unsafe.Pointer(&c)))
	if errno != 0 {
		return 0, errno
	}
	return status & 0x7ff, nil
}

// readNVMeReport reads the reservation report of a namespace. Like the kernel, it tries the extended format,
// for 128-bit host identifiers, first.
func readNVMeReport(fd int) (Status, error) {
	for _, extended := range []bool{true, false} {
		data := make([]byte, responseLen)
		cdw := [6]uint32{responseLen/4 - 1}
		if extended {
			cdw[1] = 1
		}
		switch status, err := sendNVMe(fd, nvmeIoctlIO, 0x0e, cdw, data); {
		case err != nil:
			return Status{}, err
		case status == 0:
			return parseNVMeReport(data, extended)
		case status != nvmeHostIDInconsistent:
			return Status{}, fmt.Errorf("status %#x", status)
		}
	}
	return Status{}, errUnsupported
}

// readNVMeCapabilities reads the reservation capabilities (RESCAP) of a namespace with the Identify command.
func readNVMeCapabilities(fd int) (Capabilities, error) {
	data := make([]byte, 4096)
	status, err := sendNVMe(fd, nvmeIoctlAdmin, 0x06, [6]uint32{}, data)
	switch {
	case err != nil:
		return Capabilities{}, err
	case status != 0:
		return Capabilities{}, fmt.Errorf("identify: status %#x", status)
	}
	return Capabilities{Offers: data[31]&8 != 0, Lasts: data[31]&1 != 0}, nil
}
