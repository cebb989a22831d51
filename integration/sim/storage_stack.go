package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file simulates the resource types disk and lvm. A volume group keeps running when its machine loses a disk. The simulated
// nodes omit the real check that all disks are held, so that a wrong order of starts shows as a violation.

// volumeDisks returns the numbers of the disks on which a volume group is stored, or nil for any other resource. The name of
// the volume group has a letter for each.
func volumeDisks(r state.ResourceConfig) (disks []int) {
	if r.Kind() == state.VolumeGroupKind {
		for _, letter := range r.ID[len(state.VolumeGroupKind+":"):] {
			disks = append(disks, int(letter-'a')+1)
		}
	}
	return disks
}

// volumeOn returns a volume group that is active on the machine and uses the disk, or "".
func (m *machine) volumeOn(disk int) ids.Resource {
	for _, r := range m.runningResources() {
		if m.isOn() && slices.Contains(m.running[r].volumeDisks, disk) {
			return r
		}
	}
	return ""
}

// startStackResource simulates the checks of a start, and returns the reason for a failure, or an empty string.
func (p *process) startStackResource(a core.Run) string {
	w, r := p.m.w, a.Resource
	if r.IsDisk() && w.reservations[diskNumber(r)].node != p.m.name && p.m.volumeOn(diskNumber(r)) != "" {
		return "the node has outdated data of the disk"
	}
	if w.mayOutlive[ownedResource{r.ID, a.Request.Epoch}] {
		return "" // A paused daemon can finish a start late, and the disks then accept or reject its writes.
	}
	for _, disk := range volumeDisks(r) {
		held := w.reservations[disk]
		if held.node != p.m.name || held.epoch < a.Request.Epoch {
			w.violationf("UNRESERVED DISK: %s activates %s at epoch %d while disk %d is held by %v", p.m.name, r.ID, a.Request.Epoch, disk, held)
		}
	}
	return ""
}
