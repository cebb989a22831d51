package filesystem

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// isMounted reports whether the file system is mounted, regardless of who mounted it. It does not read the
// disk, which may belong to another machine or may hang.
func isMounted(_ context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
	k := &kernel{}
	table, err := readMountsFor(k, c.Filesystem.Mount)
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
	return err != nil || at.isOfDevice(dev), nil // If the device's link in /dev is gone, the mount point alone identifies it.
}
