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

const (
	nvmeIoctlID            = iocNone | 'N'<<8 | 0x40
	nvmeIoctlAdmin         = iocRead | iocWrite | 72<<16 | 'N'<<8 | 0x41
	nvmeIoctlIO            = iocRead | iocWrite | 72<<16 | 'N'<<8 | 0x43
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
