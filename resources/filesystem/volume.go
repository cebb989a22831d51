package filesystem

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

// Without an 'lvm' entry, a logical volume stays active on every node, and each kernel keeps the layout that it has loaded.

// volumeLayout describes what the kernel remembers about a mapped device.
type volumeLayout struct {
	isVolume bool // the device is a logical volume, or is built on one
	// remapping is the result of blockdev.Device.RemappingLayout, and stateful that of StatefulLayout.
	remapping, stateful string
}

func (*kernel) Layout(dev devno) volumeLayout {
	d, err := blockdev.ByNumber(dev.String())
	if err != nil {
		return volumeLayout{}
	}
	return volumeLayout{d.Volume() != "", d.RemappingLayout(), d.StatefulLayout()}
}

func (*kernel) RefreshVolume(ctx context.Context, dev devno) error {
	d, err := blockdev.ByNumber(dev.String())
	if err != nil {
		return err
	}
	return d.Volume().Refresh(ctx)
}

// refreshVolume must precede a new mount. After a pvmove on another node, the volume would still lead to the old copy of the
// file system.
func (f *Filesystem) refreshVolume(ctx context.Context, d device) error {
	switch layout := f.sys.Layout(d.dev); {
	case !layout.isVolume, f.coveringDisks != nil: // A volume on the group's disks has just been activated.
		return nil
	case layout.remapping != "": // A pool would write its outdated metadata.
		return nil
	case layout.stateful != "" && !f.reserveIsProof: // It needs an entry that activates it, which may accept a missing disk.
		return nil
	}
	f.ops.SetStep("running lvm")
	if err := f.sys.RefreshVolume(ctx, d.dev); err != nil {
		return fmt.Errorf("%s was not mounted, because another node may have changed its layout: %w", f.opt.Device, err)
	}
	return nil
}

// refreshReservedVolume repeats refreshVolume, because the former owner could change the layout until the disks were reserved. It
// fails if the volume has moved to another disk meanwhile.
func (f *Filesystem) refreshReservedVolume(ctx context.Context, d device) error {
	if !f.reserveIsProof || !f.sys.Layout(d.dev).isVolume {
		return nil
	}
	if err := f.refreshVolume(ctx, d); err != nil {
		return err
	}
	return f.checkReservation(ctx, d)
}

// statefulVolumeObstacle refuses a volume that a refresh does not bring up to date. That does not apply if an earlier
// resource activates the volume, so the obstacle has Absent.
func (f *Filesystem) statefulVolumeObstacle(dev devno) *resources.Obstacle {
	layout := f.sys.Layout(dev).stateful
	if layout == "" || f.coveringDisks != nil {
		return nil
	}
	return &resources.Obstacle{Unsafe: true, Works: true, Absent: true, TwoNodes: true, Text: fmt.Sprintf(
		"%s has the layout %s, which is corrupted if it is active on several nodes: add '- lvm: GROUP' with the name of its volume group "+
			"before the file system, and run 'vgchange -an GROUP' on the nodes that do not use it", f.opt.Device, layout)}
}
