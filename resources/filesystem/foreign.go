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

// foreignMountPredicate recognises what others have mounted on the mount point. This process knows what it has mounted itself; for
// the mounts of an earlier one the log's names of the disk decide. A mount that nothing proves foreign counts as ours:
// another node is to get the disk after the stop.
func (f *Filesystem) foreignMountPredicate(table []mount) func(mount) bool {
	o := f.getMounted()
	return func(m mount) bool {
		switch {
		case f.isRemote():
			return !f.matchesExport(m)
		case o.dev != (devno{}):
			return !m.isOfDevice(o.dev)
		case f.isRefused(m), m.fsType != f.opt.Type, isSystemDevice(table, m.dev):
			return true
		}
		same, known := f.compareWithLog(m.deviceNumber(), deviceHead{}) // it is not read: the disk may be dead
		return known && !same
	}
}

// compareWithLog compares a device with the disk that the log knows: by hardware if both have such a name, else by the UUID.
// known is false if there is nothing to compare.
func (f *Filesystem) compareWithLog(d devno, head deviceHead) (same, known bool) {
	if f.opt.Known == nil {
		return false, false
	}
	a, b := f.opt.Known(), f.deviceClaims(d, head)
	if same, known = compareClaims(a, b, false); known {
		return same, known
	}
	return compareClaims(a, b, true)
}

// compareClaims looks for a name that two devices share, among their UUIDs or among all others.
func compareClaims(a, b []state.Claim, byUUID bool) (same, known bool) {
	fsType := func(list []state.Claim) (out []state.Claim) {
		for _, c := range list {
			if isUUID := strings.HasPrefix(c.What, state.ClaimUUID("").What); isUUID == byUUID && (byUUID || !c.Shared) {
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

// StopOwn unmounts what is on the mount point if it certainly belongs to the group: the very disk that the log knows,
// by its hardware, or on a node of the group the device that the cluster file names.
func (f *Filesystem) StopOwn(ctx context.Context, listed bool) error {
	return f.runStop(ctx, func(ctx context.Context) error {
		table, err := f.sys.Mounts()
		if err != nil {
			return err
		}
		at := topMount(table, f.opt.Mount)
		if at == nil {
			return nil
		}
		if !f.belongsToGroup(table, *at, listed) {
			f.setRefused(*at)
			return nil
		}
		if !f.isRemote() {
			f.setMounted(mountedDevice{device: device{at.deviceNumber(), at.source}})
		}
		return f.stop(ctx)
	})
}

// belongsToGroup reports whether a mount on the mount point certainly belongs to the group.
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
		return false // a UUID alone shows nothing there: a copy has it, too
	}
	head, _ := f.sys.Head(at.source)
	if same, known := f.compareWithLog(at.deviceNumber(), head); known && !same {
		return false
	}
	path := devicePath(f.opt.Device)
	dev, node, err := f.sys.Device(path)
	if err != nil {
		return false
	}
	d, err := f.chooseDevice(table, device{dev, node}, f.sys.Alike(path, dev))
	return err == nil && at.isOfDevice(d.dev)
}

// Others names what is mounted at the mount point, and on a node of the group what else would keep the file system from
// being mounted.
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
