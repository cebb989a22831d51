package filesystem

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

var _ resources.OwnStopper = (*Filesystem)(nil)

// foreignMountPredicate returns a function that reports whether a mount on the mount point belongs to something
// other than the group. If this process mounted the device, the function compares against that device. For a
// mount left by an earlier process, it compares against the disk's names in the Raft log. A mount counts as the
// group's unless there is evidence to the contrary, because another node will take over the disk after the
// stop.
func (f *Filesystem) foreignMountPredicate(table []mount) func(mount) bool {
	o := f.getMountedDevice()
	return func(m mount) bool {
		switch {
		case f.isRemote():
			return !f.matchesExport(m)
		case o.dev != (devno{}):
			return !m.isOfDevice(o.dev)
		case f.isRefusedMount(m), m.fsType != f.opt.Type, isSystemDevice(table, m.dev):
			return true
		}
		same, known := f.matchesClaimedDisk(m.deviceNumber(), deviceHead{}) // Do not read the disk, which may be dead.
		return known && !same
	}
}

// matchesClaimedDisk reports whether d is the disk that the Raft log records for the group. It compares hardware
// names if both sides have one, and otherwise UUIDs. The result known is false if there is nothing to compare.
func (f *Filesystem) matchesClaimedDisk(d devno, head deviceHead) (same, known bool) {
	if f.opt.Known == nil {
		return false, false
	}
	a, b := f.opt.Known(), f.deviceClaims(d, head)
	if same, known = compareClaims(a, b, false); known {
		return same, known
	}
	return compareClaims(a, b, true)
}

// compareClaims reports whether a and b have a name in common. It considers only UUID claims if byUUID is set,
// and otherwise only the other exclusive claims. The result known is false if either list has no such claim.
func compareClaims(a, b []state.Claim, byUUID bool) (same, known bool) {
	fsType := func(list []state.Claim) (out []state.Claim) {
		for _, c := range list {
			if isUUID := strings.HasPrefix(c.What, state.FilesystemUUIDClaim("").What); isUUID == byUUID && (byUUID || !c.Shared) {
				out = append(out, c)
			}
		}
		return out
	}
	a, b = fsType(a), fsType(b)
	return slices.ContainsFunc(a, func(x state.Claim) bool {
		return slices.ContainsFunc(b, func(y state.Claim) bool { return x.What == y.What })
	}), len(a) > 0 && len(b) > 0
}

// StopOwn implements resources.OwnStopper. It unmounts the file system on the mount point only if it certainly
// belongs to the group. That is the case if its hardware name matches the disk in the Raft log or, on one of
// the group's nodes (listed is set), if it is the configured device and the Raft log does not contradict that.
func (f *Filesystem) StopOwn(ctx context.Context, listed bool) error {
	return f.runStop(ctx, func(ctx context.Context) error {
		table, err := readMountsFor(f.sys, f.opt.Mount)
		if err != nil {
			return err
		}
		at := topMount(table, f.opt.Mount)
		if at == nil {
			return nil
		}
		if !f.belongsToGroup(table, *at, listed) {
			f.setRefusedMount(*at)
			return nil
		}
		if !f.isRemote() {
			f.setMountedDevice(mountedDevice{device: device{at.deviceNumber(), at.source}})
		}
		return f.stop(ctx)
	})
}

// belongsToGroup reports whether at, the mount on the mount point, certainly belongs to the group.
func (f *Filesystem) belongsToGroup(table []mount, at mount, listed bool) bool {
	if f.isRemote() {
		return listed && f.matchesExport(at)
	}
	if at.fsType != f.opt.Type || at.root != "/" || isSystemDevice(table, at.deviceNumber()) {
		return false
	}
	if f.opt.Known != nil {
		if same, known := compareClaims(f.opt.Known(), f.deviceClaims(at.deviceNumber(), deviceHead{}), false); known {
			return same
		}
	}
	if !listed {
		return false // On a node outside the group a UUID alone proves nothing, because a copy of the disk has the same one.
	}
	head, _ := f.sys.ReadHead(at.source)
	if same, known := f.matchesClaimedDisk(at.deviceNumber(), head); known && !same {
		return false
	}
	path := devicePath(f.opt.Device)
	dev, node, err := f.sys.Device(path)
	if err != nil {
		return false
	}
	d, err := f.chooseDevice(table, device{dev, node}, f.sys.DevicesMatchingLink(path, dev))
	return err == nil && at.isOfDevice(d.dev)
}

// Others implements resources.OwnStopper. It describes the mount on the mount point or, on one of the group's
// nodes, any other mount that would prevent a start. It returns "" if there is none.
func (f *Filesystem) Others(_ context.Context, listed bool) string {
	table, err := f.sys.Mounts()
	if err != nil {
		return ""
	}
	describe := func(m mount) string { return fmt.Sprintf("%s (%s) is mounted on %s", m.source, m.fsType, m.point) }
	if at := topMount(table, f.opt.Mount); at != nil {
		return describe(*at)
	}
	if !listed {
		return ""
	}
	dev, _, err := f.sys.Device(devicePath(f.opt.Device))
	for _, m := range table {
		if isWithin(m.point, f.opt.Mount) || err == nil && !f.isRemote() && m.isOfDevice(dev) {
			return describe(m)
		}
	}
	return ""
}

func (f *Filesystem) setRefusedMount(m mount) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused, f.refusedType = m, f.opt.Type
}

// isRefusedMount reports whether m is the mount recorded in f.refused. It also compares the device number, because
// the kernel reuses mount IDs.
func (f *Filesystem) isRefusedMount(m mount) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refused.id != 0 && f.refusedType == f.opt.Type && f.refused.id == m.id && f.refused.deviceNumber() == m.deviceNumber()
}
