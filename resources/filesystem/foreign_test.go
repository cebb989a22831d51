package filesystem

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/state"
)

// TestStopOwn checks that StopOwn unmounts only what demonstrably belongs to the group, and that Others
// describes whatever remains.
func TestStopOwn(t *testing.T) {
	lun := func(names ...string) (out []state.Claim) {
		for _, n := range names {
			out = append(out, state.Claim{What: n})
		}
		return out
	}
	uuid := func(u string) string { return state.FilesystemUUIDClaim(u).What }
	const theirs = "/dev/vdb (ext4) is mounted on /webdata"
	for name, x := range map[string]struct {
		set        func(f *fakeSystem)
		has, known []state.Claim // claims of the local /dev/vdb and of the disk in the Raft log
		listed     bool
		gone       bool
		left       string
	}{
		"a disk of its own under the same name": {left: theirs},
		"the group's disk, from fstab":          {listed: true, gone: true},
		"another disk than its owner has":       {has: lun("disk 1"), known: lun("disk 2"), listed: true, left: theirs},
		"the disk that its owner has":           {has: lun("disk 1"), known: lun("disk 1"), gone: true},
		"a copy":                                {has: lun("disk 1", uuid("7")), known: lun("disk 2", uuid("7")), listed: true, left: theirs},
		"the same UUID, and no more is known":   {has: lun(uuid("7")), known: lun(uuid("7")), left: theirs},
		"another UUID":                          {has: lun(uuid("8")), known: lun(uuid("7")), listed: true, left: theirs},
		"another device on a node of the group": {
			listed: true,
			left:   "/dev/vdc (ext4) is mounted on /webdata",
			set:    func(f *fakeSystem) { f.table = f.table[:1]; f.addMount("/dev/vdc", "/webdata") },
		},
		"another type":             {listed: true, set: func(f *fakeSystem) { f.table[1].fsType = "xfs" }, left: "/dev/vdb (xfs) is mounted on /webdata"},
		"a directory of it":        {listed: true, set: func(f *fakeSystem) { f.table[1].root = "/www" }, left: theirs},
		"in another place":         {listed: true, set: func(f *fakeSystem) { f.table[1].point = "/mnt" }, left: "/dev/vdb (ext4) is mounted on /mnt"},
		"in another place, not so": {set: func(f *fakeSystem) { f.table[1].point = "/mnt" }},
		"below the mount point":    {listed: true, set: func(f *fakeSystem) { f.table[1].point = "/webdata/db" }, left: "/dev/vdb (ext4) is mounted on /webdata/db"},
		"an automount of systemd": {
			listed: true,
			left:   "systemd-1 (autofs) is mounted on /webdata",
			set: func(f *fakeSystem) {
				f.table[1].dev, f.table[1].source, f.table[1].fsType = devno{0, 50}, "systemd-1", "autofs"
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystem()
				f.devices["/dev/vdc"] = vdc
				f.claims = x.has
				f.addMount("/dev/vdb", "/webdata")
				if x.set != nil {
					x.set(f)
				}
				f.holders = []holder{{41, "postgres", "file"}}
				before := mountPoints(f.table)
				r := newTestFilesystem(t, f, func(o *Options) { o.Known = func() []state.Claim { return x.known } })
				checkError(t, r.StopOwn(timeoutContext(t, testTimeout), x.listed), "")
				if x.gone {
					before = []string{"/"}
				}
				if d := cmp.Diff(before, mountPoints(f.table)); d != "" || !x.gone && len(f.signals) > 0 {
					t.Errorf("the stop changed mounts or signaled processes unexpectedly: signals %v, mounts diff: %s", f.signals, d)
				}
				if got := r.Others(t.Context(), x.listed); got != x.left {
					t.Errorf("Others() = %q, want %q", got, x.left)
				}
				if x.listed && !x.gone { // A start must neither adopt the mount nor mount over it.
					if err := r.Start(timeoutContext(t, testTimeout), 1, false); err == nil || len(f.table) != len(before) {
						t.Errorf("Start over a foreign mount returned %v with mounts %v, want an error and no new mount", err, mountPoints(f.table))
					}
				}
			})
		})
	}
}

// TestStopLeavesForeignMounts checks that a stop unmounts whatever is mounted on top of the group's file
// system, but nothing that is merely at or under the same path.
func TestStopLeavesForeignMounts(t *testing.T) {
	for name, x := range map[string]struct {
		set  func(f *fakeSystem)
		want []string
	}{
		"another disk, since ours was unmounted by hand": {func(f *fakeSystem) {
			f.table = f.table[:1]
			f.addMount("/dev/vdc", "/webdata")
		}, []string{"/", "/webdata"}},
		"another disk on top of ours": {func(f *fakeSystem) { f.addMount("/dev/vdc", "/webdata") }, []string{"/"}},
		"a directory of ours, bound away": {func(f *fakeSystem) {
			f.addMount("/dev/vdb", "/var/www").root = "/www"
			f.addMount("/dev/vdc", "/var/www/x")
		}, []string{"/"}},
		"one that ours has never been below": {func(f *fakeSystem) {
			f.table = f.table[:1]
			f.addMount("/dev/vdc", "/webdata/db")
		}, []string{"/", "/webdata/db"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystem()
				f.devices["/dev/vdc"] = vdc
				r := newTestFilesystem(t, f, nil)
				checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
				x.set(f)
				if len(x.want) > 1 {
					f.holders = []holder{{41, "postgres", "file"}}
				}
				checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
				if d := cmp.Diff(x.want, mountPoints(f.table)); d != "" || len(f.signals) > 0 {
					t.Errorf("the stop changed mounts or signaled processes unexpectedly: signals %v, mounts diff: %s", f.signals, d)
				}
			})
		})
	}
}

// TestWithOptionsKeepsRefusal checks that a replacement leaves a foreign mount alone, and that a mount which was
// refused because of a wrong type is adopted once the type has been corrected.
func TestWithOptionsKeepsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.devices["/dev/vdc"] = vdc
		f.addMount("/dev/vdc", "/webdata")
		r := newTestFilesystem(t, f, nil)
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "is already mounted on /webdata")
		r = replaceOptions(t, r, func(o *Options) { o.Flags = "noatime" })
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		if len(f.table) != 2 {
			t.Errorf("the replacement unmounted a foreign file system; the mounts are %v", mountPoints(f.table))
		}

		f = newFakeSystem()
		f.addMount("/dev/vdb", "/webdata")
		r = newTestFilesystem(t, f, func(o *Options) { o.Type = "xfs" })
		checkError(t, r.StopOwn(timeoutContext(t, testTimeout), true), "")
		r = replaceOptions(t, r, func(o *Options) { o.Type = "ext4" })
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, true), "")
	})
}
