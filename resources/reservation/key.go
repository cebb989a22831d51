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
	prefix    = Key('p')<<56 | Key('k')<<48
	epochMask = 1<<48 - 1
)

// KeyOf is the key of an owner. Epochs are indexes of a log: none of them needs more than 48 bits.
func KeyOf(e ids.Epoch) Key { return prefix | Key(e)&epochMask }

// ours reports whether picket made the key.
func (k Key) ours() bool { return k&^epochMask == prefix && k != prefix }

func (k Key) String() string {
	if k.ours() {
		return fmt.Sprintf("%#x (epoch %d)", uint64(k), uint64(k&epochMask))
	}
	return fmt.Sprintf("%#x", uint64(k))
}

// Look is what a disk says of itself.
type Look struct {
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
	done step = iota
	enter
	preempt
	reserve
)

// next decides what the owner of a key does with a disk, and whom it preempts; in says that it has registered. It never
// preempts a key that is newer, or not picket's.
func next(l Look, own Key, in bool) (step, Key, error) {
	for _, k := range append(slices.Clone(l.Keys), l.Holder) {
		switch {
		case k == 0:
		case !k.ours():
			return done, 0, foreign{k}
		case k > own:
			return done, 0, Newer{k}
		}
	}
	if l.Holder != 0 && l.Other {
		return done, 0, foreign{l.Holder}
	}
	if !in || !slices.Contains(l.Keys, own) {
		return enter, 0, nil
	}
	for _, k := range append([]Key{l.Holder}, l.Keys...) { // whoever preempts the holder has the reservation in one step
		if k != 0 && k != own {
			return preempt, k, nil
		}
	}
	if l.Holder == 0 {
		return reserve, 0, nil
	}
	return done, 0, nil
}

// Newer is the error of an owner that finds the key of a later one.
type Newer struct{ Key Key }

func (e Newer) Error() string {
	return "a later active node has reserved the disk with the key " + e.Key.String() + ": if that key belongs to a cluster that " +
		"no longer exists, " + clearing
}

// foreign is the error where somebody else has registered.
type foreign struct{ key Key }

func (e foreign) Error() string {
	return "a program other than picket has registered the key " + e.key.String() + " with the disk: stop that program or, " +
		"if the key is stale, " + clearing
}

// clearing is how a person takes all keys away.
const clearing = "unmount the disk on every node and clear its keys (sg_persist --out --register-ignore --param-sark=1 DISK; " +
	"sg_persist --out --clear --param-rk=1 DISK; for NVMe, use nvme resv-register and resv-release)"
