package config

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestStorageStacks checks which resources may rely on a group's reserved disks instead of on fencing.
func TestStorageStacks(t *testing.T) {
	const (
		disks  = "{disk: /dev/sdb}, {disk: /dev/sdc}, "
		fs     = "{filesystem: /srv, device: /dev/vg/a, type: xfs"
		stack  = disks + "{lvm: vg}, " + fs + "}, "
		unit   = stack + "{ocf: 'heartbeat:iSCSITarget'}, {ocf: 'heartbeat:iSCSILogicalUnit', params: {"
		export = stack + "{ocf: 'heartbeat:exportfs', params: {"
		expiry = "proof: expiry, "
	)
	for _, c := range []struct {
		keys, resources, wantErr string
		covered                  int
	}{
		{expiry, stack + "{systemd: postgresql}", "", 2},
		{expiry, export + "directory: /exports, fsid: 0}}", "", 2},
		{expiry, unit + "implementation: lio-t, path: /dev/vg/b}}", "", 4},
		{"", stack + "{ocf: 'heartbeat:ZFS'}", "", 0},
		{"", "{lvm: vg}", "", 0},
		{expiry, export + "directory: /srv2}}", "not on a file system of the group", 0},
		{expiry, export + "directory: /srv/a /srv/../home}}", "not on a file system of the group", 0},
		{expiry, unit + "path: /dev/vg/b}}", "may cache writes", 0},
		{expiry, unit + "implementation: lio-t, path: /dev/vg/b, liot_bstype: fileio}}", "may cache writes", 0},
		{expiry, stack + "{ocf: 'heartbeat:ZFS'}", "stores data", 0},
		{expiry, stack + "{ocf: 'heartbeat:LVM-activate'}", "'disk' and 'lvm' entries", 0},
		{expiry, "{lvm: vg}, " + fs + ", reserve: true}", "lvm:vg stores data", 0},
		{expiry, disks + fs + ", options: logdev=/dev/sdd}", "option logdev", 0},
		{expiry, disks + "{filesystem: /srv, device: 'nas:/a', type: nfs}", "of type nfs", 0},
		{expiry, disks + fs + ", reserve: true}", "lists its disks", 0},
		{expiry, disks + fs + ", on_fail: ignore}", "cannot be ignored", 0},
		{expiry, stack + "{disk: /dev/sdd}", "is reserved after lvm:vg", 0},
		{"parallel: true, ", disks + "{lvm: vg}", "is parallel", 0},
		{"", "{lvm: vg, clone: true}", "cannot be a clone", 0},
		{"", "{disk: /dev/sdb, clone: true}", "cannot be a clone", 0},
		{"", "{disk: UUID=1234}", "not the path of a disk", 0},
		{"", "{lvm: --all}", "not the name of a volume group", 0},
		{"", "{disk: /dev/sdb}]}\n  other: {nodes: [node1], resources: [{filesystem: /a, device: /dev/sdb1, type: xfs}", "uses device /dev/sdb", 0},
	} {
		group := "{nodes: [node1, node2], " + c.keys + "resources: [" + c.resources + "]}"
		got, err := ParseCluster("c.yaml", []byte("cluster: prod\nnodes: {node1: , node2: }\ngroups:\n  nas: "+group+"\n"))
		if (err != nil) != (c.wantErr != "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%s: got the error %v, want %q", group, err, c.wantErr)
		}
		if err != nil {
			continue
		}
		g, covered := got.Config.Groups[0], 0
		for _, r := range g.Resources {
			if len(r.CoveringDisks()) == 2 {
				covered++
			}
		}
		format, _ := state.RequiredFormat(&got.Config)
		if covered != c.covered || g.Proof().NeedsFencing() != (c.keys == "") || format != 10 {
			t.Errorf("%s: %d resources are covered, with the proof %v and format %d", group, covered, g.Proof(), format)
		}
	}
}
