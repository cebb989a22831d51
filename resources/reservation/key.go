// Package reservation has disks refuse writes of an earlier owner: persistent reservations of SCSI-3 and NVMe, of the
// type Write Exclusive, Registrants Only. DESIGN.md says why that holds. Linux only.
package reservation

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// Key is what an owner registers with a disk: "pk" and its epoch. So an older owner is told from a newer one, and from
// anybody else.
type Key uint64

const (
	keyPrefix = Key('p')<<56 | Key('k')<<48
	epochMask = 1<<48 - 1
)

// KeyOf is the key of an owner. Epochs are indexes of a log: none of them needs more than 48 bits.
func KeyOf(e ids.Epoch) Key { return keyPrefix | Key(e)&epochMask }

// isPicketKey reports whether picket made the key.
func (k Key) isPicketKey() bool { return k&^epochMask == keyPrefix && k != keyPrefix }

func (k Key) String() string {
	if k.isPicketKey() {
		return fmt.Sprintf("%#x (epoch %d)", uint64(k), uint64(k&epochMask))
	}
	return fmt.Sprintf("%#x", uint64(k))
}

// Status is what a disk says of itself.
type Status struct {
	// Keys are those that are registered, by whatever machine; one that is registered on several paths may be there as
	// often.
	Keys []Key
	// Holder is the key of the reservation, 0 for none.
	Holder Key
	// Other says that the reservation is of another type than ours.
	Other bool
}

// step is what an owner does next with a disk.
type step int

const (
	stepDone step = iota
	stepRegister
	stepPreempt
	stepReserve
)

// nextStep decides what the owner of a key does with a disk, and whom it preempts; in says that it has registered. It never
// preempts a key that is newer, or not picket's.
func nextStep(status Status, own Key, registered bool) (step, Key, error) {
	for _, k := range append(slices.Clone(status.Keys), status.Holder) {
		switch {
		case k == 0:
		case !k.isPicketKey():
			return stepDone, 0, foreignKeyError{k}
		case k > own:
			return stepDone, 0, NewerKeyError{k}
		}
	}
	if status.Holder != 0 && status.Other {
		return stepDone, 0, foreignKeyError{status.Holder}
	}
	if !registered || !slices.Contains(status.Keys, own) {
		return stepRegister, 0, nil
	}
	for _, k := range append([]Key{status.Holder}, status.Keys...) { // whoever preempts the holder has the reservation in one step
		if k != 0 && k != own {
			return stepPreempt, k, nil
		}
	}
	if status.Holder == 0 {
		return stepReserve, 0, nil
	}
	return stepDone, 0, nil
}

// NewerKeyError is the error of an owner that finds the key of a later one.
type NewerKeyError struct{ Key Key }

func (e NewerKeyError) Error() string {
	return "a later active node has reserved the disk with the key " + e.Key.String() + ": if that key belongs to a cluster that " +
		"no longer exists, " + clearKeysAdvice
}

// foreignKeyError is the error where somebody else has registered.
type foreignKeyError struct{ key Key }

func (e foreignKeyError) Error() string {
	return "a program other than picket has registered the key " + e.key.String() + " with the disk: stop that program or, " +
		"if the key is stale, " + clearKeysAdvice
}

// clearKeysAdvice is how a person takes all keys away.
const clearKeysAdvice = "unmount the disk on every node and clear its keys (sg_persist --out --register-ignore --param-sark=1 DISK; " +
	"sg_persist --out --clear --param-rk=1 DISK; for NVMe, use nvme resv-register and resv-release)"
