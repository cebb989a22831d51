//go:build vm

package stores_test

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/disk"
	"github.com/picket-ha/picket/consensus/vote/votetest"
)

const (
	targetDir = "/sys/kernel/config/target"
	lunDir    = targetDir + "/core/iblock_0/lun"
)

// setUpLUNs is a script that creates two LUNs. The first has a write cache; one node sees it as sda, and the
// other over two paths. The second has no cache, rejects FUA and has 4 KiB blocks; it appears as sdd and sde.
const setUpLUNs = `mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config
one=` + lunDir + ` other=` + targetDir + `/core/fileio_0/lun
mkdir -p /var/target/pr /dev/disk/by-id $one $other
dmsetup create back --table '0 8192 linear /dev/vdd 0'
mkfs.ext4 -qF /dev/mapper/back
truncate -s 4M /var/log/lun
echo udev_path=/dev/mapper/back > $one/control
echo fd_dev_name=/var/log/lun,fd_dev_size=4194304 > $other/control
echo 1 > $one/enable
echo 1 > $other/enable
echo 4096 > $other/attrib/block_size
attach() {
	t=` + targetDir + `/loopback/naa.500140500000000$1/tpgt_1
	mkdir -p $t; echo naa.500140500000001$1 > $t/nexus; mkdir $t/lun/lun_0
	ln -s $3 $t/lun/lun_0/port
	until test -b /dev/sd$2; do sleep 0.1; done
	ln -s /dev/sd$2 /dev/disk/by-id/$2
}
attach 1 a $one; attach 2 b $one; attach 3 c $one; attach 4 d $other; attach 5 e $other
grep 1 /sys/block/sda/device/scsi_disk/*/FUA; grep 0 /sys/block/sdd/device/scsi_disk/*/FUA
ln -s /dev/vda /dev/disk/by-id/virtio
dmsetup create two --uuid mpath-two --table '0 8192 multipath 0 0 1 1 round-robin 0 2 1 /dev/sdb 1 /dev/sdc 1'
dmsetup create part --table '0 1024 linear /dev/sde 2048'`

func openDisk(t *testing.T, name, cluster string) vote.Store {
	t.Helper()
	a, err := disk.Parse("disk:/dev/" + name)
	must(t, err)
	return disk.New(a, cluster)
}

// TestDisk checks the disk store against the kernel's SCSI target: its errors and their remedies, the store
// contract, and its behavior when a path fails, the LUN hangs or the LUN is remapped.
func TestDisk(t *testing.T) {
	requireVM(t)
	runScript(t, setUpLUNs)
	ctx, e := t.Context(), vote.NewEpoch(5, 1)
	a, b := openDisk(t, "disk/by-id/a", "ab"), openDisk(t, "mapper/two", "ab")
	applyRemedy := func(err error, substr string) {
		t.Helper()
		_, remedy, _ := strings.Cut(wantError(t, err, substr), "erase the disk with: ")
		runScript(t, "/usr/bin/"+remedy) // The full path bypasses the shell's busybox applet.
	}
	wantError(t, openDisk(t, "disk/by-id/none", "ab").Check(ctx), "map the LUN to this node")
	wantError(t, openDisk(t, "disk/by-id/virtio", "ab").Check(ctx), "whole SCSI disk")
	wantError(t, openDisk(t, "mapper/part", "ab").Check(ctx), "whole SCSI disk")
	wantError(t, openDisk(t, "disk/by-id/b", "ab").Check(ctx), "specify its multipath device")
	runScript(t, "dmsetup remove part; mkdir /run/fs; mount /dev/sda /run/fs")
	wantError(t, a.Offer(ctx, e), "in use")
	runScript(t, "umount /run/fs")
	applyRemedy(a.Offer(ctx, e), "not blank")
	must(t, openDisk(t, "disk/by-id/a", "cd").Offer(ctx, e))
	applyRemedy(a.Offer(ctx, e), "another cluster")
	runScript(t, "echo 0 > "+lunDir+"/attrib/emulate_caw")
	wantError(t, a.Check(ctx), "does not support COMPARE AND WRITE")
	runScript(t, "echo 1 > "+lunDir+"/attrib/emulate_caw")

	for _, names := range []map[ids.Node]string{
		{nodes[0]: "disk/by-id/a", nodes[1]: "mapper/two"},
		{nodes[0]: "disk/by-id/d", nodes[1]: "disk/by-id/e"},
	} {
		open := func(n ids.Node) vote.Store { return openDisk(t, names[n], "ab") }
		votetest.Contract(t, 20, open)
		logTakeLatency(t, open(nodes[0]), open(nodes[1]))
	}

	must(t, a.Offer(ctx, e))
	must(t, a.Offer(ctx, e+1))
	waitForClaim(t, b, e, vote.Claim{})
	runScript(t, "echo offline > /sys/block/sdb/device/state")
	t.Logf("Take while the path in use is dead: %s", mustTake(t, b, e))
	runScript(t, "echo running > /sys/block/sdb/device/state; dmsetup suspend back")
	checkUnresponsive(t, b, e)
	runScript(t, "dmsetup resume back")
	waitForClaim(t, b, e, claim)

	// Remove the LUN and map it again, so that the kernel gives it another name.
	port := targetDir + "/loopback/naa.5001405000000001/tpgt_1/lun/lun_0/port"
	runScript(t, "exec 3< /dev/sda; sleep 1000 & rm "+port)
	wantError(t, a.Check(ctx), "map the LUN to this node")
	runScript(t, "ln -s "+lunDir+" "+port+"; for i in $(seq 50); do test -b /dev/sdf || sleep 0.1; done; ls /dev/sd* /dev/sdf; ln -sf /dev/sdf /dev/disk/by-id/a")
	waitForClaim(t, a, e, claim)
	mustTake(t, a, e+1)
	t.Log(runScript(t, "head -c 512 /dev/sdf | tr -d '\\0'"))
}
