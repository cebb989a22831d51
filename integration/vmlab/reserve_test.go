//go:build vm

package vmlab

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// reservedDiskConfig configures a cluster without fence devices. A reservation makes its disk reject writes
// from a former owner.
var reservedDiskConfig = storageTiming + fmt.Sprintf(`nodes: {node1: {}, node2: {}, node3: {}}
groups:
  web:
    nodes: [node1, node2]
    proof: expiry
    resources:
      - ip: %s/24
        interface: eth0
      - filesystem: /webdata
        device: %s
        type: ext4
        reserve: true
`, vip, proto.ServedDisk)

const iqn = "iqn.2026-01.lab:"

// iscsiTargetScript makes a machine export the shared disk to the two others with the kernel's iSCSI target.
const iscsiTargetScript = `set -e
busybox mount -t configfs none /sys/kernel/config
c=/sys/kernel/config/target
mkdir -p /var/target/pr $c/core/iblock_0/disk
echo udev_path=` + proto.SharedDisk + ` > $c/core/iblock_0/disk/control
echo 1 > $c/core/iblock_0/disk/enable
echo lab > $c/core/iblock_0/disk/wwn/vpd_unit_serial
t=$c/iscsi/` + iqn + `disk/tpgt_1
mkdir $c/iscsi
mkdir $c/iscsi/` + iqn + `disk
mkdir $t
mkdir $t/lun/lun_0
busybox ln -s $c/core/iblock_0/disk $t/lun/lun_0/port
mkdir $t/np/$1:3260
echo 0 > $t/attrib/authentication
for n in node1 node2; do
	mkdir $t/acls/` + iqn + `$n
	mkdir $t/acls/` + iqn + `$n/lun_0
	busybox ln -s $t/lun/lun_0 $t/acls/` + iqn + `$n/lun_0/disk
	echo 60 > $t/acls/` + iqn + `$n/attrib/nopin_response_timeout
	echo 60 > $t/acls/` + iqn + `$n/attrib/nopin_timeout
done
echo 1 > $t/enable
`

// secondPathScript gives the first machine a second path to the iSCSI disk.
const secondPathScript = `set -e
c=/sys/kernel/config/target
t=$c/iscsi/` + iqn + `disk/tpgt_2
mkdir $t
mkdir $t/lun/lun_0
busybox ln -s $c/core/iblock_0/disk $t/lun/lun_0/port
mkdir $t/np/$1:3260
echo 0 > $t/attrib/authentication
mkdir $t/acls/` + iqn + `node1
mkdir $t/acls/` + iqn + `node1/lun_0
busybox ln -s $t/lun/lun_0 $t/acls/` + iqn + `node1/lun_0/disk
echo 1 > $t/enable
`

// startISCSILab starts a lab whose third machine exports the shared disk to the others. files are additional
// programs to install.
func startISCSILab(t *testing.T, ctx context.Context, files ...string) *Lab {
	t.Helper()
	if fixtures.err == nil && fixtures.iscsiErr != nil {
		t.Skip(fixtures.iscsiErr)
	}
	l := startLabWith(t, ctx, func(o *Options) {
		o.Modules = []string{"sd_mod", "iscsi_tcp", "configfs", "target_core_iblock", "iscsi_target_mod"}
		var err error
		if o.Files, err = fixtures.iscsi.ProgramFiles("usr/sbin/iscsistart"); err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			o.Files["bin/"+filepath.Base(f)] = f
		}
	})
	server := Addr(2, Heartbeat).String()
	mustExec(t, ctx, l.Machines[2], "sh", "-c", iscsiTargetScript, "sh", server)
	for _, m := range l.Machines[:2] {
		// A paused machine sends nothing, and neither side may drop the session because of that.
		mustExec(t, ctx, m, "iscsistart", "-i", iqn+m.Name, "-t", iqn+"disk", "-g", "1", "-a", server, "-p", "3260",
			"-P", "node.conn[0].timeo.noop_out_interval=0", "-P", "node.conn[0].timeo.noop_out_timeout=0")
		mustExec(t, ctx, m, "sh", "-c",
			"for i in $(busybox seq 100); do test -b "+proto.ServedDisk+" && exit; sleep 0.1; done; exit 1")
	}
	return l
}

// TestReservedPaths checks that a machine whose reservation was preempted can take the disk back over both of
// its paths. Each path has a pending unit attention, after which this kernel does not retry the command.
func TestReservedPaths(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	program := filepath.Join(t.TempDir(), "reservation")
	buildGuestTests(t, program, "", "../../resources/reservation")
	l := startISCSILab(t, ctx, program)
	one, two, addr := l.Machines[0], l.Machines[1], Addr(2, Public).String()
	mustExec(t, ctx, l.Machines[2], "sh", "-c", secondPathScript, "sh", addr)
	mustExec(t, ctx, one, "iscsistart", "-i", iqn+one.Name, "-t", iqn+"disk", "-g", "2", "-a", addr, "-p", "3260")
	mustExec(t, ctx, one, "sh", "-c", "for i in $(busybox seq 100); do test -b /dev/sdb && exit; sleep 0.1; done; exit 1")
	take := func(m *Machine, what string) {
		t.Helper()
		mustExec(t, ctx, m, "sh", "-c", "PICKET_TAKE='"+what+"' reservation")
	}
	take(one, "5 8:0 8:16")
	take(two, "6 8:0")
	take(one, "7 8:0 8:16")
	for _, disk := range []string{"/dev/sda", "/dev/sdb"} {
		mustExec(t, ctx, one, "dd", "if=/dev/zero", "of="+disk, "bs=4096", "count=1", "oflag=direct")
	}
}

// TestReservedDisk pauses the active node in a cluster that cannot fence it. It checks that another node takes
// over the disk, and that the disk rejects the old node's writes when it resumes, even while the group is
// stopped and has no owner.
func TestReservedDisk(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	l := startISCSILab(t, ctx)
	formClusterWith(t, ctx, l, reservedDiskConfig)
	one, two := l.Machines[0], l.Machines[1]
	rewriteBlock := func(m *Machine) string { // It rewrites the last block of the file system unchanged.
		a, err := m.Exec(ctx, "sh", "-c", "dd if="+proto.ServedDisk+" bs=4096 count=1 skip=16383 2>/dev/null | dd of="+proto.ServedDisk+" bs=4096 count=1 seek=16383 oflag=direct 2>&1")
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%d %s", a.Exit, a.Out)
	}
	wantWriteRejected := func(m *Machine, who string) {
		t.Helper()
		if got := rewriteBlock(m); !strings.Contains(got, "Invalid exchange") {
			t.Errorf("a write by %s was not rejected with a reservation conflict: %s", who, got)
		}
	}
	web := func(owner, state string) func(cluster.Status) bool {
		return func(s cluster.Status) bool { return s.Group("web").Owner == owner && s.Group("web").State == state }
	}
	if got := rewriteBlock(one); !strings.HasPrefix(got, "0 ") {
		t.Fatalf("the active node cannot write to its disk: %s", got)
	}
	wantWriteRejected(two, "the standby")
	waitForDiskRecord(t, ctx, one)

	began := time.Now()
	if err := one.Pause(); err != nil {
		t.Fatal(err)
	}
	awaitMachineStatus(t, ctx, two, failoverTimeout, "node2 has the disk", web("node2", "running"))
	t.Logf("failover after %v", time.Since(began).Round(100*time.Millisecond))
	waitForDiskRecord(t, ctx, two)
	mustExec(t, ctx, two, "sh", "-c", "kill -9 $(pidof picket)")
	awaitMachineStatus(t, ctx, two, formTimeout, "a new daemon goes on with the disk", func(s cluster.Status) bool {
		log := mustExec(t, ctx, two, "sh", "-c", "grep -c 'rejects writes from all other' /var/log/picket || true")
		return web("node2", "running")(s) && atoi(t, log) > 1
	})
	mustExec(t, ctx, two, "picket", "group", "stop", "web")
	awaitMachineStatus(t, ctx, two, formTimeout, "the group is stopped", web("", "stopped"))

	if err := one.Resume(); err != nil {
		t.Fatal(err)
	}
	// Whenever the disk rejects a write of the old owner's file system, the kernel records an error for the device's page cache.
	// The next direct write returns that error without reaching the disk, which can recur until the file system is unmounted.
	wantWriteFailed := func() {
		t.Helper()
		if got := rewriteBlock(one); !strings.Contains(got, "Invalid exchange") && !strings.Contains(got, "Input/output error") {
			t.Fatalf("a write by the former active node was not rejected: %s", got)
		}
	}
	wantWriteFailed()
	awaitMachineStatus(t, ctx, two, formTimeout, "node1 has given up what it had", func(cluster.Status) bool {
		wantWriteFailed()
		a, err := one.Do(ctx, proto.Request{Look: true})
		return err == nil && a.Sight != nil && len(a.Sight.Mounts) == 0
	})
	for refusals, writes := 0, 0; refusals < 3; writes++ {
		switch got := rewriteBlock(one); {
		case strings.Contains(got, "Invalid exchange"):
			refusals++
		case !strings.Contains(got, "Input/output error") || writes-refusals >= 3:
			t.Fatalf("a write by the former active node was not rejected with a reservation conflict: %s", got)
		}
	}
	mustExec(t, ctx, two, "picket", "group", "start", "web")
	awaitMachineStatus(t, ctx, two, formTimeout, "the group runs again", func(s cluster.Status) bool {
		return s.Group("web").State == "running"
	})
	t.Logf("the reservations of node2:\n%s", mustExec(t, ctx, two, "grep", "rejects writes from all other", "/var/log/picket"))
	checkSharedDisk(t, ctx, l)
}

// waitForDiskRecord waits until a machine's writer has appended a record to the shared disk.
func waitForDiskRecord(t *testing.T, ctx context.Context, m *Machine) {
	t.Helper()
	mustExec(t, ctx, m, "sh", "-c",
		"for i in $(busybox seq 80); do grep -q '\"node\":\""+m.Name+"\"' /webdata/"+proto.RecordFile+
			" && exit; sleep 0.1; done; exit 1")
}

// TestSharedInitiator lets the standby reach the disk as the paused active node, as a virtual machine does that has been restarted on
// that node's host. The disk could not reject the active node, so the standby must wait until that is confirmed to be off.
func TestSharedInitiator(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	l := startISCSILab(t, ctx)
	one, two := l.Machines[0], l.Machines[1]
	mustExec(t, ctx, l.Machines[2], "sh", "-ec", `t=/sys/kernel/config/target/iscsi/`+iqn+`disk/tpgt_1; a=$t/acls/`+iqn+`host
mkdir $a $a/lun_0; busybox ln -s $t/lun/lun_0 $a/lun_0/disk; echo 0 > $a/attrib/nopin_timeout`)
	// A session's identifier derives from its number, which is 2 on both machines.
	useHostInitiator := `iscsistart -i ` + iqn + `host -t ` + iqn + `disk -g 1 -a ` + Addr(2, Heartbeat).String() + ` -P iface.iscsi_ifacename=host \
	-P 'node.conn[0].timeo.noop_out_interval=0' -P 'node.conn[0].timeo.noop_out_timeout=0'
until test -b ` + proto.ServedDisk + `; do sleep 0.1; done`
	const detach = "echo 1 > /sys/block/sda/device/delete; sleep 1\n"
	mustRunScript(t, ctx, one, detach+useHostInitiator)
	formClusterWith(t, ctx, l, reservedDiskConfig)
	waitForDiskRecord(t, ctx, one)

	mustRunScript(t, ctx, two, detach)
	if err := one.Pause(); err != nil {
		t.Fatal(err)
	}
	mustRunScript(t, ctx, two, useHostInitiator)
	awaitMachineStatus(t, ctx, two, formTimeout, "node2 refuses the disk", func(cluster.Status) bool {
		if mustExec(t, ctx, two, "sh", "-c", "grep /webdata /proc/mounts || true") != "" {
			t.Fatal("node2 has mounted the disk, to which node1 can still write")
		}
		return strings.Contains(mustExec(t, ctx, two, "sh", "-c", "cat /var/log/picket"), "for the same")
	})
	t.Log(mustRunScript(t, ctx, two, "picket status || true"))
	if err := one.PowerOff(); err != nil {
		t.Fatal(err)
	}
	mustRunScript(t, ctx, two, "until picket fence confirm node1 --confirm node1 --reason 'powered off'; do sleep 2; done; picket group start web")
	awaitMachineStatus(t, ctx, two, formTimeout, "node2 has the disk", func(s cluster.Status) bool {
		return s.Group("web").Owner == "node2" && s.Group("web").State == "running"
	})
	waitForDiskRecord(t, ctx, two)
	mustRunScript(t, ctx, two, "picket group stop web --wait")
	checkSharedDisk(t, ctx, l)
}
