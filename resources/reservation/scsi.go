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
	readKeys        = 0
	readReservation = 1
	readAbilities   = 2
)

// The type Write Exclusive, Registrants Only, as each of them counts.
const (
	scsiType = 5
	nvmeType = 3
	prType   = 3 // of linux/pr.h
)

var errShort = errors.New("the disk's response is truncated")

// reserveIn is the command block of PERSISTENT RESERVE IN.
func reserveIn(action byte, room int) []byte {
	cdb := make([]byte, 10)
	cdb[0], cdb[1] = 0x5E, action
	binary.BigEndian.PutUint16(cdb[7:], uint16(room))
	return cdb
}

// body is what follows the generation and the length.
func body(b []byte) ([]byte, error) {
	if len(b) < 8 {
		return nil, errShort
	}
	n := binary.BigEndian.Uint32(b[4:])
	if uint64(n) > uint64(len(b)-8) {
		return nil, errShort
	}
	return b[8 : 8+n], nil
}

// parseKeys reads the registered keys.
func parseKeys(b []byte) ([]Key, error) {
	b, err := body(b)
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
func parseHolder(b []byte, l *Look) error {
	b, err := body(b)
	switch {
	case err != nil:
		return err
	case len(b) == 0:
		return nil
	case len(b) < 16:
		return errShort
	}
	// A scope other than the whole unit is none of ours.
	l.Holder, l.Other = Key(binary.BigEndian.Uint64(b)), b[13] != scsiType
	return nil
}

// Abilities are what a disk offers.
type Abilities struct {
	// Offers says that it knows our type of reservation, Lasts that it keeps registrations when its power fails.
	Offers, Lasts bool
}

// parseAbilities reads what a SCSI disk offers. One that gives no list of types has all that the standard asks for.
func parseAbilities(b []byte) (Abilities, error) {
	if len(b) < 8 || binary.BigEndian.Uint16(b) < 8 {
		return Abilities{}, errShort
	}
	listed := b[3]&0x80 != 0
	return Abilities{Offers: !listed || b[4]&0x20 != 0, Lasts: b[2]&1 != 0}, nil
}

// parseReport reads the reservation report of an NVMe namespace, with host identifiers of 64 bits or, extended, of 128.
func parseReport(b []byte, extended bool) (Look, error) {
	head, size, key := 24, 24, 16
	if extended {
		head, size, key = 64, 64, 8
	}
	if len(b) < head {
		return Look{}, errShort
	}
	n := int(binary.LittleEndian.Uint16(b[5:]))
	if head+n*size > len(b) {
		return Look{}, errShort
	}
	l := Look{Other: b[4] != 0 && b[4] != nvmeType}
	for i := range n {
		c := b[head+i*size:]
		k := Key(binary.LittleEndian.Uint64(c[key:]))
		l.Keys = append(l.Keys, k)
		if c[2]&1 != 0 { // this host holds it
			l.Holder = k
		}
	}
	if b[4] != 0 && l.Holder == 0 {
		return l, errors.New("the disk is reserved but does not report the holder")
	}
	return l, nil
}
