package reservation

import (
	"errors"
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	responseLen         = 8 << 10 // enough for a thousand keys
	scsiConflict        = 0x18    // status
	sgIOCall            = 0x2285  // SG_IO
	senseUnitAttention  = 6       // sense key: the disk reports an event instead of executing the command
	senseIllegalRequest = 5       // sense key: the disk does not know the command
	sgToDevice          = -2      // SG_DXFER_TO_DEV; without data, nothing is transferred
	sgFromDevice        = -3
)

// errUnsupported means that a disk does not support a reservation command.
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
	b, err := sendSCSI(asQuery, fd, persistentReserveInCDB(action, size), nil, size)
	return b, reservationError(err)
}

func persistentReserveOut(how delivery, fd int, c change) error {
	cdb, parameters := c.encodeSCSI()
	_, err := sendSCSI(how, fd, cdb, parameters, 0)
	return reservationError(err)
}

// reservationError translates the result of a SCSI reservation command.
func reservationError(err error) error {
	switch r, _ := errors.AsType[CommandError](err); {
	case r.IsConflict():
		return ErrConflict
	case err == unix.ENOTTY, err == unix.EINVAL, err == unix.EOPNOTSUPP, r.IsUnsupported():
		return errUnsupported
	}
	return err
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
		answer, err = sendSCSI(asQuery, fd, cdb, data, size)
		return err
	})
	return answer, err
}

// sendSCSI is SendCommand for an open device. It retries a bounded number of times while the disk responds with
// UNIT ATTENTION.
func sendSCSI(how delivery, fd int, cdb, out []byte, size int) ([]byte, error) {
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
			timeout:   how.timeoutMillis,
		}
		_, err := how.ioctl(fd, sgIOCall, unsafe.Pointer(&h))
		pin.Unpin()
		sense = sense[:min(int(h.senseWritten), len(sense))]
		switch key := senseKey(sense); {
		case err != nil:
			return nil, err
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
	return uintptr(unsafe.Pointer(&b[0]))
}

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
