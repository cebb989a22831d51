//go:build vm

package vmlab

import (
	"context"
	"maps"
	"net/netip"
	"path/filepath"
	"testing"
	"time"
)

// suiteWithNVMeReservations has a kernel whose NVMe target supports reservations (Linux 6.13 and later).
const suiteWithNVMeReservations = "trixie-backports"

// attachThreeInitiators defines a shell function that logs in to a target's port three times, and waits for the three disks.
const attachThreeInitiators = `
attach() {
	port=$1; shift
	for disk; do
		iscsistart -i ` + iqn + `$disk -t ` + iqn + `array -g 1 -a 127.0.0.1 -p $port -P iface.iscsi_ifacename=$disk \
			-P 'node.conn[0].timeo.noop_out_interval=0' -P 'node.conn[0].timeo.noop_out_timeout=0'
		busybox timeout 30 sh -c "until test -b /dev/$disk; do sleep 0.1; done"
	done
}
test -d /sys/kernel/config/target || mount -t configfs none /sys/kernel/config
`

// reservationTargets holds, for each storage target, a script that attaches one disk through three initiators, and their devices.
var reservationTargets = []struct{ name, script, devices string }{
	{"lio", `
c=/sys/kernel/config/target d=/sys/kernel/config/target/core/fileio_0/disk
t=$c/iscsi/` + iqn + `array/tpgt_1
mkdir -p /var/target/pr $d $t/np/127.0.0.1:3260 $t/lun/lun_0
echo fd_dev_name=/var/lio,fd_dev_size=4194304 > $d/control
echo 1 > $d/enable
echo lab > $d/wwn/vpd_unit_serial
busybox ln -s $d $t/lun/lun_0/port
echo 0 > $t/attrib/authentication
for disk in sda sdb sdc; do
	a=$t/acls/` + iqn + `$disk
	mkdir $a $a/lun_0
	echo 0 > $a/attrib/nopin_timeout
	busybox ln -s $t/lun/lun_0 $a/lun_0/disk
done
echo 1 > $t/enable
attach 3260 sda sdb sdc`, "sda sdb sdc"},
	{"tgt", `
mkdir -p /var/run/tgtd
busybox truncate -s 4M /var/tgt
setsid tgtd -f --iscsi portal=127.0.0.1:3261 >/var/log/tgtd 2>&1 </dev/null &
busybox timeout 30 sh -c 'until tgtadm --lld iscsi --op new --mode target --tid 1 -T ` + iqn + `array; do sleep 0.1; done'
tgtadm --lld iscsi --op new --mode logicalunit --tid 1 --lun 1 -b /var/tgt
tgtadm --lld iscsi --op bind --mode target --tid 1 -I ALL
attach 3261 sdd sde sdf`, "sdd sde sdf"},
	{"nvme", `
s=/sys/kernel/config/nvmet/subsystems/nqn.2026-01.lab:array p=/sys/kernel/config/nvmet/ports/1
rmmod nvmet_tcp nvmet nvme_tcp nvme_fabrics nvme_core
insmod /lib/modules/nvme-core.ko multipath=N # Otherwise, the three hosts would be paths of one device.
for module in nvme-fabrics nvme-tcp nvmet nvmet-tcp; do insmod /lib/modules/$module.ko; done
busybox truncate -s 4M /var/nvme
mkdir -p $s/namespaces/1 $p
echo 1 > $s/attr_allow_any_host
echo /var/nvme > $s/namespaces/1/device_path
for option in buffered_io resv_enable enable; do echo 1 > $s/namespaces/1/$option; done
echo tcp > $p/addr_trtype; echo ipv4 > $p/addr_adrfam; echo 127.0.0.1 > $p/addr_traddr; echo 4420 > $p/addr_trsvcid
busybox ln -s $s $p/subsystems/array
for i in 0 1 2; do
	id=11111111-1111-1111-1111-11111111111$i
	echo transport=tcp,traddr=127.0.0.1,trsvcid=4420,nqn=${s##*/},hostid=$id,hostnqn=nqn.2014-08.org.nvmexpress:uuid:$id > /dev/nvme-fabrics
	busybox timeout 30 sh -c "until test -b /dev/nvme${i}n1; do sleep 0.1; done"
done`, "nvme0n1 nvme1n1 nvme2n1"},
}

// TestReservationTargets runs package reservation against three implementations of persistent reservations.
func TestReservationTargets(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		var err error
		if o.Kernel, err = FindOrFetchSuiteKernel(ctx, fixtures.cache, suiteWithNVMeReservations); err != nil {
			t.Skip(err)
		}
		t.Logf("Linux %s", o.Kernel.Version)
		o.VIP, o.Lean = netip.Addr{}, true
		o.Names, o.Files = []string{"node1"}, map[string]string{"bin/reservation": filepath.Join(t.TempDir(), "reservation")}
		o.Picket = o.Files["bin/reservation"] // No daemon runs here.
		o.Modules = []string{"sd_mod", "configfs", "target_core_file", "iscsi_tcp", "iscsi_target_mod", "nvmet_tcp", "nvme_tcp"}
		buildGuestTests(t, o.Picket, "vm", "../../resources/reservation")
		for _, program := range []string{"usr/sbin/iscsistart", "usr/sbin/tgtd", "usr/sbin/tgtadm"} {
			files, err := storageDistro(t, tgtPackages).ProgramFiles(program)
			if err != nil {
				t.Fatal(err)
			}
			maps.Copy(o.Files, files)
		}
	})
	for _, target := range reservationTargets {
		t.Run(target.name, func(t *testing.T) {
			mustRunScript(t, ctx, l.Machines[0], attachThreeInitiators+target.script)
			t.Log(mustRunScript(t, ctx, l.Machines[0],
				"PICKET_ERASE_TARGET='"+target.name+" "+target.devices+"' reservation -test.v -test.timeout 2m -test.run TestInGuest"))
		})
	}
}
