// Package reservation makes shared disks reject the writes of a group's earlier owners. It uses SCSI-3 and NVMe
// persistent reservations of the type Write Exclusive, Registrants Only. An owner acquires and checks its
// reservation through a [Hold].
//
// DESIGN.md describes the rules that the package follows, and consensus/DESIGN.md explains why they are safe.
// The package supports only Linux.
package reservation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// Key is the reservation key that an owner registers with a disk. It consists of the bytes "pk" followed by the
// owner's epoch, or by a later log index if the disk may have come from another group since the grant. Keys therefore
// order a disk's owners by age, and are distinguishable from those of other programs.
type Key uint64

const (
	keyPrefix = Key('p')<<56 | Key('k')<<48
	epochMask = 1<<48 - 1
)

// KeyOf returns the key of the owner with epoch e. Epochs are Raft log indexes, which never need more than 48
// bits.
func KeyOf(e ids.Epoch) Key { return keyPrefix | Key(e)&epochMask }

// isPicketKey reports whether k has the form of a key that picket created.
func (k Key) isPicketKey() bool { return k&^epochMask == keyPrefix && k != keyPrefix }

// String returns the key in hexadecimal, followed by the epoch if it is one of picket's keys.
func (k Key) String() string {
	if k.isPicketKey() {
		return fmt.Sprintf("%#x (epoch %d)", uint64(k), uint64(k&epochMask))
	}
	return fmt.Sprintf("%#x", uint64(k))
}

// Status is the reservation state that a disk reports.
type Status struct {
	// Keys lists the keys that any machine has registered. A key that is registered on several paths may appear
	// once for each.
	Keys []Key
	// Holder is the key that holds the reservation, or 0 if the disk is not reserved.
	Holder Key
	// Other means that the reservation is of a type that picket does not use.
	Other bool
}

// count returns how often the disk lists k.
func (s Status) count(k Key) (n int) {
	for _, x := range s.Keys {
		if x == k {
			n++
		}
	}
	return n
}

// step is the next action that an owner has to take on a disk.
type step int

const (
	stepDone step = iota
	stepRegister
	stepPreempt
	stepReserve
)

// nextStep returns the next action for the owner with the key own and, for stepPreempt, the key to preempt.
// registered says whether the owner has registered its paths. It never preempts a newer key or one that is not
// picket's, and returns an error instead.
func nextStep(status Status, own Key, registered bool) (step, Key, error) {
	if slices.Contains(status.Keys, 0) {
		return stepDone, 0, errZeroKey
	}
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
	// The holder comes last, because preempting it transfers the reservation, and Linux's NVMe target removes no key for the holder.
	for _, k := range status.Keys {
		if k != own && k != status.Holder {
			return stepPreempt, k, nil
		}
	}
	switch status.Holder {
	case own:
		return stepDone, 0, nil
	case 0:
		return stepReserve, 0, nil
	}
	return stepPreempt, status.Holder, nil
}

// errZeroKey means that an NVMe host is registered with the key 0, which lets it write and cannot be preempted. Most kernels
// leave that key behind when a program asks them to remove one.
var errZeroKey = errors.New("a machine is registered with the key 0, so it can write to the disk: " + clearKeysAdvice)

// NewerKeyError means that the disk has the key of a later owner.
type NewerKeyError struct{ Key Key }

// Error names the key and explains how to clear it if it is stale.
func (e NewerKeyError) Error() string {
	return "a later active node has reserved the disk with the key " + e.Key.String() + ": if that key belongs to a cluster that " +
		"no longer exists, " + clearKeysAdvice
}

// foreignKeyError means that a program other than picket has registered with or reserved the disk.
type foreignKeyError struct{ key Key }

func (e foreignKeyError) Error() string {
	return "a program other than picket has registered the key " + e.key.String() + " with the disk: stop that program or, " +
		"if the key is stale, " + clearKeysAdvice
}

// clearKeysAdvice tells the administrator how to remove all keys from a disk.
const clearKeysAdvice = "unmount the disk on every node and clear its keys (sg_persist --out --register-ignore --param-sark=1 DISK; " +
	"sg_persist --out --clear --param-rk=1 DISK; for NVMe, see docs/reference/resources.md)"
