// Package storage implements the resource types disk, which holds a persistent reservation, and lvm, which activates a volume
// group. It also verifies that agents keep their data on reserved disks. See "Storage stacks" in consensus/DESIGN.md.
package storage

import (
	"context"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/kind"
)

// DiskKind describes the disk resource type.
var DiskKind = kind.Kind{
	Name: state.DiskKind,
	Keys: diskKeys.Specs(),
	Read: func(e *clusterfile.Entry, c *state.ResourceConfig) { diskKeys.Read(e, c) },
	New:  newDisk,
	// A reservation outlasts its group, and runs nothing that could be a second instance.
	Running: func(context.Context, state.ResourceConfig, kind.Node) (bool, error) { return false, nil },
	Shared:  func(state.ResourceConfig) bool { return true },
}

// VolumeGroupKind describes the lvm resource type.
var VolumeGroupKind = kind.Kind{
	Name:      state.VolumeGroupKind,
	Keys:      volumeGroupKeys.Specs(),
	Read:      func(e *clusterfile.Entry, c *state.ResourceConfig) { volumeGroupKeys.Read(e, c) },
	New:       newVolumeGroup,
	Exclusive: func(state.ResourceConfig) bool { return true },
	Running: func(_ context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
		var o volumeGroupOptions
		if err := c.Other.DecodeOptions(&o); err != nil {
			return false, err
		}
		active, err := blockdev.Volumes(o.Name)
		return len(active) > 0, err
	},
}

var diskKeys = clusterfile.Keys[state.ResourceConfig]{
	{
		Name: "disk", Default: clusterfile.Required,
		Doc:   "A whole shared disk, which is reserved so that it rejects writes from all other nodes.",
		Value: clusterfile.Custom(schema.Pattern(`^/dev/`, "a path under /dev"), readDisk),
	},
}

func readDisk(e *clusterfile.Entry, f clusterfile.Field, res *state.ResourceConfig) {
	const example = "/dev/disk/by-id/wwn-0x5000c500a0b1c2d3"
	path, ok := e.Text(f, f.Name, "the path of a whole disk, such as "+example)
	if ok && (!strings.HasPrefix(path, "/dev/") || filesystem.CheckDevice(path) != nil) {
		e.Fail(f.Val, "use a path that is the same on every node, such as "+example, "%.80q is not the path of a disk", path)
	}
	res.ID, res.Other = ids.Resource(state.DiskKind+":"+path), state.NewOther(state.DiskKind, struct{}{})
	res.Disks = &state.ReservedDisks{Devices: []string{path}}
}

type volumeGroupOptions struct {
	Name string `json:"name"`
}

// namePattern matches the name of a volume group or a system ID (lvm(8), "Valid names").
var namePattern = lazyregexp.New(`^[A-Za-z0-9_+][A-Za-z0-9_+.-]{0,127}$`)

var volumeGroupKeys = clusterfile.Keys[state.ResourceConfig]{
	{
		Name: "lvm", Default: clusterfile.Required,
		Doc:   "The name of an LVM volume group, which is activated on the active node.",
		Value: clusterfile.Custom(schema.Text, readVolumeGroup),
	},
}

func readVolumeGroup(e *clusterfile.Entry, f clusterfile.Field, res *state.ResourceConfig) {
	name, ok := e.Text(f, f.Name, "the name of a volume group, such as vg0")
	if ok && !namePattern.MatchString(name) {
		e.Fail(f.Val, "use a name that vgs lists, such as vg0", "%.80q is not the name of a volume group", name)
	}
	res.ID, res.Other = ids.Resource(state.VolumeGroupKind+":"+name), state.NewOther(state.VolumeGroupKind, volumeGroupOptions{name})
	res.Other.Claims = []state.Claim{state.VolumeGroupClaim(name)}
}

// retryBriefly repeats f until it succeeds, for as long as udev may need to create a device or to finish probing one.
func retryBriefly(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, filesystem.DefaultDeviceWait)
	defer cancel()
	for {
		err := f()
		if err == nil {
			return nil
		}
		if !bounded.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// checkBriefly runs a check that passes unless it fails promptly. A query for reservations can block on one dead path of a disk
// that works, and must not use up the caller's time.
func checkBriefly(ctx context.Context, r *blockdev.Runner, check func() error) error {
	limit := 2 * time.Second
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/8)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := r.Run(ctx, "check of the disks", func(context.Context) error { return check() })
	if ctx.Err() != nil {
		return nil
	}
	return err
}
