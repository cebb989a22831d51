package reservation

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// This file encodes the reservation commands of SCSI (SPC-4, 6.15 and 6.16) and NVMe (NVM Express Base Specification), and parses
// their responses. Those come from hardware, so every length is checked before it is used.

// Service actions of PERSISTENT RESERVE IN.
const (
	actionReadKeys           = 0
	actionReadReservation    = 1
	actionReportCapabilities = 2
)

// The codes for the reservation type Write Exclusive, Registrants Only in SCSI and NVMe.
const (
	scsiType = 5
	nvmeType = 3
)

var errTruncated = errors.New("the disk's response is truncated")

// persistentReserveInCDB returns the command descriptor block for PERSISTENT RESERVE IN.
func persistentReserveInCDB(action byte, size int) []byte {
	cdb := make([]byte, 10)
	cdb[0], cdb[1] = 0x5E, action
	binary.BigEndian.PutUint16(cdb[7:], uint16(size))
	return cdb
}

// encodeSCSI returns the command descriptor block and the parameter list of PERSISTENT RESERVE OUT.
func (c change) encodeSCSI() (cdb, parameters []byte) {
	const parametersLen = 24
	action := [...]byte{changeRegister: 0, changeReserve: 1, changePreempt: 4, changePreemptAndAbort: 5}[c.action]
	cdb, parameters = []byte{0x5F, action, 8: parametersLen, 9: 0}, make([]byte, parametersLen)
	if c.action != changeRegister {
		cdb[2] = scsiType
	}
	binary.BigEndian.PutUint64(parameters, uint64(c.own))
	binary.BigEndian.PutUint64(parameters[8:], uint64(c.other))
	if c.persist {
		parameters[20] = 1 // APTPL
	}
	return cdb, parameters
}

// encodeNVMe returns the opcode, command dword 10 and data of Reservation Register or Reservation Acquire.
func (c change) encodeNVMe() (opcode uint8, cdw10 uint32, data []byte) {
	const (
		opRegister, opAcquire         = 0x0d, 0x11
		register, unregister, replace = 0, 1, 2
		persist                       = 3 << 30 // CPTPL
	)
	data = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, uint64(c.own)), uint64(c.other))
	switch {
	case c.action != changeRegister:
		return opAcquire, nvmeType<<8 | [...]uint32{changeReserve: 0, changePreempt: 1, changePreemptAndAbort: 2}[c.action], data
	case c.other == 0: // Unlike SCSI, NVMe would take 0 for a key.
		cdw10 = unregister
	case c.own == 0:
		cdw10 = register
	default:
		cdw10 = replace
	}
	if c.persist {
		cdw10 |= persist
	}
	return opRegister, cdw10, data
}

// responseBody returns the part of a PERSISTENT RESERVE IN response that follows the generation and length
// fields.
func responseBody(b []byte) ([]byte, error) {
	if len(b) < 8 {
		return nil, errTruncated
	}
	n := binary.BigEndian.Uint32(b[4:])
	if uint64(n) > uint64(len(b)-8) {
		return nil, errTruncated
	}
	return b[8 : 8+n], nil
}

// parseKeys parses a READ KEYS response.
func parseKeys(b []byte) ([]Key, error) {
	b, err := responseBody(b)
	if err != nil {
		return nil, err
	}
	if len(b)%8 != 0 {
		return nil, fmt.Errorf("the disk's key list has an invalid length of %d bytes", len(b))
	}
	keys := make([]Key, 0, len(b)/8)
	for ; len(b) > 0; b = b[8:] {
		keys = append(keys, Key(binary.BigEndian.Uint64(b)))
	}
	return keys, nil
}

// parseHolder parses a READ RESERVATION response into status.Holder and status.Other.
func parseHolder(b []byte, status *Status) error {
	b, err := responseBody(b)
	switch {
	case err != nil:
		return err
	case len(b) == 0:
		return nil
	case len(b) < 16:
		return errTruncated
	}
	// Byte 13 holds the scope and the type. picket's reservations have scope 0, the whole logical unit.
	status.Holder, status.Other = Key(binary.BigEndian.Uint64(b)), b[13] != scsiType
	return nil
}

// Capabilities describes a disk's support for reservations.
type Capabilities struct {
	// Offers means that the disk supports the reservation type that picket uses. Lasts means that it keeps
	// registrations across a power failure.
	Offers, Lasts bool
}

// parseCapabilities parses a SCSI REPORT CAPABILITIES response. A disk that does not list its reservation types
// is assumed to support all that the standard requires.
func parseCapabilities(b []byte) (Capabilities, error) {
	if len(b) < 8 || binary.BigEndian.Uint16(b) < 8 {
		return Capabilities{}, errTruncated
	}
	listed := b[3]&0x80 != 0
	return Capabilities{Offers: !listed || b[4]&0x20 != 0, Lasts: b[2]&1 != 0}, nil
}

// parseNVMeReport parses the reservation report of an NVMe namespace. Its host identifiers have 128 bits if
// extended is set, and otherwise 64.
func parseNVMeReport(b []byte, extended bool) (Status, error) {
	head, size, key := 24, 24, 16
	if extended {
		head, size, key = 64, 64, 8
	}
	if len(b) < head {
		return Status{}, errTruncated
	}
	n := int(binary.LittleEndian.Uint16(b[5:]))
	if head+n*size > len(b) {
		return Status{}, errTruncated
	}
	status := Status{Other: b[4] != 0 && b[4] != nvmeType}
	isHeld := false
	for i := range n {
		c := b[head+i*size:]
		k := Key(binary.LittleEndian.Uint64(c[key:]))
		status.Keys = append(status.Keys, k)
		if c[2]&1 != 0 { // This host holds the reservation.
			status.Holder, isHeld = k, true
		}
	}
	if b[4] != 0 && !isHeld {
		return status, errors.New("the disk is reserved but does not report the holder")
	}
	return status, nil
}
