package convert

import (
	"path"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// drbdDevice matches the device names that DRBD and its udev rules create, such as /dev/drbd0, /dev/drbd_r0 and
// /dev/drbd/by-res/r0.
var drbdDevice = lazyregexp.New(`^/dev/drbd(\d+$|_[^/]+$|/)`)

// IsDRBDDevice reports whether device is the path of a DRBD device.
func IsDRBDDevice(device string) bool { return drbdDevice.MatchString(path.Clean(device)) }

// ReplicatedResource returns a replicated resource of a kind that picket manages natively, such as "drbd" or
// "postgresql".
func ReplicatedResource(kind, name string) Resource {
	return Resource{
		Keys: []Pair{{Key: kind, Value: name}},
		Conf: state.ResourceConfig{ID: ids.Resource(kind + ":" + name), Copies: state.Promoted},
	}
}

// ConvertDRBD returns a resource for the DRBD resource with the given name. If the name is "" or "all", it assumes r0
// and records a loss.
func (l *Log) ConvertDRBD(file string, line int, name string) Resource {
	if name != "" && name != "all" {
		return ReplicatedResource("drbd", name)
	}
	const add = "add one such entry for each resource that 'drbdadm sh-resources' lists"
	l.NoteLost(file, line, add, "the DRBD resource is not specified, so the importer assumes r0 and picket promotes no "+
		"other resource")
	r := ReplicatedResource("drbd", "r0")
	r.Keys[0].Note = add
	return r
}

// NoteUnmanagedDRBD records a loss for a DRBD device whose DRBD resource the configuration does not name, and
// adds the device to Unserved.
func (l *Log) NoteUnmanagedDRBD(file string, line int, device string) {
	l.Unserved = append(l.Unserved, Printable(device))
	l.NoteLost(file, line, "add 'drbd: RESOURCE' before it, using the name from 'drbdadm sh-resources'",
		"the configuration does not specify the DRBD resource for %s, so it could be used on a node with outdated data",
		Printable(device))
}

// deviceUser matches the agents, units and scripts that use block devices in ways that picket cannot verify.
var deviceUser = lazyregexp.New(`(?i)(^|[:/])(filesystem|lvm|zfs|drbd|mdraid|raid|iscsi|scst|tgt|virtualdomain|libvirt|qemu|vdo|xen|sfex)[^:/]*$`)

// DRBDCanProtect reports whether a group with the given resources keeps its data in file systems directly on DRBD, so that it can
// have 'proof: replication'.
func DRBDCanProtect(list []Resource) bool { return drbdProofObstacle(list) == "" }

// drbdProofObstacle explains why DRBDCanProtect is false, or returns "". The validation of the result finds the mistakes that an
// administrator can correct, such as an export outside the group's file systems.
func drbdProofObstacle(list []Resource) string {
	hasDRBD, hasFilesystem := false, false
	for _, r := range list {
		switch fs := r.Conf.Filesystem; {
		case !r.IsImported():
			return "one of its resources was not imported"
		case r.Keys[0].Key == "drbd":
			hasDRBD = true
		case fs != nil:
			if !hasDRBD || !IsDRBDDevice(fs.Device) || !slices.Contains([]string{"ext2", "ext3", "ext4", "xfs", "btrfs"}, fs.Type) {
				return Printable(fs.Mount) + " is not declared as ext2, ext3, ext4, XFS or Btrfs directly on its DRBD device"
			}
			if slices.ContainsFunc(r.Keys, func(p Pair) bool { return p.Key == "on_fail" && p.Value == state.OnFailIgnore }) {
				return "the failures of " + Printable(fs.Mount) + " are ignored"
			}
			hasFilesystem = true
		case r.Conf.Copies != "", deviceUser.MatchString(r.Keys[0].Value):
			return "picket cannot verify that DRBD protects " + Printable(r.Keys[0].Value)
		}
	}
	if !hasFilesystem {
		return "it has no file system on DRBD"
	}
	return ""
}

// NoteUnfencedDRBD reports on a group that failed over without fencing, if it uses DRBD. It says what the administrator must do for
// 'proof: replication', or why the group does not get it.
func (l *Log) NoteUnfencedDRBD(file string, line int, group string, list []Resource) {
	if !(Group{Resources: list}).hasResourceKey("drbd") {
		return
	}
	if obstacle := drbdProofObstacle(list); obstacle != "" {
		l.NoteTodo(file, line, "give its nodes fence devices, or see 'proof: replication' in docs/how-to/drbd.md",
			"group %s does not fail over without fencing, because %s", group, obstacle)
		return
	}
	l.NoteTodo(file, line, "check that the group keeps all its data on DRBD and that /proc/drbd shows version 8.4, and set options { on-no-data-accessible "+
		"suspend-io; } when you edit /etc/drbd.d. With DRBD 9, remove 'proof' and add fence devices (docs/how-to/drbd.md)",
		"group %s has 'proof: replication', so it fails over without fencing, but only to an in-sync secondary: the failed node can no "+
			"longer write, and its services may keep running until it resets itself", group)
}

// hasResourceKey reports whether any resource of the group has the given YAML key.
func (g Group) hasResourceKey(key string) bool {
	return slices.ContainsFunc(g.Resources, func(r Resource) bool {
		return slices.ContainsFunc(r.Keys, func(p Pair) bool { return p.Key == key })
	})
}

// hasResourceKey reports whether any resource of any group has the given YAML key.
func (r Result) hasResourceKey(key string) bool {
	return slices.ContainsFunc(r.Groups, func(g Group) bool { return g.hasResourceKey(key) })
}

// drbdConfigStep is the migration step that changes DRBD's configuration as resources/drbd requires. drbdadm
// rereads the handlers on every call, so the files must not change while the old cluster manager still relies
// on its own handlers.
const drbdConfigStep = "on every node, edit the files in /etc/drbd.d. Set handlers { fence-peer \"/usr/bin/picket drbd " +
	"fence-peer\"; } and net { protocol C; }. For DRBD 8.4, also set disk { fencing resource-and-stonith; }. For DRBD " +
	"9, set net { fencing resource-and-stonith; } and options { auto-promote no; }. Remove the handlers that call " +
	"crm-fence-peer, crm-unfence-peer or drbd-peer-outdater, and fix anything else that the dry run reported"

// replicationSteps returns the migration steps for replicated data. The steps in before precede the stop of the
// old cluster manager, and those in after come between that stop and the apply.
func (r Result) replicationSteps() (before, after []string) {
	if r.hasResourceKey("drbd") {
		before = append(before, "on every node, check that 'drbdadm dstate all' reports UpToDate/UpToDate for each resource")
		after = append(after, drbdConfigStep, "on every node, run 'systemctl disable drbd' (without --now), because picket "+
			"brings up DRBD itself")
	}
	isReplicationProof := func(p Pair) bool { return p.Key == "proof" && p.Value == "replication" }
	if slices.ContainsFunc(r.Groups, func(g Group) bool { return slices.ContainsFunc(g.Settings, isReplicationProof) }) {
		before = append(before, "on every node, check that /proc/drbd shows version 8.4, which 'proof: replication' requires")
		after = append(after, "on every node, also set options { on-no-data-accessible suspend-io; } in /etc/drbd.d")
	}
	if r.hasResourceKey("postgresql") { // These settings come after the line that includes picket's file, so they override it.
		after = append(after, "on every node, remove primary_conninfo, synchronous_standby_names and the lines that "+
			"end in 'added by pgsql RA' from postgresql.conf, because they would override picket's settings. Do not "+
			"reload or restart PostgreSQL")
	}
	if r.hasResourceKey("postgresql") || r.hasResourceKey("promote") {
		before = append(before, "check that each replicated service has exactly one primary and that "+
			"all replicas have caught up")
	}
	return before, after
}
