package storage

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/reservation"
)

// disk is a resource that makes a whole disk reject the writes of all other machines.
type disk struct {
	path    string
	isProof bool // whether a failover relies on the reservation instead of on fencing
	on      kind.Node
	// A hung health check must not delay a stop, so each has its own runner.
	ops, checks *blockdev.Runner
	held        atomic.Pointer[heldDisk]
}

// heldDisk is the result of a successful start, or of Observe.
type heldDisk struct {
	device blockdev.Device
	hold   *reservation.Hold
}

func newDisk(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
	d := &disk{path: c.Device(), isProof: c.RenewalLifetime() > 0, on: on, ops: blockdev.NewRunner(), checks: blockdev.NewRunner()}
	if before, ok := on.Previous.(*disk); ok { // A registration that hangs in the kernel must also block the replacement.
		d.ops, d.checks = before.ops, before.checks
	}
	return d, nil
}

// findDisk returns the whole disk with the given path, and the paths through which to reserve it.
func findDisk(path string) (blockdev.Device, reservation.Disk, error) {
	dev, err := blockdev.ByPath(path)
	if err == nil {
		err = dev.CheckWholeDisk()
	}
	if err != nil {
		return "", reservation.Disk{}, err
	}
	disks, err := reservation.FindDisks("", dev.Number())
	if err != nil {
		return "", reservation.Disk{}, err
	}
	return dev, disks[0], nil
}

func (d *disk) Describe() string { return "disk " + d.path }

// Least implements resources.TimeoutAdvisor. A start may have to wait until a dead path times out.
func (d *disk) Least(context.Context) (start, stop time.Duration, err error) {
	return time.Minute, 0, nil
}

func (d *disk) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	return d.ops.Run(ctx, "reservation of "+d.path, func(ctx context.Context) error { return d.start(ctx, epoch, adopt) })
}

func (d *disk) start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	var dev blockdev.Device
	var paths reservation.Disk
	err := retryBriefly(ctx, func() (err error) {
		dev, paths, err = findDisk(d.path)
		return err
	})
	if err != nil {
		return err
	}
	key, err := d.claim(ctx)
	if err != nil {
		return err
	}
	h := d.newHold(dev, reservation.KeyOf(max(epoch, key)))
	d.ops.SetStep("reserving the disk")
	// Caches are valid only on a machine that has held the reservation without interruption.
	if (adopt || dev.CheckUnused() != nil) && reservation.CheckHeld(paths) == nil {
		err = h.Adopt(ctx)
	} else {
		err = d.take(ctx, h, dev)
	}
	if err != nil {
		h.Close()
		return err
	}
	d.replaceHeld(&heldDisk{dev, h})
	return nil
}

func (d *disk) newHold(dev blockdev.Device, key reservation.Key) *reservation.Hold {
	h := &reservation.Hold{
		Key:       key,
		Find:      func() ([]reservation.Disk, error) { return reservation.FindDisks("", dev.Number()) },
		NotedKeys: reservation.KeyFileIn(d.on.StateDir),
		Log:       d.on.Log,
	}
	if d.isProof {
		h.GrantedUntil, h.HasFormerOwner = d.on.GrantedUntil, d.on.HasFormerOwner
	}
	return h
}

// Observe implements resources.Observable. The health checks continue with the key of the earlier process.
func (d *disk) Observe(ids.Epoch) {
	if dev, err := blockdev.ByPath(d.path); err == nil { // Monitor reports a missing disk.
		d.held.CompareAndSwap(nil, &heldDisk{dev, d.newHold(dev, 0)})
	}
}

// claim waits until the log has assigned the disk to the group, and returns the result of kind.Node.ClaimKey.
func (d *disk) claim(ctx context.Context) (ids.Epoch, error) {
	names, err := filesystem.DeviceClaims(ctx, d.path)
	if err != nil || len(names) == 0 {
		return 0, err
	}
	d.ops.SetStep("waiting for the Raft log")
	return d.on.ClaimKey(ctx, names)
}

// take reserves a disk to which another machine may have written. Whatever this machine remembers of the disk is discarded
// first, because the registration would let it reach the disk.
func (d *disk) take(ctx context.Context, h *reservation.Hold, dev blockdev.Device) error {
	if err := retryBriefly(ctx, func() error { return forgetContents(dev) }); err != nil {
		return fmt.Errorf("%s was not reserved, because this node may have outdated data of it in memory (%w): "+
			"stop whatever uses the disk, or reboot the node", d.path, err)
	}
	if err := checkNotWitness(d.path); err != nil {
		return err
	}
	if err := h.Take(ctx); err != nil {
		return err
	}
	// The former owner could write until now, and udev may have read the disk or activated a volume in the meantime.
	return retryBriefly(ctx, func() error { return forgetContents(dev) })
}

// forgetContents discards the volume mappings and cached blocks of a disk, unless it is in use.
func forgetContents(dev blockdev.Device) error {
	if err := dev.CheckUnused(); err != nil {
		return err
	}
	if err := dev.RemoveVolumes(); err != nil {
		return err
	}
	if err := dev.DropCaches(); err != nil {
		return err
	}
	return dev.CheckUnused() // The volumes have hidden the other users of the devices below them.
}

// Stop leaves the disk reserved, because a former owner that was never confirmed down may resume at any time.
func (d *disk) Stop(ctx context.Context) error {
	return d.ops.Run(ctx, "release of "+d.path, func(context.Context) error {
		d.replaceHeld(nil)
		return nil
	})
}

func (d *disk) replaceHeld(h *heldDisk) {
	old := d.held.Swap(h)
	if old != nil {
		go old.hold.Close() // Close blocks while a health check hangs on a dead disk.
	}
}

func (d *disk) Monitor(ctx context.Context) error {
	return d.checks.Run(ctx, "health check of "+d.path, func(ctx context.Context) error {
		held := d.held.Load()
		if held == nil {
			return errors.New("this node has not reserved " + d.path)
		}
		// The coverage checks of the other resources find the disk by its path.
		dev, err := blockdev.ByPath(d.path)
		if err == nil && dev != held.device {
			return fmt.Errorf("%s now refers to %s, but the reserved disk is %s", d.path, dev, held.device)
		}
		return blockdev.CheckHold(ctx, d.path, held.hold.Check)
	})
}
