package filesystem

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// isMounted reports whether the file system is mounted, whoever has done it. It reads the mount table only: the disk may be
// another machine's, or hang.
func isMounted(_ context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
	k := &kernel{}
	table, err := k.Mounts()
	if err != nil {
		return false, err
	}
	at := topMount(table, c.Filesystem.Mount)
	if at == nil || at.fsType == "autofs" {
		return false, nil
	}
	if IsRemote(c.Filesystem.Type) {
		return IsRemote(at.fsType), nil
	}
	dev, _, err := k.Device(devicePath(c.Filesystem.Device))
	return err != nil || at.isOfDevice(dev), nil // a device whose link in /dev is gone is known by its mount point
}
