package filesystem

import (
	"path"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// groupFilesystem is a file system of a group.
type groupFilesystem struct {
	*kind.Member
	*state.FilesystemResource
}

// conflictCandidates are the first two file systems with something in common, of two groups if there are two. That is enough to
// find one that conflicts with a third, however many there are.
type conflictCandidates []*groupFilesystem

func (u conflictCandidates) add(d *groupFilesystem) conflictCandidates {
	if len(u) == 0 || len(u) == 1 && u[0].Group != d.Group {
		return append(u, d)
	}
	return u
}

// preferOtherGroup returns one of another group, or else any.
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

// checkConflicts compares the file systems of all groups: one device is mounted once, and what lies inside another one is
// started after it, in the same group. Each is compared with those before it.
func checkConflicts(f clusterfile.File, all []kind.Member) {
	exclusive, shared := map[string]conflictCandidates{}, map[string]conflictCandidates{}
	mounts, below := map[string]conflictCandidates{}, map[string]conflictCandidates{} // by mount point, and by each directory above one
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

// reportConflict refuses a file system that conflicts with one before it: that has the same device, is of another group
// and contains it, or lies inside it.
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
