package config

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources/kinds"
)

// reservedDevices returns the devices of the group's "disk" entries.
func reservedDevices(g *state.GroupConfig) (devices []string) {
	for i := range g.Resources {
		if g.Resources[i].IsDisk() {
			devices = append(devices, g.Resources[i].Device())
		}
	}
	return devices
}

// coverByDisks makes the reserved disks the proof of the group's i-th resource, and reports whether that resource is of a
// type that allows it.
func (r *clusterReader) coverByDisks(g *state.GroupConfig, i int, devices []string) bool {
	res := &g.Resources[i]
	ok, err := kinds.CanCover(*res, g.Resources[:i])
	(&clusterfile.Entry{File: fileAdapter{r.document}}).FailIfError(r.nodeAt["id/"+string(res.ID)], err)
	if res.IsDisk() {
		devices = res.Disks.Devices
	}
	if ok {
		res.Disks = &state.ReservedDisks{Devices: devices, Life: r.cfg.Timing.AddressLifetime()}
	}
	return ok
}

// checkDiskEntries checks that each group holds all of its disks before anything can use them, and reacts to their loss.
func (r *clusterReader) checkDiskEntries() {
	mayUseDisks := func(res state.ResourceConfig) bool {
		return !res.IsDisk() && res.IP == nil && !res.IsCheck() && !res.RunsEverywhere()
	}
	for _, g := range r.cfg.Groups {
		firstDisk := slices.IndexFunc(g.Resources, state.ResourceConfig.IsDisk)
		if firstDisk < 0 {
			continue
		}
		firstUser := slices.IndexFunc(g.Resources, mayUseDisks)
		for i, res := range g.Resources {
			at := r.nodeAt["id/"+string(res.ID)]
			switch {
			case g.Parallel && i == firstDisk:
				r.fail(at, "remove 'parallel' from the group", "group %s is parallel, so its resources would not wait until its disks are reserved", g.Name)
			case res.IsDisk() && firstUser >= 0 && firstUser < i:
				r.fail(at, "move this entry above it", "%s is reserved after %s has started", res.ID, g.Resources[firstUser].ID)
			case res.ReservesDisk() && !res.IsDisk():
				r.fail(at, "remove 'reserve', and give its disk a 'disk' entry", "%s has 'reserve: true', but group %s lists its disks", res.ID, g.Name)
			case res.Disks != nil && res.OnFail == state.OnFailIgnore:
				r.failIgnoredCoverage(res.ID)
			}
		}
	}
}

func (r *clusterReader) failIgnoredCoverage(id ids.Resource) {
	r.fail(r.nodeAt["id/"+string(id)], "remove 'on_fail'", "the failures of %s cannot be ignored, because its health check verifies that the data is protected", id)
}
