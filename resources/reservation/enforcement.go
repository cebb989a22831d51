package reservation

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file tests whether a disk enforces the reservations that it accepts. Some virtual disks only record them.

// Access is what a reserved disk allows one machine to do.
type Access string

// The values of Access.
const (
	// AccessUnknown means that the disk is not reserved, or supports no harmless command that would show the answer.
	AccessUnknown Access = ""
	// AccessRegistered means that the machine has a key, and is therefore entitled to write.
	AccessRegistered Access = "registered"
	// AccessRejected means that the disk rejects the machine's writes.
	AccessRejected Access = "rejected"
	// AccessUnenforced means that the disk executes the machine's writes although it has no key.
	AccessUnenforced Access = "unenforced"
)

// Observation is how a disk appears to one machine.
type Observation struct {
	// Holder is the key that holds the reservation, or 0. Holds is set if this machine is registered with that key.
	Holder Key    `json:"holder,omitempty"`
	Holds  bool   `json:"holds,omitempty"`
	Access Access `json:"access,omitempty"`
	// Free is set if the disk has no keys and the machine does not use it, so that a trial reservation would disturb nothing.
	Free bool `json:"free,omitempty"`
	// InUse is set, by the caller of Observe, if the machine has the disk or a volume on it mounted or open.
	InUse bool `json:"in_use,omitempty"`
}

// TrialStep is what a machine does to a disk before it reports an Observation.
type TrialStep string

// The values of TrialStep.
const (
	TrialObserve TrialStep = "observe"
	TrialReserve TrialStep = "reserve"
	TrialRelease TrialStep = "release"
)

// TrialKey is the key of a trial reservation. No grant is the first entry of a log, so every owner can preempt this key.
const TrialKey = keyPrefix | 1

// writeProber is a Path that can test for write access without changing any data.
type writeProber interface{ probeWrite() Access }

// hasKey reports whether p is registered with k. Replacing a key with itself succeeds only then.
func hasKey(p Path, k Key) (bool, error) {
	if k == 0 { // The command would remove the key.
		return false, nil
	}
	err := retryOnPath(p, func() error { return p.Register(k, k) })
	if errors.Is(err, ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

// isHolder reports whether a path of d is registered with the key that holds the reservation.
func isHolder(d Disk, status Status) bool {
	return status.Holder.isPicketKey() && slices.ContainsFunc(d.Paths, func(p Path) bool {
		has, _ := hasKey(p, status.Holder)
		return has
	})
}

// CheckHeld returns an error unless this machine holds picket's reservation of d.
func CheckHeld(d Disk) error {
	status, err := readStatus(d)
	if err == nil && !isHolder(d, status) {
		return errors.New("this node does not hold the disk's reservation")
	}
	return err
}

// CheckKeys returns an error if d has a key or a reservation that no owner would remove, because picket did not create it.
func CheckKeys(d Disk) error {
	status, err := readStatus(d)
	if err == nil {
		_, _, err = nextStep(status, keyPrefix|epochMask, false)
	}
	return err
}

// Observe tests what d allows this machine to do. It changes neither data nor keys. own lists the keys that this machine has
// registered. The caller must clear Observation.Free if the machine uses the disk.
func Observe(d Disk, own KeyFile) (Observation, error) {
	before, err := readStatus(d)
	if err != nil {
		return Observation{}, err
	}
	o := Observation{Holder: before.Holder, Free: before.Holder == 0 && len(before.Keys) == 0}
	if !before.Holder.isPicketKey() {
		return o, nil
	}
	o.Holds = isHolder(d, before)
	o.Access = probeAccess(d, before)
	if o.Access == AccessUnenforced && slices.ContainsFunc(before.Keys, own.has) {
		o.Access = AccessUnknown // A target may recognize a registered machine in a new session that has no key.
	}
	after, err := readStatus(d)
	if err != nil || after.Holder != before.Holder || !slices.Equal(after.Keys, before.Keys) {
		return Observation{Holder: before.Holder}, err // The probes may have met either state.
	}
	return o, nil
}

// checkEnforced returns an error if d lets this machine write although another machine has reserved it.
func checkEnforced(d Disk, own KeyFile) error {
	seen, err := Observe(d, own)
	if err == nil && seen.Access == AccessUnenforced {
		return errors.New("it accepts writes in spite of a reservation, so it would not reject a former active node: " +
			"remove 'proof' from the group, and configure fencing")
	}
	return err
}

// probeAccess returns the most permissive Access among the paths of d that respond.
func probeAccess(d Disk, status Status) Access {
	var unregistered []writeProber
paths:
	for _, p := range d.Paths {
		for _, k := range slices.Compact(slices.Sorted(slices.Values(status.Keys))) {
			has, err := hasKey(p, k)
			if has {
				return AccessRegistered
			}
			if err != nil {
				continue paths
			}
		}
		if w, ok := p.(writeProber); ok {
			unregistered = append(unregistered, w)
		}
	}
	result := AccessUnknown
	for _, p := range unregistered {
		access := p.probeWrite()
		if access != AccessUnknown && result != AccessUnenforced {
			result = access
		}
	}
	return result
}

// BeginTrial reserves d with TrialKey if it has no keys. No machine may be using the disk.
func BeginTrial(d Disk) (err error) {
	for _, p := range d.Paths {
		var status Status
		status, err = p.Look()
		if err != nil {
			continue
		}
		if len(status.Keys) > 0 {
			return nil
		}
		if err := retryOnPath(p, func() error { return p.Register(0, TrialKey) }); err != nil {
			return fmt.Errorf("cannot register a key: %w", err)
		}
		return retryOnPath(p, func() error { return p.Reserve(TrialKey) })
	}
	return err
}

// EndTrial removes this machine's TrialKey, and the reservation with it. It cannot affect the key of an owner.
func EndTrial(d Disk) {
	for _, p := range d.Paths {
		_ = retryOnPath(p, func() error { return p.Register(TrialKey, 0) }) // The next Observation shows whether it has worked.
	}
}

// The SCSI operation codes and the sense key that probeWrite uses (SBC-3).
const (
	opReadCapacity    = 0x25
	opRead            = 0x28
	opWrite           = 0x2a
	opCompareAndWrite = 0x89
	senseMiscompare   = 0x0e
	maxBlockSize      = 64 << 10
)

func (n devicePath) probeWrite() Access {
	if n.isNVMe {
		return n.probeNVMeWrite()
	}
	return probeSCSIWrite(func(cdb, data []byte, size int) ([]byte, error) { return SendCommand(n.name, cdb, data, size) })
}

// probeNVMeWrite sends Flush, which changes nothing, but which a reservation treats as a write (NVM Express Base Specification,
// Command Behavior in the Presence of a Reservation). Its success proves nothing, because a disk without a cache may ignore it.
func (n devicePath) probeNVMeWrite() (access Access) {
	_ = n.withFD(func(fd int) error {
		status, err := sendNVMe(asChange, fd, nvmeIoctlIO, nvmeFlush, [6]uint32{}, nil)
		if status == nvmeConflict {
			access = AccessRejected
		}
		return err
	})
	return access
}

// probeSCSIWrite sends write commands that cannot change the disk, even while another machine is writing to it.
//
// The first writes zero blocks. Its success proves nothing, because Linux's target lets every command without data pass
// (core_scsi3_pr_seq_non_holder). The second is a COMPARE AND WRITE whose comparison must fail.
func probeSCSIWrite(send func(cdb, data []byte, size int) ([]byte, error)) Access {
	_, err := send([]byte{opWrite, 9: 0}, nil, 0)
	if failure, _ := errors.AsType[CommandError](err); failure.IsConflict() {
		return AccessRejected
	}
	capacity, err := send([]byte{opReadCapacity, 9: 0}, nil, 8)
	if err != nil || len(capacity) < 8 {
		return AccessUnknown
	}
	size := int(binary.BigEndian.Uint32(capacity[4:]))
	if size <= 0 || size > maxBlockSize {
		return AccessUnknown
	}
	block, err := send([]byte{opRead, 8: 1, 9: 0}, nil, size)
	if err != nil || len(block) != size {
		return AccessUnknown
	}
	data := slices.Concat(block, block) // The expected contents precede the new ones.
	for i := range size {
		data[i] ^= 0xff
	}
	_, err = send([]byte{opCompareAndWrite, 13: 1, 15: 0}, data, 0)
	failure, _ := errors.AsType[CommandError](err)
	switch {
	case failure.IsConflict():
		return AccessRejected
	case err == nil, failure.Key == senseMiscompare:
		return AccessUnenforced
	}
	return AccessUnknown
}

// blockingPath is a Path whose commands can wait in the kernel, as those of every real disk can.
type blockingPath interface {
	// patience returns how long to wait for an answer before another path is tried too.
	patience() time.Duration
}

var _ blockingPath = devicePath{}

func (devicePath) patience() time.Duration { return 250 * time.Millisecond }

// readStatus reads the status of d through the first path that responds. A path that has gone silent blocks until the kernel
// gives it up, which takes longer than a health check may, so the other paths do not wait for it.
func readStatus(d Disk) (Status, error) {
	type answer struct {
		status Status
		err    error
	}
	answers := make(chan answer, len(d.Paths))
	ask := func(p Path) {
		status, err := p.Look()
		answers <- answer{status, err}
	}
	err := errors.New("there is no path to the disk")
	for asked, failed := 0, 0; failed < len(d.Paths); {
		var overdue <-chan time.Time
		if asked < len(d.Paths) {
			p := d.Paths[asked]
			asked++
			if b, ok := p.(blockingPath); ok {
				overdue = time.After(b.patience())
				go ask(p)
			} else {
				ask(p)
			}
		}
		select {
		case <-overdue:
		case a := <-answers:
			if a.err == nil {
				return a.status, nil
			}
			err = a.err
			failed++
		}
	}
	return Status{}, unreadableError{err}
}
