package filesystem

import (
	"path"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources/kind"
)

// groupFilesystem is a configured file system together with its group.
type groupFilesystem struct {
	*kind.Member
	*state.FilesystemResource
}

// conflictCandidates holds up to two of the file systems that have a device or directory in common: the first
// one, and the first one from a different group. Two are enough to find a conflict with any later file system,
// no matter how many there are.
type conflictCandidates []*groupFilesystem

func (u conflictCandidates) add(d *groupFilesystem) conflictCandidates {
	if len(u) == 0 || len(u) == 1 && u[0].Group != d.Group {
		return append(u, d)
	}
	return u
}

// preferOtherGroup returns a candidate that is not in group g if there is one, and otherwise any candidate. It
// returns nil if there are none.
func (u conflictCandidates) preferOtherGroup(g ids.Group) *groupFilesystem {
	for _, d := range u {
		if d.Group != g {
			return d
		}
	}
	if len(u) > 0 {
		return u[0]
	}
	return nil
}

// checkConflicts validates the file systems of all groups against each other. A device may be mounted only
// once, and a file system whose mount point is inside another's must be in the same group and start later. Each
// file system is compared with those that precede it in the configuration.
func checkConflicts(f clusterfile.File, all []kind.Member) {
	exclusive, shared := map[string]conflictCandidates{}, map[string]conflictCandidates{}
	// The map mounts is keyed by mount point, and below by each ancestor directory of a mount point.
	mounts, below := map[string]conflictCandidates{}, map[string]conflictCandidates{}
	for i := range all {
		a := &groupFilesystem{&all[i], all[i].Conf.Filesystem}
		claims := a.Conf.Claims()
		var same, above *groupFilesystem
		for _, c := range claims {
			if same == nil {
				same = exclusive[c.What].preferOtherGroup(a.Group)
			}
			if same == nil && !c.Shared {
				same = shared[c.What].preferOtherGroup(a.Group)
			}
		}
		for dir := path.Dir(a.Mount); dir != "/" && above == nil; dir = path.Dir(dir) {
			if b := mounts[dir].preferOtherGroup(a.Group); b != nil && b.Group != a.Group {
				above = b
			}
		}
		reportConflict(f, a, same, above, below[a.Mount].preferOtherGroup(a.Group))
		for _, c := range claims {
			if c.Shared {
				shared[c.What] = shared[c.What].add(a)
			} else {
				exclusive[c.What] = exclusive[c.What].add(a)
			}
		}
		mounts[a.Mount] = mounts[a.Mount].add(a)
		for dir := path.Dir(a.Mount); dir != "/"; dir = path.Dir(dir) {
			below[dir] = below[dir].add(a)
		}
	}
}

// reportConflict reports a configuration error if a conflicts with an earlier file system: same uses the same
// device, above belongs to another group and contains a's mount point, and inside is mounted under a's mount
// point. Each of the three may be nil.
func reportConflict(f clusterfile.File, a, same, above, inside *groupFilesystem) {
	b := above
	if b == nil && inside != nil && inside.Group != a.Group {
		b = inside
	}
	switch {
	case same != nil && a.Device == same.Device:
		f.Fail(a.At, "use each device for only one file system in the cluster",
			"the device %s of %s (group %s) is already used by %s (group %s)", a.Device, a.Mount, a.Group, same.Mount,
			same.Group)
	case same != nil:
		f.Fail(a.At, "use each device for only one file system in the cluster, even under different names",
			"the device %s of %s (group %s) is the same as, or is stored on, the device %s of %s (group %s)",
			a.Device, a.Mount, a.Group, same.Device,
			same.Mount, same.Group)
	case b != nil:
		f.Fail(a.At, "put both file systems in the same group, or choose another mount point",
			"the mount points %s (group %s) and %s (group %s) are nested, but their groups can run on different nodes", a.Mount, a.Group,
			b.Mount, b.Group)
	case inside != nil:
		f.Fail(a.At, "list "+a.Mount+" first", "%s of group %s is mounted before %s, which would hide it",
			inside.Mount, inside.Group, a.Mount)
	}
}
