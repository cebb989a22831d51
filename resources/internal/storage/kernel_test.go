//go:build vm

package storage

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/reservation"
)

// guest runs resources in the machine that TestStorageKernel of integration/vmlab prepares. That machine has the disks sda, sdb
// and sdc. It also reaches them as another initiator under the names sdd, sde and sdf, which stand in for a second node.
type guest struct {
	*testing.T
	epoch ids.Epoch
}

func (g *guest) sh(script string) {
	g.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		g.Fatalf("%s: %v: %s", script, err, out)
	}
}

// want requires an error that contains text, or no error if text is empty.
func (g *guest) want(err error, text string) {
	g.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		g.Fatalf("got the error %v, want %q", err, text)
	}
}

func (g *guest) create(k kind.Kind, c state.ResourceConfig, disks ...string) resources.Resource {
	c.Disks = &state.ReservedDisks{Devices: disks, Life: time.Second}
	r, err := k.New(c, kind.Node{
		Log: slog.Default(), RunDir: "/tmp/run",
		ClaimKey: func(context.Context, []state.Claim) (ids.Epoch, error) { return 0, nil },
	})
	g.want(err, "")
	return r
}

func (g *guest) disk(path string) resources.Resource {
	return g.create(DiskKind, state.ResourceConfig{Other: &state.Other{Kind: state.DiskKind}}, path)
}

func (g *guest) volumeGroup(name string, disks ...string) resources.Resource {
	return g.create(VolumeGroupKind, state.ResourceConfig{Other: state.NewOther(state.VolumeGroupKind, volumeGroupOptions{name})}, disks...)
}

func (g *guest) mount(device string, disks ...string) resources.Resource {
	return g.create(filesystem.Kind, state.ResourceConfig{Filesystem: &state.FilesystemResource{Mount: "/data", Device: device, Type: "ext4"}}, disks...)
}

// start starts and checks the resources under a new epoch.
func (g *guest) start(list ...resources.Resource) error {
	g.epoch++
	for _, r := range list {
		if err := r.Start(g.Context(), g.epoch, false); err != nil {
			return err
		}
		g.want(r.Monitor(g.Context()), "")
	}
	return nil
}

func (g *guest) stop(list ...resources.Resource) {
	g.Helper()
	for _, r := range list {
		g.want(r.Stop(g.Context()), "")
	}
}

// examine returns what picket apply would report about r.
func (g *guest) examine(r resources.Resource) error {
	o := r.(resources.Examiner).Examine(g.Context())
	if o == nil {
		return nil
	}
	return errors.New(o.Text)
}

func TestInGuest(t *testing.T) {
	if os.Getenv("PICKET_ERASE_GUEST_DISKS") == "" {
		t.Skip("TestStorageKernel in integration/vmlab runs this test in a virtual machine")
	}
	g := &guest{t, 10}
	g.sh(`lvm vgcreate my-vg /dev/sda /dev/sdb; lvm lvcreate -n data -i 2 -L 16M my-vg; /bin/mke2fs -qt ext4 /dev/my-vg/data`)
	g.sh("echo picket vote 1 > /dev/sdc")
	g.want(g.start(g.disk("/dev/sdc")), "stores a witness vote")
	g.checkTrial()
	g.checkGrowth()
	g.checkFormerOwner()
	g.checkDevicesFile()
	g.checkAbortedFilesystem()
	g.checkMovedVolume(false)
	g.checkMovedVolume(true)
	g.checkLayouts()
	g.checkSingleDisk()
	g.checkOpenVolumes()
	g.checkFailedPool()
}

func (g *guest) checkTrial() {
	try := func(path string, step reservation.TrialStep, want reservation.Observation) {
		g.Helper()
		if got, err := TryDisk(g.Context(), path, step, ""); err != nil || got != want {
			g.Fatalf("%s of %s: got %+v, %v; want %+v", step, path, got, err, want)
		}
	}
	g.sh("mount -t ext4 /dev/my-vg/data /webdata")
	try("/dev/sda", reservation.TrialReserve, reservation.Observation{InUse: true})
	g.want(g.start(g.disk("/dev/sda")), "is mounted or open")
	g.sh("umount /webdata")
	try("/dev/sda", reservation.TrialReserve, reservation.Observation{Holder: reservation.TrialKey, Holds: true, Access: reservation.AccessRegistered})
	try("/dev/sdd", reservation.TrialObserve, reservation.Observation{Holder: reservation.TrialKey, Access: reservation.AccessRejected})
	try("/dev/sda", reservation.TrialRelease, reservation.Observation{Free: true})
}

// checkGrowth enlarges a disk in the target, and then rescans it as the manual says.
func (g *guest) checkGrowth() {
	g.want(g.examine(g.disk("/dev/sda")), "")
	g.sh("busybox truncate -s 52M /var/disk0; echo fd_dev_size=54525952 > /sys/kernel/config/target/core/fileio_0/disk0/control")
	g.want(g.examine(g.disk("/dev/sda")), "larger than this node's kernel assumes")
	g.sh("echo 1 > /sys/block/sda/device/rescan")
	g.want(g.examine(g.disk("/dev/sda")), "")
}

// checkReserveRefused checks that 'reserve: true' is not accepted as the proof for a device.
func (g *guest) checkReserveRefused(device, text string) {
	g.Helper()
	fs := &state.FilesystemResource{Mount: "/data", Device: device, Type: "ext4", Reserve: true, ReserveLife: time.Second}
	r := g.create(filesystem.Kind, state.ResourceConfig{Filesystem: fs})
	g.want(g.examine(r), text)
	g.want(g.start(r), text)
}

var bothDisks = []string{"/dev/sda", "/dev/sdb"}

// checkDevicesFile starts the volume group on a node whose devices file lacks one or both disks, as after a vgextend elsewhere.
func (g *guest) checkDevicesFile() {
	g.sh("busybox cp /etc/lvm/lvm.conf /tmp; sed -i 's/^devices {/& use_devicesfile = 1 /' /etc/lvm/lvm.conf")
	for _, known := range []string{"sda", "sdc"} {
		g.sh("rm -rf /etc/lvm/devices; lvm lvmdevices --adddev /dev/" + known)
		if known == "sda" {
			g.want(g.examine(g.volumeGroup("my-vg")), "lvmdevices --adddev")
			g.want(g.start(g.volumeGroup("my-vg")), "lvmdevices --adddev")
		}
		a, b, vg, fs := g.disk("/dev/sda"), g.disk("/dev/sdb"), g.volumeGroup("my-vg", bothDisks...), g.mount("/dev/my-vg/data", bothDisks...)
		g.want(g.examine(vg), "")
		g.want(g.start(a, b, vg, fs), "")
		g.stop(fs, vg, b, a)
	}
	g.sh("mv /tmp/lvm.conf /etc/lvm; rm -r /etc/lvm/devices")
}

// checkFormerOwner lets another node take one disk of two, and checks that the stack works again only after a complete stop.
func (g *guest) checkFormerOwner() {
	a, b, vg, fs := g.disk("/dev/sda"), g.disk("/dev/sdb"), g.volumeGroup("my-vg", bothDisks...), g.mount("/dev/my-vg/data", bothDisks...)
	g.want(g.start(g.disk("/dev/my-vg/data")), "covers a whole disk")
	g.want(g.start(a, vg), "does not hold")
	g.sh("test ! -e /sys/block/dm-0; busybox hostname renamed") // The start has to take over the system ID.
	g.want(g.start(a, b, vg, fs), "")
	g.sh("echo kept > /data/file; sync; lvm vgs --binary -o systemid,autoactivation my-vg | grep 'renamed *0'")
	g.sh("mv /bin/lvm /bin/away") // An adoption must not depend on LVM's commands.
	for _, r := range []resources.Resource{g.disk("/dev/sda"), vg, fs} {
		g.want(r.Start(g.Context(), g.epoch, true), "")
	}
	g.sh("mv /bin/away /bin/lvm")
	observed := g.disk("/dev/sdb")
	observed.(resources.Observable).Observe(g.epoch)
	g.want(observed.Monitor(g.Context()), "")
	for dir, text := range map[string]string{"/data/new/dir": "", "/disk": "does not reserve", "/tmp": "not stored on a disk"} {
		agent := &state.OCFResource{Agent: "exportfs", Params: []state.Param{{Name: "directory", Value: dir}}}
		g.want(NewAgentCoverage(state.ResourceConfig{OCF: agent, Disks: &state.ReservedDisks{Devices: bothDisks}}).Check(g.Context(), true), text)
	}

	g.want(g.start(g.disk("/dev/sde")), "")
	g.want(b.Monitor(g.Context()), "a later active node")
	g.want(observed.Monitor(g.Context()), "a later active node")
	g.want(g.volumeGroup("my-vg").Monitor(g.Context()), "reserved for another machine")
	g.want(logicalUnit("/dev/my-vg/data").Check(g.Context(), false), "reserved for another machine")
	g.sh("! dd if=/dev/zero of=/data/late bs=64k count=4 conv=fsync")
	g.want(b.Start(g.Context(), g.epoch, true), "outdated data")
	g.want(g.start(b), "outdated data")
	g.want(vg.Stop(g.Context()), "is mounted or open")
	g.sh("busybox hostname again") // LVM now takes the volume group for that of another node.
	g.stop(fs, vg, b, a)
	g.want(g.start(g.volumeGroup("my-vg")), "reserved for another machine")
	g.want(g.start(a, b, vg, fs), "")
	g.sh("grep kept /data/file")
	g.stop(fs, vg)
}

// checkAbortedFilesystem lets ext4 stop writing after an error. This kernel still lists such a file system as writable.
func (g *guest) checkAbortedFilesystem() {
	vg, fs := g.volumeGroup("my-vg", bothDisks...), g.mount("/dev/my-vg/data", bothDisks...)
	const injectError = "echo test > /sys/fs/ext4/dm-0/trigger_fs_error; until grep -vx 0 /sys/fs/ext4/dm-0/errors_count; do sleep 0.1; done"
	g.want(g.start(vg, fs), "")
	g.sh(injectError + "; touch /data/file") // By default, ext4 continues after an error.
	g.want(fs.Monitor(g.Context()), "")
	g.sh("mount -o remount,errors=remount-ro /data; " + injectError + "; ! touch /data/new")
	g.want(fs.Monitor(g.Context()), "no longer writable")
	g.stop(fs)
	g.want(g.start(fs), "")
	g.stop(fs)
}

// checkMovedVolume lets another node move a volume that stays active here. A mount must use the new extents.
func (g *guest) checkMovedVolume(reserve bool) {
	// The two volumes exchange their extents in the metadata, but not in this kernel.
	g.sh(`lvm lvcreate -y -n moved -L 4M my-vg /dev/sda; lvm lvcreate -y -n copy -L 4M my-vg /dev/sda
for name in moved copy; do mkdir -p /tmp/$name; touch /tmp/$name/$name; /bin/mke2fs -qt ext4 -d /tmp/$name /dev/my-vg/$name; done
lvm lvchange -an my-vg/copy; lvm vgcfgbackup -f /tmp/vg my-vg
set -- $(lvm lvs --noheadings -o uuid my-vg/moved my-vg/copy)
busybox sed -i "s/$1/SWAP/; s/$2/$1/; s/SWAP/$2/; s/moved {/old {/; s/copy {/moved {/" /tmp/vg
lvm vgcfgrestore --config global/activation=0 -y -f /tmp/vg my-vg`)
	g.want(g.examine(g.mount("/dev/my-vg/moved")), "")
	fs := &state.FilesystemResource{Mount: "/data", Device: "/dev/my-vg/moved", Type: "ext4", Reserve: reserve, ReserveLife: time.Second}
	r := g.create(filesystem.Kind, state.ResourceConfig{Filesystem: fs})
	g.want(g.start(r), "")
	g.sh("test -e /data/copy")
	g.stop(r)
	g.sh("lvm lvremove -y my-vg/moved my-vg/old; lvm vgchange -an my-vg")
}

// checkLayouts changes a running volume group in ways that the proof does not cover.
func (g *guest) checkLayouts() {
	vg := g.volumeGroup("my-vg", bothDisks...)
	g.sh("lvm vgextend my-vg /dev/sdc")
	for _, c := range [][2]string{
		{"my-vg /dev/sdc", "/dev/sdc, which the group does not reserve"},
		{"--type raid1 --nosync my-vg /dev/sda /dev/sdb", "layout raid"},
		{"--snapshot my-vg/data /dev/sda", "single disk"},
	} {
		g.want(g.start(vg), "")
		g.sh("lvm lvcreate -y -n extra -L 4M " + c[0])
		g.want(vg.Monitor(g.Context()), c[1])
		g.want(g.start(g.mount("/dev/my-vg/extra", bothDisks...)), c[1])
		if o := g.mount("/dev/my-vg/extra", bothDisks...).(resources.Examiner).Examine(g.Context()); o == nil || !o.Invalid {
			g.Fatalf("the examination has found %+v", o)
		}
		if c[1] == "layout raid" {
			g.checkLayoutWarning()
		}
		g.stop(vg)
		g.want(g.start(vg), c[1])
		g.sh("test ! -e /sys/block/dm-0; lvm lvremove -y my-vg/extra")
	}
	g.want(g.start(vg), "")
	g.sh("lvm vgreduce my-vg /dev/sdc; /bin/mke2fs -qF -b 4096 -O journal_dev /dev/sdc; /bin/mke2fs -qFt ext4 -b 4096 -J device=/dev/sdc /dev/my-vg/data")
	g.want(g.start(g.mount("/dev/my-vg/data", bothDisks...)), "also uses another device")
	g.checkReserveRefused("/dev/my-vg/data", "also uses another device")
	g.sh("echo offline > /sys/block/sdb/device/state")
	g.want(g.volumeGroup("my-vg").Monitor(g.Context()), "cannot read from /dev/sdb")
	g.want(logicalUnit("/dev/my-vg/data").Check(g.Context(), false), "cannot read from /dev/sdb")
	g.sh("echo 1 > /sys/block/sdb/device/delete")
	g.want(g.volumeGroup("my-vg").Monitor(g.Context()), "has been detached")
	g.stop(vg)
	g.want(g.start(g.volumeGroup("my-vg")), "is missing")
}

// checkSingleDisk checks that snapshots and thin volumes survive the loss of their only disk.
func (g *guest) checkSingleDisk() {
	g.sh(`dd if=/dev/zero of=/dev/sdc bs=64k count=1 conv=fsync; lvm vgcreate -y one /dev/sdc
lvm lvcreate -n plain -L 4M one; lvm lvcreate -s -L 4M one/plain
lvm lvcreate -T -L 16M -V 12M -n thin one/pool; /bin/mke2fs -qt ext4 /dev/one/thin`)
	d, vg, fs := g.disk("/dev/sdc"), g.volumeGroup("one", "/dev/sdc"), g.mount("/dev/one/thin", "/dev/sdc")
	g.want(g.start(d, vg, fs), "")
	g.sh("echo kept > /data/file; sync")
	g.want(g.start(g.disk("/dev/sdf")), "")
	g.sh("! dd if=/dev/zero of=/data/late bs=64k count=4 conv=fsync")
	g.sh("! dd if=/dev/zero of=/dev/one/plain bs=64k count=1 conv=fsync")
	g.stop(fs, vg, d)
	g.want(g.start(d, vg, fs), "")
	g.sh("grep kept /data/file; cat /sys/block/dm-*/diskseq > /tmp/before")
	g.stop(fs)
	g.checkReserveRefused("/dev/one/thin", "would not see what another node has written")
	g.want(g.examine(g.mount("/dev/one/thin")), "is corrupted if it is active on several nodes")
	g.want(g.start(g.volumeGroup("one")), "") // Without reserved disks, the volume group itself must discard the old pool.
	g.sh("! cat /sys/block/dm-*/diskseq | grep -xf /tmp/before")
}

func logicalUnit(path string) *AgentCoverage {
	return NewAgentCoverage(state.ResourceConfig{OCF: &state.OCFResource{Agent: logicalUnitAgent, Params: []state.Param{{Name: "path", Value: path}}}})
}

// checkLayoutWarning examines a mirror with 'reserve: true'. Its layout matters more to a proof, and less than /etc/fstab.
func (g *guest) checkLayoutWarning() {
	examine := func(life time.Duration) error {
		fs := &state.FilesystemResource{Mount: "/data", Device: "/dev/my-vg/extra", Type: "ext4", Reserve: true, ReserveLife: life}
		return g.examine(g.create(filesystem.Kind, state.ResourceConfig{Filesystem: fs}))
	}
	g.want(examine(0), "is corrupted if it is active on several nodes")
	g.want(examine(time.Second), "layout raid")
	g.sh("echo /dev/my-vg/extra /data ext4 defaults > /etc/fstab")
	g.want(examine(time.Second), "at every boot")
	g.sh("rm /etc/fstab")
}

// checkOpenVolumes starts a volume group without reserved disks while a thin volume is mounted.
func (g *guest) checkOpenVolumes() {
	vg := g.volumeGroup("one")
	g.sh(`mount -t ext4 /dev/one/thin /data; lvm vgchange --setautoactivation y one; lvm lvcreate -an -Zn -n idle -L 4M one
for d in /sys/block/dm-*; do if grep -q plain $d/dm/name; then cat $d/diskseq; fi; done > /tmp/before; test -s /tmp/before`)
	g.want(g.start(vg), "")
	g.sh("grep kept /data/file; grep one-idle /sys/block/dm-*/dm/name; lvm vgs --binary -o autoactivation one | grep 0")
	g.sh("! cat /sys/block/dm-*/diskseq | grep -xf /tmp/before")

	g.sh("busybox hostname standby")
	g.want(g.examine(g.volumeGroup("one")), "") // The active node is expected to use its volumes.
	g.sh("rm -r /tmp/run")
	g.want(g.examine(vg), "can get the node fenced")
	g.want(g.start(vg), "is already in use")
	g.sh("umount /data; ! grep one-idle /sys/block/dm-*/dm/name")
	g.want(g.examine(vg), "")
	g.want(g.volumeGroup("one").Start(g.Context(), g.epoch, true), "") // An adoption completes the unfinished start.
	g.sh("grep one-idle /sys/block/dm-*/dm/name")
}

// checkFailedPool lets the disk reject a write of a pool's metadata, which is all that a discard changes.
func (g *guest) checkFailedPool() {
	g.want(g.start(g.disk("/dev/sdf")), "")
	g.sh("busybox dmesg -c; busybox blkdiscard /dev/one/thin; dd if=/dev/null of=/dev/one/thin conv=fsync || true")
	g.sh("until busybox dmesg | grep -E 'switching pool to (read-only|fail)'; do sleep 0.1; done")
	g.want(g.volumeGroup("one", "/dev/sdc").Monitor(g.Context()), "thin pool has failed")
}
