package storage

import (
	"context"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources/internal/blockdev"
)

// If a node has a devices file (lvmdevices(8)), LVM ignores all other disks there, and vgextend updates only the file of the node on which
// it runs. A disk that the file lacks may also be a copy that was left out on purpose, so picket adds only those that the group lists.

const ignoreDevicesFile = "devices/use_devicesfile=0"

// readWholeMetadata is like readMetadata. If this node's devices file hides a part of the volume group, it looks past the file, and also
// returns the physical volumes on the group's reserved disks, which addToDevicesFile must add before LVM can use them.
func (g *volumeGroup) readWholeMetadata(ctx context.Context) (meta metadata, toAdd []string, err error) {
	meta, err = readMetadata(ctx, g.name, "")
	if err == nil && !meta.partial || g.disks == nil {
		return meta, nil, err
	}
	if _, noFile := blockdev.RunLVM(ctx, "", "lvmdevices"); noFile != nil {
		return meta, nil, err
	}
	cover, coverErr := blockdev.FindCover(g.disks)
	list, listErr := blockdev.RunLVM(ctx, ignoreDevicesFile, "pvs", "--foreign", "--readonly", "--reportformat", "basic", "--noheadings",
		"--options", "pv_name", "--select", "vg_name="+g.name)
	if coverErr != nil || listErr != nil {
		return meta, nil, err
	}
	toAdd = slices.DeleteFunc(strings.Fields(list), func(path string) bool {
		dev, err := blockdev.ByPath(path)
		return err != nil || cover.Check(dev) != nil
	})
	meta, err = readMetadata(ctx, g.name, ignoreDevicesFile)
	return meta, toAdd, err
}

func addToDevicesFile(ctx context.Context, paths []string) error {
	for _, path := range paths {
		if _, err := blockdev.RunLVM(ctx, "", "lvmdevices", "--yes", "--adddev", path); err != nil {
			return err
		}
	}
	return nil
}
