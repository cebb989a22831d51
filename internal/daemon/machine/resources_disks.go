package machine

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/filesystem"
)

// claimDisk asks the cluster to assign a disk to this node. The disk is about to be mounted, or is mounted
// already. The result is that of driver.Claim.Key.
func (x *instance) claimDisk(ctx context.Context, names []state.Claim) (ids.Epoch, error) {
	claim := x.claim.Load()
	if claim == nil {
		return 0, errors.New("no cluster connection is available to authorize claiming the disk")
	}
	return claim.Key(ctx, state.Disk{Resource: x.config.ID, Device: x.config.Device(), Claims: names})
}

// recordedDiskClaims returns the names under which the Raft log records a resource's disk, regardless of which
// node has the disk.
func recordedDiskClaims(s state.State, c state.ResourceConfig) []state.Claim {
	for _, g := range s.Groups {
		for _, d := range g.Disks {
			if d.Resource == c.ID && d.Device == c.Device() && d.Waits == "" {
				return d.Claims
			}
		}
	}
	return nil
}

// claimBeforeStart claims the disk that an agent or a script is about to mount. It skips picket's own
// storage resources, which claim their disk once they have found the device.
func claimBeforeStart(ctx context.Context, c state.ResourceConfig, claim driver.Claim) error {
	device := c.Device()
	if device == "" || c.IsStorage() {
		return nil
	}
	names, err := filesystem.DeviceClaims(ctx, device)
	if err != nil || len(names) == 0 {
		return err
	}
	return claim(ctx, state.Disk{Resource: c.ID, Device: device, Claims: names})
}

// Look identifies the disks of the given resources. It omits devices that are not present, and stops at the
// first error.
func (r *Resources) Look(ctx context.Context, list []state.ResourceConfig) (out []state.Disk) {
	for _, c := range list {
		names, err := filesystem.DeviceClaims(ctx, c.Device())
		if err != nil {
			return out // The start will report the error.
		}
		if len(names) > 0 {
			out = append(out, state.Disk{Resource: c.ID, Device: c.Device(), Claims: names})
		}
	}
	return out
}
