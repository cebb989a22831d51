package reservation

import (
	"errors"
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// node is a path of the machine. Changes use the calls of linux/pr.h, which SCSI and NVMe share. Before Linux 6.19
// those cannot read: that uses SG_IO, or a command of NVMe.
type node struct {
	name string
	nvme bool
}

func (n node) Name() string { return n.name }

// with opens the device for one call. Not for writing: udev would look at the whole disk again when it is closed.
func (n node) with(f func(fd int) error) error {
	fd, err := unix.Open("/dev/"+n.name, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot open /dev/%s: %w", n.name, err)
	}
	defer unix.Close(fd)
	return f(fd)
}

// The calls of linux/pr.h, with the sizes of their structures: _IOW('p', 200, struct pr_registration) and so on.
const (
	prRegister     = 1<<30 | 24<<16 | 'p'<<8 | 200
	prReserve      = 1<<30 | 16<<16 | 'p'<<8 | 201
	prPreemptAbort = 1<<30 | 24<<16 | 'p'<<8 | 204
)

// What the calls return where a disk refuses one who may not. Since Linux 6.2 it is PR_STS_RESERVATION_CONFLICT of
// linux/pr.h for all disks (nvme_status_to_pr_err in drivers/nvme/host/pr.c); before, the status of SCSI, which is the
// same, or that of NVMe.
const (
	scsiConflict = 0x18
	nvmeConflict = 0x83
)

// refusal is the error for a status that the calls return; nil for success.
func (n node) refusal(status uintptr) error {
	switch {
	case status == 0:
		return nil
	case status == scsiConflict, !n.nvme && status&0xff == scsiConflict, n.nvme && status&0x7ff == nvmeConflict:
		return ErrConflict
	}
	return fmt.Errorf("/dev/%s returned status %#x", n.name, status)
}

func (n node) pr(call uintptr, arg unsafe.Pointer) error {
	return n.with(func(fd int) error {
		status, _, no := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), call, uintptr(arg))
		switch {
		case no == unix.EBADE:
			return ErrConflict
		case no == unix.ENOTTY, no == unix.EOPNOTSUPP, no == unix.EINVAL:
			return fmt.Errorf("/dev/%s does not support this type of reservation: %w", n.name, no)
		case no != 0:
			return no
		}
		return n.refusal(status)
	})
}

func (n node) Register(old, now Key) error {
	arg := struct {
		old, now   Key
		flags, pad uint32
	}{old: old, now: now}
	return n.pr(prRegister, unsafe.Pointer(&arg))
}

func (n node) Reserve(own Key) error {
	arg := struct {
		key         Key
		kind, flags uint32
	}{key: own, kind: prType}
	return n.pr(prReserve, unsafe.Pointer(&arg))
}

// Preempt gives our own key as "old" and the other's as "new": so the drivers hand them on (sd_pr_preempt in
// drivers/scsi/sd.c, nvme_pr_preempt in drivers/nvme/host).
func (n node) Preempt(own, other Key) error {
	arg := struct {
		own, other  Key
		kind, flags uint32
	}{own: own, other: other, kind: prType}
	return n.pr(prPreemptAbort, unsafe.Pointer(&arg))
}

func (n node) Look() (l Look, err error) {
	err = n.with(func(fd int) error {
		if n.nvme {
			l, err = report(fd)
			return err
		}
		b, err := ask(fd, readKeys, answerLen)
		if err != nil {
			return err
		}
		if l.Keys, err = parseKeys(b); err != nil {
			return err
		}
		if b, err = ask(fd, readReservation, 24); err != nil {
			return err
		}
		return parseHolder(b, &l)
	})
	if err != nil {
		err = fmt.Errorf("cannot read the reservation keys of /dev/%s: %w", n.name, err)
	}
	return l, err
}

// abilities asks a path what the disk offers.
func (n node) abilities() (a Abilities, err error) {
	err = n.with(func(fd int) error {
		if n.nvme {
			a, err = identify(fd)
			return err
		}
		b, err := ask(fd, readAbilities, 8)
		if err != nil {
			return err
		}
		a, err = parseAbilities(b)
		return err
	})
	return a, err
}

const (
	answerLen = 8 << 10 // a thousand keys
	patience  = 5000    // ms for an answer
	attention = 6       // the sense key of a disk that has news, and did not do what was asked
	illegal   = 5       // that of one that does not know the command
	toDisk    = -2      // SG_DXFER_TO_DEV, which without data is no transfer
	fromDisk  = -3
)

// errUnknown says that a disk does not know reservations.
var errUnknown = errors.New("the disk does not support persistent reservations")

// sgIO is struct sg_io_hdr of scsi/sg.h.
type sgIO struct {
	id, direction         int32
	cmdLen, senseLen      uint8
	_                     uint16
	dataLen               uint32
	data, cmd, sense      uintptr
	timeout, flags        uint32
	_                     int32
	_                     uintptr
	status, _, _, written uint8
	host, driver          uint16
	left                  int32
	_, _                  uint32
}

// ask gives a disk one PERSISTENT RESERVE IN and returns its answer.
func ask(fd int, action byte, room int) ([]byte, error) {
	b, err := send(fd, reserveIn(action, room), nil, room)
	r, _ := errors.AsType[Refusal](err)
	if err == unix.ENOTTY || err == unix.EINVAL || err == unix.EOPNOTSUPP || r.Unsupported() {
		return nil, errUnknown
	}
	return b, err
}

// Refusal is how a SCSI command has failed.
type Refusal struct {
	Status, Key byte // the disk's status, and its sense key
	Host        uint16
	ASC, ASCQ   byte // the additional sense code and its qualifier
}

func (r Refusal) Error() string {
	return fmt.Sprintf("status %#x, sense key %d, additional sense %02Xh/%02Xh, host %#x", r.Status, r.Key, r.ASC, r.ASCQ, r.Host)
}

// Unsupported reports whether the disk does not support the command. Two kinds of ILLEGAL REQUEST concern only the path:
// 25h, where the LUN is not mapped, and 94h/01h, by which an RDAC controller says that the other one owns the LUN.
func (r Refusal) Unsupported() bool {
	return r.Key == illegal && r.ASC != 0x25 && (r.ASC != 0x94 || r.ASCQ != 0x01)
}

// Conflict reports whether a reservation forbids the command.
func (r Refusal) Conflict() bool { return r.Status == scsiConflict }

// Send gives the path of that name one SCSI command, with data for the disk or with room for its answer.
func Send(name string, cdb, data []byte, room int) (answer []byte, err error) {
	err = node{name: name}.with(func(fd int) error {
		answer, err = send(fd, cdb, data, room)
		return err
	})
	return answer, err
}

// send repeats a command that the disk has answered with news.
func send(fd int, cdb, out []byte, room int) ([]byte, error) {
	for try := 0; ; try++ {
		data, direction, sense := make([]byte, room), int32(fromDisk), make([]byte, 32)
		if room == 0 {
			data, direction = out, toDisk
		}
		var pin runtime.Pinner
		h := sgIO{
			id:        'S',
			direction: direction,
			cmdLen:    uint8(len(cdb)),
			senseLen:  uint8(len(sense)),
			dataLen:   uint32(len(data)),
			data:      pinned(&pin, data),
			cmd:       pinned(&pin, cdb),
			sense:     pinned(&pin, sense),
			timeout:   patience,
		}
		_, _, no := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), 0x2285, uintptr(unsafe.Pointer(&h))) // SG_IO
		pin.Unpin()
		sense = sense[:min(int(h.written), len(sense))]
		switch key := senseKey(sense); {
		case no != 0:
			return nil, no
		case h.status == 0 && h.host == 0:
			return data[:max(0, room-int(max(h.left, 0)))], nil
		case key != attention || try == 8:
			asc, ascq := additionalSense(sense)
			return nil, Refusal{Status: h.status, Key: key, Host: h.host, ASC: asc, ASCQ: ascq}
		}
	}
}

// pinned is the address of bytes that stay where they are; 0 for none.
func pinned(pin *runtime.Pinner, b []byte) uintptr {
	if len(b) == 0 {
		return 0
	}
	pin.Pin(&b[0])
	return address(b)
}

func address(b []byte) uintptr { return uintptr(unsafe.Pointer(&b[0])) }

// senseKey is that of sense data in either format, 0 for none.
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

// nvmeCommand is struct nvme_passthru_cmd of linux/nvme_ioctl.h.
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
	nvmeID       = 'N'<<8 | 0x40
	nvmeAdmin    = 3<<30 | 72<<16 | 'N'<<8 | 0x41
	nvmeIO       = 3<<30 | 72<<16 | 'N'<<8 | 0x43
	nvmeWideHost = 0x18 // the status of one whose hosts have identifiers of the other length
	getFeatures  = 0x0a
)

// nvme gives a namespace one command that reads, and returns its status.
func nvme(fd int, call uintptr, opcode uint8, cdw [6]uint32, data []byte) (uintptr, error) {
	id := uintptr(0) // features that are looked at here are of the whole controller
	if opcode != getFeatures {
		var no unix.Errno
		if id, _, no = unix.Syscall(unix.SYS_IOCTL, uintptr(fd), nvmeID, 0); no != 0 {
			return 0, no
		}
	}
	var pin runtime.Pinner
	defer pin.Unpin()
	pin.Pin(&data[0])
	c := nvmeCommand{
		opcode:    opcode,
		namespace: uint32(id),
		data:      uint64(address(data)),
		dataLen:   uint32(len(data)),
		cdw:       cdw,
		timeout:   patience,
	}
	status, _, no := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), call, uintptr(unsafe.Pointer(&c)))
	if no != 0 {
		return 0, no
	}
	return status & 0x7ff, nil
}

// report reads the keys of a namespace: first in the format of hosts with long identifiers, as the kernel does.
func report(fd int) (Look, error) {
	for _, extended := range []bool{true, false} {
		data := make([]byte, answerLen)
		cdw := [6]uint32{answerLen/4 - 1}
		if extended {
			cdw[1] = 1
		}
		switch status, err := nvme(fd, nvmeIO, 0x0e, cdw, data); {
		case err != nil:
			return Look{}, err
		case status == 0:
			return parseReport(data, extended)
		case status != nvmeWideHost:
			return Look{}, fmt.Errorf("status %#x", status)
		}
	}
	return Look{}, errUnknown
}

// identify reads RESCAP of the namespace: what it offers.
func identify(fd int) (Abilities, error) {
	data := make([]byte, 4096)
	status, err := nvme(fd, nvmeAdmin, 0x06, [6]uint32{}, data)
	switch {
	case err != nil:
		return Abilities{}, err
	case status != 0:
		return Abilities{}, fmt.Errorf("identify: status %#x", status)
	}
	return Abilities{Offers: data[31]&8 != 0, Lasts: data[31]&1 != 0}, nil
}
