package storage

import (
	"cmp"
	"context"
	"path"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
)

// ExamineAgentBootMounts returns an obstacle if c is a stock agent that uses a shared disk, and this machine mounts that disk at boot.
func ExamineAgentBootMounts(ctx context.Context, c state.ResourceConfig) *resources.Obstacle {
	if s := agentStorage(c); s != (filesystem.Storage{}) {
		return s.ExamineBootMounts(ctx)
	}
	return nil
}

// agentStorage returns the block storage that a stock agent gives to one node at a time.
func agentStorage(c state.ResourceConfig) filesystem.Storage {
	if c.OCF == nil || c.OCF.Provider != "heartbeat" || c.RunsEverywhere() {
		return filesystem.Storage{}
	}
	value := func(name string) string { return param(c.OCF, name).Value }
	switch c.OCF.Agent {
	case "Filesystem":
		device := strings.NewReplacer("-U ", "UUID=", "-L ", "LABEL=").Replace(value("device"))
		if strings.HasPrefix(device, "/dev/") || strings.Contains(device, "=") {
			return filesystem.Storage{Device: device, Mount: path.Clean(value("directory"))}
		}
	case "LVM", "LVM-activate":
		group := cmp.Or(value("vgname"), value("volgrpname"))
		if volume := value("lvname"); volume != "" {
			return filesystem.Storage{Device: "/dev/" + group + "/" + volume}
		}
		return filesystem.Storage{VolumeGroup: group}
	case logicalUnitAgent:
		return filesystem.Storage{Device: value("path")}
	}
	return filesystem.Storage{}
}
