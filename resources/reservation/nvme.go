package reservation

import (
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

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

// The direction bits of an ioctl number are different on ppc64le, so they are taken from numbers that package unix has
// for every architecture.
const (
	iocDirection = 7 << 29
	iocNone      = unix.BLKFLSBUF & iocDirection
	iocRead      = unix.FS_IOC_GETFLAGS & iocDirection
	iocWrite     = unix.FS_IOC_SETFLAGS & iocDirection
)

const (
	nvmeIoctlID     = iocNone | 'N'<<8 | 0x40
	nvmeIoctlAdmin  = iocRead | iocWrite | 72<<16 | 'N'<<8 | 0x41
	nvmeIoctlIO     = iocRead | iocWrite | 72<<16 | 'N'<<8 | 0x43
	nvmeGetFeatures = 0x0a
	nvmeFlush       = 0x00
)

// Statuses of NVMe commands.
const (
	nvmeInvalidOpcode      = 0x01
	nvmeInvalidField       = 0x02
	nvmeHostIDInconsistent = 0x18 // the hosts use identifiers of the other length
	nvmeConflict           = 0x83
)

// sendNVMe sends an NVMe command, whose opcode says in which direction data is transferred, and returns the command's status.
func sendNVMe(how delivery, fd int, call uintptr, opcode uint8, cdw [6]uint32, data []byte) (status uintptr, err error) {
	id := uintptr(0) // The features that this package reads apply to the whole controller.
	if opcode != nvmeGetFeatures {
		if id, err = ioctl(fd, nvmeIoctlID, nil); err != nil {
			return 0, err
		}
	}
	var pin runtime.Pinner
	defer pin.Unpin()
	status, err = how.ioctl(fd, call, unsafe.Pointer(&nvmeCommand{
		opcode:    opcode,
		namespace: uint32(id),
		data:      uint64(pinnedAddress(&pin, data)),
		dataLen:   uint32(len(data)),
		cdw:       cdw,
		timeout:   how.timeoutMillis,
	}))
	return status & 0x7ff, err
}

func changeNVMe(how delivery, fd int, c change) error {
	opcode, cdw10, data := c.encodeNVMe()
	switch status, err := sendNVMe(how, fd, nvmeIoctlIO, opcode, [6]uint32{cdw10}, data); {
	case err != nil, status == 0:
		return err
	case status == nvmeConflict:
		return ErrConflict
	case status == nvmeInvalidOpcode, status == nvmeInvalidField:
		return errUnsupported
	default:
		return fmt.Errorf("status %#x", status)
	}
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
		switch status, err := sendNVMe(asQuery, fd, nvmeIoctlIO, 0x0e, cdw, data); {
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
	status, err := sendNVMe(asQuery, fd, nvmeIoctlAdmin, 0x06, [6]uint32{}, data)
	switch {
	case err != nil:
		return Capabilities{}, err
	case status != 0:
		return Capabilities{}, fmt.Errorf("identify: status %#x", status)
	}
	return Capabilities{Offers: data[31]&8 != 0, Lasts: data[31]&1 != 0}, nil
}
