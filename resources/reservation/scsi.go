package reservation

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// What a disk answers to PERSISTENT RESERVE IN (SPC-4, 6.15), and to the reservation report of NVMe (NVM Express Base
// Specification, Reservation Report). It comes from hardware: nothing in it is believed before it was measured.

// Service actions of PERSISTENT RESERVE IN.
const (
	actionReadKeys           = 0
	actionReadReservation    = 1
	actionReportCapabilities = 2
)

// The type Write Exclusive, Registrants Only, as each of them counts.
const (
	scsiType = 5
	nvmeType = 3
	prType   = 3 // of linux/pr.h
)

var errTruncated = errors.New("the disk's response is truncated")

// reserveInCDB is the command block of PERSISTENT RESERVE IN.
func reserveInCDB(action byte, size int) []byte {
	cdb := make([]byte, 10)
	cdb[0], cdb[1] = 0x5E, action
	binary.BigEndian.PutUint16(cdb[7:], uint16(size))
	return cdb
}

// responseBody is what follows the generation and the length.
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

// parseKeys reads the registered keys.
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

// parseHolder reads the reservation.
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
	// A scope other than the whole unit is none of ours.
	status.Holder, status.Other = Key(binary.BigEndian.Uint64(b)), b[13] != scsiType
	return nil
}

// Capabilities are what a disk offers.
type Capabilities struct {
	// Offers says that it knows our type of reservation, Lasts that it keeps registrations when its power fails.
	Offers, Lasts bool
}

// parseCapabilities reads what a SCSI disk offers. One that gives no list of types has all that the standard asks for.
func parseCapabilities(b []byte) (Capabilities, error) {
	if len(b) < 8 || binary.BigEndian.Uint16(b) < 8 {
		return Capabilities{}, errTruncated
	}
	listed := b[3]&0x80 != 0
	return Capabilities{Offers: !listed || b[4]&0x20 != 0, Lasts: b[2]&1 != 0}, nil
}

// parseNVMeReport reads the reservation report of an NVMe namespace, with host identifiers of 64 bits or, extended, of 128.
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
	for i := range n {
		c := b[head+i*size:]
		k := Key(binary.LittleEndian.Uint64(c[key:]))
		status.Keys = append(status.Keys, k)
		if c[2]&1 != 0 { // this host holds it
			status.Holder = k
		}
	}
	if b[4] != 0 && status.Holder == 0 {
		return status, errors.New("the disk is reserved but does not report the holder")
	}
	return status, nil
}
