package filesystem

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// newFakeSysfs builds a sysfs and udev tree in a temporary directory. Each line describes one device:
//
//	NUMBER PATH [FILE=TEXT]... [on=NUMBER,NUMBER] [is=LINK,LINK]
//
// A slash in PATH places a partition under its disk. An underscore in TEXT represents a space. "on" lists the
// devices that this one is built on, and "is" lists its udev links.
func newFakeSysfs(t *testing.T, lines string) sysfs {
	t.Helper()
	s := sysfs{t.TempDir()}
	write := func(text string, path ...string) {
		f := filepath.Join(append([]string{s.root}, path...)...)
		if err := os.MkdirAll(filepath.Dir(f), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(f, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	names := map[string]string{}
	for line := range strings.Lines(lines) {
		w := strings.Fields(line)
		if len(w) == 0 {
			continue
		}
		dir := "sys/devices/" + w[1]
		names[w[0]] = dir
		write(w[0], dir, "dev")
		if err := os.MkdirAll(s.root+"/sys/dev/block", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Join(s.root, dir), s.root+"/sys/dev/block/"+w[0]); err != nil {
			t.Fatal(err)
		}
		db := ""
		for _, a := range w[2:] {
			switch k, v, _ := strings.Cut(a, "="); k {
			case "on":
				for _, below := range strings.Split(v, ",") {
					write(below, dir, "slaves", filepath.Base(names[below]), "dev")
					write(w[0], names[below], "holders", filepath.Base(dir), "dev")
				}
			case "is":
				for _, link := range strings.Split(v, ",") {
					db += "S:" + link + "\n"
				}
			default:
				write(strings.ReplaceAll(v, "_", " ")+"\n", dir, k)
			}
		}
		write("I:123\n"+db+"E:ID_FS_UUID=ABCD-1234\n", "run/udev/data/b"+w[0])
	}
	return s
}

const testDevices = `
8:0   sda            device/wwid=naa.6001405AA1234567       is=disk/by-id/wwn-aa
8:1   sda/sda1       partition=1                       is=disk/by-uuid/one
8:16  sdb            device/wwid=naa.6001405aa1234567       is=disk/by-id/wwn-aa,disk/by-uuid/lun
8:17  sdb/sdb1       partition=1                       is=disk/by-uuid/one
253:0 dm-0           dm/uuid=mpath-36001405aa1234567 dm/name=mpatha on=8:0,8:16 is=disk/by-uuid/lun
253:1 dm-1           dm/uuid=part1-mpath-36001405aa1234567 dm/name=mpatha1 on=253:0 is=disk/by-uuid/one
8:32  sdc            device/wwid=t10.ATA_QEMU_drive-scsi0
8:48  sdd            device/wwid=naa.5000c500a0b1c2d3
253:2 dm-2           dm/uuid=LVM-abc dm/name=vg-data on=8:48 is=disk/by-uuid/two,vg/data
253:3 dm-3           dm/uuid=LVM-def dm/name=vg-snap on=8:48 is=disk/by-uuid/two,vg/snap
253:4 dm-4           dm/uuid=CRYPT-LUKS2-77-secret dm/name=secret on=253:2
259:0 nvme0n1        wwid=eui.0025385b
254:0 vda
254:16 vdb           is=disk/by-label/data
254:32 vdc           is=disk/by-label/data
`

// TestSysfsClaims checks that a device's claims do not depend on the node or on the path to the device.
func TestSysfsClaims(t *testing.T) {
	s := newFakeSysfs(t, testDevices)
	for d, want := range map[devno]string{
		{8, 0}:   "disk naa.6001405aa1234567",
		{8, 17}:  "disk naa.6001405aa1234567 partition 1, disk naa.6001405aa1234567~",
		{253, 0}: "disk naa.6001405aa1234567",
		{253, 1}: "disk naa.6001405aa1234567 partition 1, disk naa.6001405aa1234567~",
		{8, 32}:  "", // Two guests of one hypervisor can have this identifier.
		{8, 48}:  "disk naa.5000c500a0b1c2d3",
		{253, 2}: "volume LVM-abc, disk naa.5000c500a0b1c2d3~",
		{253, 4}: "volume CRYPT-LUKS2-77, volume LVM-abc~, disk naa.5000c500a0b1c2d3~",
		{259, 0}: "disk eui.0025385b",
		{254, 0}: "",
		{99, 0}:  "",
	} {
		if got := formatClaims(s.claims(d)); got != want {
			t.Errorf("%v is %q, want %q", d, got, want)
		}
	}
	if got := s.uuid(devno{8, 0}); got != "ABCD-1234" {
		t.Errorf("UUID from udev = %q, want ABCD-1234", got)
	}
}

func formatClaims(claims []state.Claim) string {
	var out []string
	for _, c := range claims {
		w := c.What
		if c.Shared {
			w += "~"
		}
		out = append(out, w)
	}
	return strings.Join(out, ", ")
}

// TestSysfsDuplicates checks that a snapshot counts as a duplicate, whereas other paths to the same disk and
// its layers do not.
func TestSysfsDuplicates(t *testing.T) {
	s := newFakeSysfs(t, testDevices)
	for _, c := range []struct {
		path string
		d    devno
		want string
	}{
		{"/dev/disk/by-uuid/two", devno{253, 3}, "/dev/mapper/vg-data"},
		{"/dev/disk/by-label/data", devno{254, 32}, "/dev/vdb"},
		{"/dev/vg/data", devno{253, 2}, ""},
		{"/dev/vdb", devno{254, 16}, ""},
		{"/dev/disk/by-uuid/lun", devno{253, 0}, ""},
		{"/dev/disk/by-uuid/lun", devno{8, 16}, ""},
		{"/dev/disk/by-id/wwn-aa", devno{8, 16}, ""},
		{"/dev/disk/by-uuid/one", devno{253, 1}, ""},
	} {
		var got []string
		for _, x := range s.devicesSharingLink(c.path, c.d) {
			got = append(got, x.node)
		}
		if strings.Join(got, ",") != c.want {
			t.Errorf("duplicates(%s, %v) = %v, want %q", c.path, c.d, got, c.want)
		}
	}
}
