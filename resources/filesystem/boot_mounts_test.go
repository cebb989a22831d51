package filesystem

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// writeTree returns a directory with the given files.
func writeTree(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(root+name), 0o755), os.WriteFile(root+name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestFstab checks that a line is refused whichever name it gives the disk, and only if it takes effect automatically.
func TestFstab(t *testing.T) {
	sys := newFakeSystem()
	sys.devices["/dev/vdc"] = devno{254, 32}
	for _, link := range []string{"by-id/wwn-1", "by-uuid/1-2", "by-partuuid/7", `by-partlabel/a\x20b`} {
		sys.links["/dev/disk/"+link] = "/dev/vdb"
	}
	sys.links["/dev/disk/by-label/twin"] = "/dev/vdc"
	sys.duplicates = map[string][]device{"/dev/disk/by-label/twin": {{vdb, "/dev/vdb"}}}
	copy(sys.head.data[extSuper+0x78:], "fresh")
	for lines, fix := range map[string]string{
		"/dev/disk/by-id/wwn-1 /webdata ext4 defaults 0 2":              "add the option noauto",
		"/dev/vdb /mnt ext4 ro,nofail":                                  "add the option noauto",
		"/dev/vdb /mnt":                                                 "add the option noauto",
		"/dev/vdb none swap sw":                                         "add the option noauto",
		`UUID="1-2" /mnt ext4 rw`:                                       "add the option noauto",
		"PARTUUID=7 /mnt ext4 rw":                                       "add the option noauto",
		`PARTLABEL=a\040b /mnt ext4 rw`:                                 "add the option noauto",
		"ID=wwn-1 /mnt ext4 rw":                                         "add the option noauto",
		"LABEL=fresh /mnt ext4 rw":                                      "add the option noauto",
		"LABEL=twin /mnt ext4 rw":                                       "add the option noauto",
		"UUID=unknown /webdata/ ext4 nofail":                            "add the option noauto",
		"/dev/vdb /mnt ext4 noauto,auto":                                "remove that line",
		"/dev/vdb /mnt ext4 noauto,x-systemd.automount":                 "replace x-systemd.automount",
		"/dev/vdb /mnt ext4 x-systemd.wanted-by=a.target,noauto":        "replace x-systemd.wanted-by=a.target",
		"/dev/vdb /webdata ext4 noauto\n/webdata/a /srv/a none bind":    "when it mounts /srv/a",
		"/dev/vdb /webdata ext4 noauto\ntmpfs /webdata/tmp tmpfs rw":    "when it mounts /webdata/tmp",
		"/dev/vdb /webdata ext4 noauto\n/dev/vdc /webdata2 ext4 rw":     "",
		"/dev/vdb /webdata ext4 defaults,noauto 0 0":                    "",
		"# /dev/vdb /webdata ext4 defaults":                             "",
		"LABEL=other /mnt ext4 rw\nserver:/export /mnt/nfs nfs _netdev": "",
	} {
		root := writeTree(t, map[string]string{"/etc/fstab": "/dev/vda / ext4 defaults 0 1\n" + lines + "\n"})
		o := Storage{Device: "/dev/disk/by-id/wwn-1", Mount: "/webdata"}.bootMountObstacle(sys, readBootMounts(root))
		if (o != nil) != (fix != "") || o != nil && (!o.Unsafe || !strings.Contains(o.Text, fix)) {
			t.Errorf("%q: %+v, want the advice %q", lines, o, fix)
		}
	}
}

// TestBootMountOfInactiveVolume checks the names of a logical volume on a node that does not have it at the moment.
func TestBootMountOfInactiveVolume(t *testing.T) {
	for source, want := range map[string]bool{
		"/dev/my-vg/data":                     true,
		"/dev/mapper/my--vg-data":             true,
		"/dev/disk/by-id/dm-name-my--vg-data": true,
		"/dev/mapper/my-vg--data":             false,
		"/dev/my-vg2/data":                    false,
	} {
		for _, s := range []Storage{{Device: "/dev/my-vg/data"}, {Device: "/dev/mapper/my--vg-data"}, {VolumeGroup: "my-vg"}} {
			if o := s.bootMountObstacle(newFakeSystem(), parseFstab(source+" /mnt xfs nofail")); (o != nil) != want {
				t.Errorf("%s for %+v: %+v, want an obstacle: %t", source, s, o, want)
			}
		}
	}
}

func TestBootMountOfSystemDiskIsKept(t *testing.T) {
	if o := (Storage{Device: "/dev/vda"}).bootMountObstacle(newFakeSystem(), parseFstab("/dev/vda / ext4 defaults")); o != nil {
		t.Errorf("the advice would keep the machine from booting: %s", o.Text)
	}
}

func TestMountUnits(t *testing.T) {
	const dir, unit = "/etc/systemd/system/", "[Mount]\nWhat = /dev/vdb\nWhere=/mnt/a-b\n"
	const name = `mnt-a\x2db`
	for fix, files := range map[string]map[string]string{
		"disable '" + name + ".mount'":     {dir + name + ".mount": unit, dir + "local-fs.target.wants/" + name + ".mount": ""},
		"disable '" + name + ".automount'": {"/usr/lib/systemd/system/" + name + ".mount": unit, dir + "a.target.requires/" + name + ".automount": ""},
		"disable 'a.mount'":                {dir + "a.mount": "What=/dev/x\nWhere=/a", dir + "a.mount.d/disk.conf": "What=/dev/vdb", dir + "a.target.wants/a.mount": ""},
		"when it mounts /srv":              {dir + name + ".mount": unit, "/etc/fstab": "/mnt/a-b/srv /srv/x none bind"},
	} {
		o := Storage{Device: "/dev/vdb"}.bootMountObstacle(newFakeSystem(), readBootMounts(writeTree(t, files)))
		if o == nil || !o.Unsafe || !strings.Contains(o.Text, fix) {
			t.Errorf("%v: %+v, want the advice %q", files, o, fix)
		}
	}
	for what, files := range map[string]map[string]string{
		"disabled": {dir + name + ".mount": unit},
		"masked":   {dir + name + ".mount": "", "/lib/systemd/system/" + name + ".mount": unit, dir + "a.target.wants/" + name + ".mount": ""},
	} {
		if mounts := readBootMounts(writeTree(t, files)); len(mounts) > 0 {
			t.Errorf("a %s unit mounts %+v", what, mounts)
		}
	}
}

func FuzzBootMounts(f *testing.F) {
	f.Add("LABEL=a\\040b /mnt ext4 noauto,x-systemd.automount\n", newFakeSystem().head.data)
	f.Add("/dev/mapper/a--b-c /mnt", []byte("XFSB"))
	f.Fuzz(func(t *testing.T, fstab string, head []byte) {
		sys := newFakeSystem()
		sys.head.data = head
		mounts := parseFstab(fstab)
		o := Storage{Device: "/dev/vdb", Mount: "/webdata"}.bootMountObstacle(sys, mounts)
		if o == nil && slices.ContainsFunc(mounts, func(m bootMount) bool { return m.point == "/webdata" }) {
			t.Error("a mount on the mount point was overlooked")
		}
	})
}
