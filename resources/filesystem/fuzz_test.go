package filesystem

import (
	"slices"
	"strings"
	"testing"
)

// FuzzDisk checks the parsing of a disk's first bytes, which are read before it is mounted.
func FuzzDisk(f *testing.F) {
	f.Add(newFakeSystem().head.data)
	f.Add([]byte("XFSB"))
	f.Add(make([]byte, extMagic+1))
	f.Add(append(make([]byte, btrfsMagic), "_BHRfS_M"...))
	f.Fuzz(func(t *testing.T, head []byte) {
		c := deviceHead{data: head}
		if fsType := c.fsType(); fsType != "" && fsType != "ext" && fsType != "xfs" && fsType != "btrfs" || c.isMultiDevice() && fsType != "btrfs" || c.hasRecordedErrors() && fsType != "ext" {
			t.Errorf("%q, damaged %v", fsType, c.hasRecordedErrors())
		}
		if (c.hasJournal() || c.hasExternalJournal()) && c.fsType() != "ext" {
			t.Errorf("%q has an ext journal", c.fsType())
		}
	})
}

// FuzzMountTable checks that planUnmount selects only mounts that belong to the mount point or the device, for
// any table that parses. Any user can create mounts with unusual names.
func FuzzMountTable(f *testing.F) {
	f.Add("36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue\n", 0)
	f.Add("22 1 254:0 / / rw - ext4 /dev/vda rw\n23 22 254:16 / /webdata rw - ext4 /dev/vdb rw\n24 23 0:5 / /webdata/a\\040b rw - proc none rw\n", 23)
	f.Fuzz(func(t *testing.T, text string, foreign int) {
		table, err := parseMounts(text)
		byID := map[int]bool{}
		for _, m := range table {
			byID[m.id] = true
		}
		if err != nil || len(byID) < len(table) { // The kernel's mount IDs are unique.
			return
		}
		d := planUnmount(table, "/webdata", vdb, func(m mount) bool { return m.id == foreign })
		// A mount may be selected if it is of the disk, is on the mount point, or is on top of another selected
		// mount.
		ours := func(m mount) bool {
			return m.isOfDevice(vdb) || m.point == "/webdata" && m.id != foreign ||
				slices.ContainsFunc(table, func(x mount) bool { return x.point == "/webdata" && x.id != foreign && x.dev == m.dev }) ||
				slices.ContainsFunc(d.ours, func(x mount) bool { return x.id == m.parent })
		}
		for _, m := range append(d.ours, d.strays...) {
			if m.point == "/" || !ours(m) {
				t.Errorf("planUnmount would unmount %s, which is the root or a foreign mount", m.point)
			}
		}
		if strings.Count(text, " - ") < len(d.ours) {
			t.Error("planUnmount returned more mounts than the mount table has lines")
		}
	})
}

// FuzzPins checks that only swap files and exports under the mount point are selected, and that the root cgroup
// and cgroups outside the namespace are never killed. The kernel's tables contain names that users choose.
func FuzzPins(f *testing.F) {
	f.Add("/webdata/swap file 1 0 -3\n/a\\040b file 1 0 -2\n")
	f.Add("# Version 1.1\n/webdata/pub\t*(ro)\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range append(parseSwapFiles(text, []string{"/webdata"}), parseExports(text, []string{"/webdata"})...) {
			if !isWithin(p.name, "/webdata") {
				t.Errorf("%v", p)
			}
		}
		if g := parseUnifiedCgroupPath(text); cgroupProtectionReason(g, "/picket.service", "/init.scope") == "" && (g == "/" || strings.Contains(g, "/../")) {
			t.Errorf("cgroup %q is not protected from being killed", g)
		}
	})
}
