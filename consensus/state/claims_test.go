package state_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

func filesystemResource(device, options string) state.ResourceConfig {
	return state.ResourceConfig{Filesystem: &state.FilesystemResource{Device: device, Options: options}}
}

func ocfResource(name string, params ...string) state.ResourceConfig {
	o := &state.OCFResource{Provider: "heartbeat", Agent: name}
	for _, p := range params {
		k, v, _ := strings.Cut(p, ":=")
		o.Params = append(o.Params, state.Param{Name: k, Value: v})
	}
	return state.ResourceConfig{OCF: o}
}

func scriptResource(path, style string, args ...string) state.ResourceConfig {
	return state.ResourceConfig{Script: &state.ScriptResource{Path: path, Style: style, Args: args}}
}

func ipResource(p, nic string) state.ResourceConfig {
	return state.ResourceConfig{IP: &state.IPResource{Prefix: netip.MustParsePrefix(p), Interface: nic}}
}

func systemdResource(name string) state.ResourceConfig {
	return state.ResourceConfig{Systemd: &state.SystemdResource{Unit: name}}
}

// TestClaims checks, for pairs of resources, whether their claims conflict, and that CheckStep agrees with
// ConflictingClaim.
func TestClaims(t *testing.T) {
	const hb = "/etc/ha.d/resource.d/"
	for _, c := range []struct {
		a, b state.ResourceConfig
		same bool
	}{
		{filesystemResource("/dev/vdb", ""), filesystemResource("/dev/vdb", "ro"), true},
		{filesystemResource("/dev/vdb", ""), filesystemResource("/dev/vdc", ""), false},
		{filesystemResource("UUID=0F1e-22", ""), filesystemResource("/dev/disk/by-uuid/0f1E-22", ""), true},
		{filesystemResource("LABEL=data", ""), filesystemResource("/dev/disk/by-label/data", ""), true},
		{filesystemResource("LABEL=data", ""), filesystemResource("LABEL=Data", ""), false},
		{filesystemResource("LABEL=data", ""), filesystemResource("UUID=data", ""), false},
		{filesystemResource("/dev/my-vg/l-v", ""), filesystemResource("/dev/mapper/my--vg-l--v", ""), true},
		{filesystemResource("/dev/my/vg-lv", ""), filesystemResource("/dev/mapper/my-vg-lv", ""), false},
		{filesystemResource("/dev/vg/lv", ""), filesystemResource("/dev/disk/by-id/dm-name-vg-lv", ""), true},
		{filesystemResource("/dev/sdb1", ""), filesystemResource("/dev/sdb", ""), true},
		{filesystemResource("/dev/sdb1", ""), filesystemResource("/dev/sdb2", ""), false},
		{filesystemResource("/dev/nvme0n1p2", ""), filesystemResource("/dev/nvme0n1", ""), true},
		{filesystemResource("/dev/nvme0n1", ""), filesystemResource("/dev/nvme0n2", ""), false},
		{filesystemResource("/dev/disk/by-id/wwn-0x5-part1", ""), filesystemResource("/dev/disk/by-id/wwn-0x5", ""), true},
		{filesystemResource("/dev/disk/by-id/wwn-0x5", ""), filesystemResource("/dev/disk/by-id/wwn-0x51", ""), false},
		{filesystemResource("nas:/export/", "ro"), filesystemResource("NAS:/export", "ro,hard"), false},
		{filesystemResource("nas:/export/", "ro"), filesystemResource("NAS:/export", "ro,rw"), true},
		{filesystemResource("[fd00::1]:/export", ""), filesystemResource("fd00::1:/export", ""), true},
		{filesystemResource("nas:/a", ""), filesystemResource("nas:/b", ""), false},
		{ipResource("10.0.0.1/24", "eth0"), ipResource("10.0.0.1/16", "eth1"), true},
		{ipResource("10.0.0.1/24", "eth0"), ocfResource("IPaddr2", "ip:=10.0.0.1", "cidr_netmask:=24"), true},
		{ipResource("10.0.0.1/24", "eth0"), scriptResource(hb+"IPaddr", state.StyleHeartbeat, "10.0.0.1/24/eth0"), true},
		{ipResource("10.0.0.1/24", "eth0"), ipResource("10.0.0.10/24", "eth0"), false},
		{systemdResource("nginx.service"), scriptResource("/etc/init.d/nginx", state.StyleLSB), true},
		{systemdResource("nginx.service"), scriptResource("/etc/picket/scripts/nginx", state.StyleLSB), false},
		{systemdResource("db@1.service"), systemdResource("db@2.service"), false},
		{filesystemResource("/dev/vdb", ""), ocfResource("Filesystem", "device:=/dev/vdb", "directory:=/srv"), true},
		{filesystemResource("UUID=7", ""), ocfResource("Filesystem", "device:=-U 7"), true},
		{filesystemResource("nas:/a", "ro"), ocfResource("Filesystem", "device:=nas:/a", "options:=ro"), false},
		{filesystemResource("/dev/md1", ""), ocfResource("Raid1", "raiddev:=/dev/md1"), true},
		{filesystemResource("/dev/vdb", ""), scriptResource(hb+"Filesystem", state.StyleHeartbeat, "/dev/vdb", "/srv", "ext4"), true},
		{filesystemResource("/dev/vg/a", ""), ocfResource("LVM-activate", "vgname:=vg", "lvname:=a"), true},
		{ocfResource("LVM-activate", "vgname:=vg", "lvname:=a"), ocfResource("LVM-activate", "vgname:=vg", "lvname:=b"), false},
		{ocfResource("LVM-activate", "vgname:=vg", "lvname:=a"), ocfResource("LVM-activate", "vgname:=vg"), true},
		{ocfResource("LVM-activate", "vgname:=vg"), scriptResource(hb+"LVM", state.StyleHeartbeat, "/dev/vg"), true},
		{ocfResource("drbd", "drbd_resource:=r0"), scriptResource(hb+"drbddisk", state.StyleHeartbeat, "r0"), true},
		{ocfResource("mysql", "datadir:=/srv/db/", "log:=/dev/null"), ocfResource("mariadb", "datadir:=/srv/db"), true},
		{ocfResource("ZFS", "importargs:=-d /dev/disk/by-id/"), ocfResource("ZFS", "importargs:=-d /dev/disk/by-id"), false},
		{ocfResource("x", "in:=/dev/disk/by-uuid/ /dev/drbd/by-res"), ocfResource("y", "in:=/dev/drbd/by-res /dev/disk/by-uuid"), false},
		{ocfResource("ZFS", "importargs:=-d /dev/disk/by-id/wwn-0x5"), filesystemResource("/dev/disk/by-id/wwn-0x5", ""), true},
		{ocfResource("x", "log:=/dev/null"), ocfResource("y", "log:=/dev/null"), false},
		{ocfResource("docker", "run_opts:=--device /dev/fuse"), ocfResource("podman", "run_opts:=--device /dev/fuse"), false},
		{ocfResource("x", "card:=/dev/dri/card0"), ocfResource("y", "card:=/dev/dri/card0"), false},
		{ocfResource("iSCSILogicalUnit", "path:=/dev/vg/a"), filesystemResource("/dev/mapper/vg-a", ""), true},
	} {
		c.a.ID, c.b.ID = "a", "b"
		theirs := c.b.Claims()
		clash := func(x state.Claim) bool { return slices.ContainsFunc(theirs, x.ConflictsWith) }
		same := slices.ContainsFunc(c.a.Claims(), clash)
		if same != c.same {
			t.Errorf("claims %v and %v: conflict = %t, want %t", c.a.Claims(), theirs, same, c.same)
		}
		for _, s := range []state.State{ownedAndWaiting(c.a, c.b), ownedAndWaiting(c.b, c.a)} {
			waiting := &s.Config.Groups[1].Resources[0]
			if got, want := s.Contested().ConflictReason(&s, "waiting", waiting), s.Reserved().ConflictReason(&s, "waiting", waiting); got.String() != want.String() {
				t.Errorf("claims %v and %v: Contested gives the conflict %q, but Reserved gives %q", c.a.Claims(), theirs, got, want)
			}
		}
		if found, want := doubleGrantViolations(c.a, c.b), state.ConflictingClaim(&c.a, &c.b); (found == nil) != (want == "") {
			t.Errorf("claims %v and %v: ConflictingClaim = %q, but granting both gives the violations %v", c.a.Claims(), theirs, want, found)
		}
	}
}

// ownedAndWaiting returns a state in which the owner of one group holds its configured resource, and a second group has no owner.
func ownedAndWaiting(owned, waiting state.ResourceConfig) state.State {
	held := []state.ResourceConfig{owned}
	return state.State{
		Format: state.Format,
		Config: state.Config{Groups: []state.GroupConfig{{Name: "owned", Resources: held}, {Name: "waiting", Resources: []state.ResourceConfig{waiting}}}},
		Groups: []state.Group{{Name: "owned", Epoch: 2, Held: held}, {Name: "waiting"}},
	}
}

// TestContested checks that State.Contested leaves out an owner only if no configured resource can conflict with it.
func TestContested(t *testing.T) {
	address := func(a string) state.ResourceConfig {
		r := ipResource(a+"/24", "eth0")
		r.ID = ids.Resource("ip:" + a)
		return r
	}
	one, two, agent := address("10.0.0.1"), address("10.0.0.2"), ocfResource("IPaddr2", "ip:=10.0.0.1")
	agent.ID = "agent"
	if s := ownedAndWaiting(one, two); len(s.Contested()) > 0 {
		t.Errorf("unrelated addresses are contested: %v", s.Contested())
	}
	for name, change := range map[string]func(*state.State){
		"an agent claims the held ID":  func(s *state.State) { *s = ownedAndWaiting(one, agent) },
		"a held agent claims the ID":   func(s *state.State) { *s = ownedAndWaiting(agent, one) },
		"the address changed groups":   func(s *state.State) { s.Groups[0].Held = []state.ResourceConfig{two} },
		"the address is being dropped": func(s *state.State) { s.Groups[0].Dropped = []state.ResourceConfig{two} },
		"a disk has the claim":         func(s *state.State) { s.Groups[0].Disks = []state.Disk{{Claims: two.Claims()}} },
		"the group was removed": func(s *state.State) {
			*s = ownedAndWaiting(two, two)
			s.Config.Groups = s.Config.Groups[1:]
		},
	} {
		s := ownedAndWaiting(one, two)
		change(&s)
		if why := s.Contested().ConflictReason(&s, "waiting", &s.Config.Group("waiting").Resources[0]); why.IsZero() {
			t.Errorf("%s: there is no conflict", name)
		}
	}
}

// TestDirectoryOfDevices checks that a device directory stays reserved for one group until format 8 is enabled,
// because nodes that support only format 7 reserve it.
func TestDirectoryOfDevices(t *testing.T) {
	a, b := ocfResource("ZFS", "importargs:=-d /dev/disk/by-id"), ocfResource("ZFS", "importargs:=-d /dev/disk/by-id")
	a.ID, b.ID = "a", "b"
	s := state.State{Groups: []state.Group{{Name: "a", Epoch: 2, Held: []state.ResourceConfig{a}}}}
	for s.Format = 7; s.Format <= 8; s.Format++ {
		if why := s.Reserved().ConflictReason(&s, "b", &b); why.IsZero() != (s.Format == 8) {
			t.Errorf("format %d: %v", s.Format, why)
		}
	}
}

// doubleGrantViolations returns the violations that CheckStep finds in a grant of resource a while the owner of
// another group holds b.
func doubleGrantViolations(a, b state.ResourceConfig) (out []state.Violation) {
	n := state.Node{Name: "n1", Up: ids.Incarnation{Node: "n1", Boot: "b", Gen: 1}}
	before := state.State{Format: state.Format, Index: 2, Nodes: []state.Node{n}, Groups: []state.Group{
		{Name: "a"}, {Name: "b", Owner: n.Up, Epoch: 2, LastEpoch: 2, Held: []state.ResourceConfig{b}}}}
	after := before
	after.Index, after.Groups = 3, slices.Clone(before.Groups)
	g := &after.Groups[0]
	g.Owner, g.Epoch, g.LastEpoch, g.Held = n.Up, 3, 3, []state.ResourceConfig{a}
	return state.CheckStep(before, after, state.Grant{Group: "a", To: n.Up})
}
