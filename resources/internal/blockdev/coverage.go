package blockdev

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/drbdtool"
	"github.com/picket-ha/picket/resources/reservation"
)

// passingLayouts store each block in one place, and fail a write if that place rejects it.
var passingLayouts = []string{"linear", "striped", "crypt", "error"}

// singleDiskLayouts keep metadata that can disagree with the data if only one of the two is writable. For example, a volume whose
// snapshot rejects a write continues without it. A single disk rejects everything at once, which has the effect of a crash.
var singleDiskLayouts = []string{"snapshot", "snapshot-origin", "snapshot-merge", "thin", "thin-pool"}

// Cover is the set of disks that a group reserves.
type Cover struct {
	disks       []Device
	replicated  bool // the disks are DRBD devices, which have no reservation
	readMapping func(Device) (mapping, error)
}

// FindCover returns the Cover that consists of the disks with the given paths, or of the DRBD resources with the given IDs.
func FindCover(paths []string) (Cover, error) {
	c := Cover{readMapping: readMapping, replicated: AreReplicated(paths)}
	if c.replicated {
		var err error
		paths, err = drbdDevices(paths)
		if err != nil {
			return c, unsure(err)
		}
	}
	for _, p := range paths {
		d, err := ByPath(p)
		if err != nil {
			return c, unsure(err)
		}
		c.disks = append(c.disks, d)
	}
	return c, nil
}

// AreReplicated reports whether the result of state.ResourceConfig.CoveringDisks names DRBD resources.
func AreReplicated(disks []string) bool {
	return len(disks) > 0 && strings.HasPrefix(disks[0], drbdtool.IDPrefix)
}

func drbdDevices(resourceIDs []string) (all []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, id := range resourceIDs {
		paths, err := drbdtool.Devices(ctx, strings.TrimPrefix(id, drbdtool.IDPrefix))
		if err != nil {
			return nil, err
		}
		all = append(all, paths...)
	}
	return all, nil
}

// unsure marks an error that can result from a change that udev or LVM is making at this moment.
func unsure(err error) error { return markedError{err, resources.ErrUnsure} }

// markedError is an error that also matches mark, without a change of its text.
type markedError struct {
	error
	mark error
}

func (e markedError) Unwrap() []error { return []error{e.error, e.mark} }

// CheckHeld returns an error unless this machine holds the reservation of every disk.
func (c Cover) CheckHeld() error {
	for _, d := range c.disks {
		disks, err := reservation.FindDisks("", d.Number())
		if err == nil {
			err = reservation.CheckHeld(disks[0])
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", d, err)
		}
	}
	return nil
}

// CheckLayout returns an error if the named volume, which has the given type of segment, could acknowledge a write while some
// of the disks reject writes.
func (c Cover) CheckLayout(volume, layout string) error {
	switch {
	case slices.Contains(passingLayouts, layout):
	case !slices.Contains(singleDiskLayouts, layout):
		return fmt.Errorf("%s has the layout %s, with which a former active node could acknowledge writes that the next one never sees: "+
			"use linear or striped volumes, or remove 'proof' from the group and configure fencing", volume, layout)
	case len(c.disks) > 1:
		return fmt.Errorf("%s has the layout %s, which is safe without fencing only in a group with a single disk: "+
			"remove the snapshot or thin pool, or remove 'proof' from the group and configure fencing", volume, layout)
	}
	return nil
}

// Check returns an error unless every write to d goes to one of the disks, through layouts that CheckLayout accepts.
func (c Cover) Check(d Device) error {
	switch {
	case slices.Contains(c.disks, d):
		return nil
	case d.isPartition():
		return c.Check(Device(filepath.Dir(string(d))))
	case d.Number() == "":
		return unsure(fmt.Errorf("cannot inspect %s", d))
	case c.replicated:
		return fmt.Errorf("data is stored on %s, which does not belong to a DRBD resource that the group lists before it", d)
	case d.read("md/level") != "":
		return c.CheckLayout(d.String(), "software RAID")
	case !d.isMapped() || d.isMultipath():
		return fmt.Errorf("data is stored on %s, which the group does not reserve: add a 'disk' entry for it", d)
	}
	m, err := c.readMapping(d)
	if err != nil {
		return unsure(err)
	}
	for _, layout := range slices.Compact(m.targets) {
		if err := c.CheckLayout(d.String(), layout); err != nil {
			return err
		}
	}
	below, err := list(string(d) + "/slaves")
	if err != nil {
		return unsure(err)
	}
	for _, b := range below {
		if err := c.Check(b); err != nil {
			return err
		}
	}
	return nil
}

// CheckCovered runs Cover.Check for each device. Before a start, it also runs Cover.CheckHeld. Afterward, the health checks of
// the disks do that.
func CheckCovered(disks []string, starting bool, devices ...Device) error {
	c, err := FindCover(disks)
	if err != nil {
		return err
	}
	for _, d := range devices {
		if err := c.Check(d); err != nil {
			return err
		}
	}
	if starting && !c.replicated {
		return c.CheckHeld()
	}
	return nil
}

// CheckWritable runs reservation.CheckWritable for the disks under the devices. A path that fails at that moment looks
// like one without a key, so the error wraps resources.ErrUnsure.
func CheckWritable(devices ...Device) error {
	var all []reservation.Disk
	for _, d := range devices {
		disks, _ := reservation.FindDisks("", d.Number())
		for _, disk := range disks {
			if !slices.ContainsFunc(all, func(x reservation.Disk) bool { return x.Name == disk.Name }) {
				all = append(all, disk)
			}
		}
	}
	if err := reservation.CheckWritable(all); err != nil {
		return unsure(err)
	}
	return nil
}

// Obstacle converts the result of a coverage check into that of an examination.
func Obstacle(err error) *resources.Obstacle {
	if err == nil || errors.Is(err, resources.ErrUnsure) {
		return nil
	}
	return &resources.Obstacle{Text: err.Error(), Sure: true, Invalid: true}
}

// VolatileReservationObstacle refuses a failover that relies on the reservation of a disk without persistent registrations.
func VolatileReservationObstacle(path string) *resources.Obstacle {
	return &resources.Obstacle{Unsafe: true, Works: true, TwoNodes: true, Text: fmt.Sprintf("%s does not keep reservations across a power failure, "+
		"after which a former active node that is still running could write to it: "+
		"enable APTPL on the storage system, or remove 'proof' from the group and configure fencing", path)}
}

// holdRetryDelay is the pause between two attempts to read a reservation.
const holdRetryDelay = 500 * time.Millisecond

// CheckHold is the health check of a reservation. check is [reservation.Hold.Check], and name says what is reserved.
//
// Reservations are read through the individual paths, which all fail for a while when a storage system changes controllers. Multipath
// queues the service's requests meanwhile, so this check waits too, and then ends like one that has timed out.
func CheckHold(ctx context.Context, name string, check func(context.Context) error) error {
	for {
		err := check(ctx)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, reservation.ErrPathUnregistered): // The path may be unused, and a restart would fail because of it.
			return markedError{fmt.Errorf("%s: %w", name, err), resources.ErrNotAsked}
		case !errors.Is(err, reservation.ErrUnreadable):
			return fmt.Errorf("this node no longer has exclusive access to %s: %w", name, err)
		}
		if !bounded.Sleep(ctx, holdRetryDelay) {
			return unsure(fmt.Errorf("cannot read the reservation of %s: %w", name, err))
		}
	}
}
