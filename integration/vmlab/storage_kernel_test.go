//go:build vm

package vmlab

import (
	"context"
	"maps"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// createBackstores is the beginning of a script. It creates three disks in the kernel's SCSI target.
const createBackstores = `
c=/sys/kernel/config/target
test -d $c || mount -t configfs none /sys/kernel/config
mkdir -p /var/target/pr
for i in 0 1 2; do
	d=$c/core/fileio_0/disk$i
	mkdir -p $d
	busybox truncate -s 48M /var/disk$i
	echo fd_dev_name=/var/disk$i,fd_dev_size=50331648 > $d/control
	echo 1 > $d/enable
	echo a$i > $d/wwn/vpd_unit_serial
done
`

// attachBackstoresTwice attaches those disks through two initiators, and hides the second set from LVM.
const attachBackstoresTwice = `
t=$c/iscsi/` + iqn + `array/tpgt_1
mkdir -p $t/np/127.0.0.1:3260 $t/lun/lun_0 $t/lun/lun_1 $t/lun/lun_2
echo 0 > $t/attrib/authentication
for i in 0 1 2; do busybox ln -s $c/core/fileio_0/disk$i $t/lun/lun_$i/port; done
echo 1 > $t/enable
set -- a b c d e f
for host in 0 1; do
	a=$t/acls/` + iqn + `$host
	mkdir $a
	echo 0 > $a/attrib/nopin_timeout
	for i in 0 1 2; do
		mkdir $a/lun_$i
		busybox ln -s $t/lun/lun_$i $a/lun_$i/disk
		test $i != 0 || iscsistart -i ` + iqn + `$host -t ` + iqn + `array -g 1 -a 127.0.0.1 -P iface.iscsi_ifacename=if$host \
			-P 'node.conn[0].timeo.noop_out_interval=0' -P 'node.conn[0].timeo.noop_out_timeout=0'
		echo "0 0 $i" > /sys/class/scsi_host/host$host/scan
		busybox timeout 30 sh -c "until test -b /dev/sd$1; do sleep 0.1; done"
		shift
	done
done
mkdir -p /etc/lvm
cat > /etc/lvm/lvm.conf <<E
devices { global_filter = ["a|^/dev/sd[abc]$|", "r|.|"] }
activation { udev_sync = 0 udev_rules = 0 monitoring = 0 }
global { system_id_source = "uname" thin_check_executable = "" }
E
`

// mustRunScript runs a shell script that may take minutes, and returns its trimmed output.
func mustRunScript(t *testing.T, ctx context.Context, m *Machine, script string) string {
	t.Helper()
	a, err := m.Do(ctx, proto.Request{Argv: []string{"sh", "-ec", script}, TimeoutMS: (5 * time.Minute).Milliseconds()})
	if err != nil || a.Exit != 0 {
		t.Fatalf("%s: %s: %v, exit %d: %s%s", m.Name, script, err, a.Exit, a.Out, a.Err)
	}
	return strings.TrimSpace(string(a.Out))
}

// TestStorageKernel runs the tests of the resource types disk and lvm that need LVM and disks with reservations, but no cluster.
func TestStorageKernel(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		o.VIP = netip.Addr{}
		o.Names, o.Files = []string{"node1"}, map[string]string{"bin/storage": filepath.Join(t.TempDir(), "storage")}
		o.Lean = true
		o.Picket = o.Files["bin/storage"] // No daemon runs here, and the real binary would not fit into memory.
		o.Modules = []string{"sd_mod", "configfs", "target_core_file", "iscsi_tcp", "iscsi_target_mod", "dm_raid", "raid1", "dm_snapshot", "dm_thin_pool"}
		buildGuestTests(t, o.Files["bin/storage"], "vm", "../../resources/internal/storage")
		for _, program := range []string{"usr/sbin/lvm", "usr/sbin/mke2fs", "usr/sbin/iscsistart"} {
			files, err := storageDistro(t, storagePackages).ProgramFiles(program)
			if err != nil {
				t.Fatal(err)
			}
			maps.Copy(o.Files, files)
		}
	})
	mustRunScript(t, ctx, l.Machines[0], createBackstores+attachBackstoresTwice)
	t.Log(mustRunScript(t, ctx, l.Machines[0], "PICKET_ERASE_GUEST_DISKS=1 storage -test.v -test.timeout 4m -test.run TestInGuest"))
}
