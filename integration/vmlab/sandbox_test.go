//go:build vm

package vmlab

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

const confinedConfig = `cluster: demo
timing: {profile: cautious}
single_node: accepted
watchdog_evidence: any
nodes:
  node1:
    fence:
      - watchdog: {}
groups:
  db:
    nodes: [node1]
    start_timeout: 1m
    stop_timeout: 30s
    resources:
      - filesystem: /data
        device: /dev/sda
        type: ext4
        fsck: preen
        reserve: true
      - script: /etc/picket/scripts/plain
      - ip: 192.168.60.200/24
        interface: eth0
      - ip: 2001:db8::200/64
        interface: eth0
`

// setUpLoopbackDisk is a script that uses the kernel's SCSI target to create /dev/sda, a disk that supports
// reservations. It also installs an fsck wrapper that records the sandbox it runs in.
const setUpLoopbackDisk = `set -e
mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config
c=/sys/kernel/config/target
mkdir -p /var/target/pr /data /etc/picket/scripts /usr/local/sbin $c/core/iblock_0/disk
echo udev_path=` + proto.SharedDisk + ` > $c/core/iblock_0/disk/control
echo 1 > $c/core/iblock_0/disk/enable
echo lab > $c/core/iblock_0/disk/wwn/vpd_unit_serial
t=$c/loopback/naa.5001405000000001/tpgt_1
mkdir -p $t
echo naa.5001405000000002 > $t/nexus
mkdir $t/lun/lun_0
ln -s $c/core/iblock_0/disk $t/lun/lun_0/port
until test -b /dev/sda; do sleep 0.1; done
mkfs.ext4 -qF /dev/sda
cat > /usr/local/sbin/fsck.ext4 <<'E'
#!/bin/sh
grep -E '^(NoNewPrivs|Seccomp):' /proc/self/status | xargs > /run/fsck-had
exec /usr/sbin/e2fsck "$@"
E
cat > /etc/picket/scripts/plain <<'E'
#!/bin/sh
case $1 in
start) touch /run/runs ;;
stop) rm -f /run/runs ;;
status) test -e /run/runs || exit 3 ;;
*) exit 2 ;;
esac
E
chmod 755 /usr/local/sbin/fsck.ext4 /etc/picket/scripts/plain
`

// TestServiceSandbox checks that the sandbox of picket.service permits the operations that need a real kernel.
// The daemon must be able to use realtime scheduling, reserve a disk, mount it for the whole machine, free it
// of a swap file and of another user's process, and reset the machine.
func TestServiceSandbox(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	if fixtures.err == nil && fixtures.agentsErr != nil {
		t.Skip(fixtures.agentsErr)
	}
	l := startLabWith(t, ctx, func(o *Options) {
		o.VIP = netip.Addr{}
		o.Names, o.Distro = []string{"node1"}, &fixtures.agents
		o.Modules = []string{"sd_mod", "configfs", "target_core_iblock", "tcm_loop"}
	})
	m := l.Machines[0]
	expectOutput := func(want, line string) {
		t.Helper()
		a, err := m.Do(ctx, proto.Request{Argv: []string{"sh", "-ec", line}, TimeoutMS: time.Minute.Milliseconds()})
		if err != nil || a.Exit != 0 || !strings.Contains(string(a.Out), want) {
			t.Fatalf("%s: %v, exit %d, want %q: %s%s", line, err, a.Exit, want, a.Out, a.Err)
		}
	}
	runGroupCommand := func(verb, state string) {
		t.Helper()
		expectOutput("", "picket group "+verb+" db")
		awaitMachineStatus(t, ctx, m, formTimeout, "the group is "+state, func(s cluster.Status) bool { return s.Group("db").State == state })
	}
	expectOutput("", setUpLoopbackDisk)
	expectOutput("", "picket init --name node1 --cluster demo --link eth0="+Addr(0, Public).String())
	awaitMachineStatus(t, ctx, m, formTimeout, "a leader", func(s cluster.Status) bool { return s.Leader == "node1" && s.Quorum.OK })
	writeGuestFile(t, ctx, m, "/tmp/cluster.yaml", confinedConfig, 0o600)
	expectOutput("", "picket apply /tmp/cluster.yaml")
	awaitMachineStatus(t, ctx, m, formTimeout, "the group runs", func(s cluster.Status) bool { return s.Group("db").State == "running" })
	expectOutput("NoNewPrivs:\t1\nSeccomp:\t2", "cat /proc/$(systemctl show -P MainPID picket)/status")
	expectOutput("realtime scheduling for", "journalctl -u picket | grep 'memory locked'")
	expectOutput("rejects writes from all other", "journalctl -u picket")
	expectOutput("NoNewPrivs: 0 Seccomp: 0", "cat /run/fsck-had")
	expectOutput("2001:db8::200", "ip address show dev eth0")
	expectOutput("active", "grep -x active /sys/class/watchdog/watchdog0/state")

	expectOutput("/data/swap", `mountpoint /data; dd if=/dev/zero of=/data/swap bs=64k count=16; chmod 600 /data/swap
		mkswap /data/swap; busybox swapon /data/swap; cat /proc/swaps
		systemd-run --unit holder -p Type=exec --working-directory /data setpriv --reuid 1001 sleep 100000`)
	runGroupCommand("stop", "stopped")
	expectOutput("", "! grep /data /proc/mounts /proc/swaps")
	expectOutput("", "! journalctl -u picket | grep -i 'not permitted\\|permission denied\\|family not supported'")

	runGroupCommand("start", "running")

	// A single node never has to reset itself. Instead, reset it in the same way from a command of the unit,
	// which runs in the same sandbox as the daemon.
	boot := m.BootID()
	expectOutput("", `mkdir -p /run/systemd/system/picket.service.d; cd /run/systemd/system/picket.service.d
		printf '[Service]\nExecReload=\nExecReload=/bin/sh -c "sleep 2; echo b > /proc/sysrq-trigger"\n' > reset.conf
		systemctl daemon-reload; systemctl reload --no-block picket`)
	if _, err := m.AwaitBoot(ctx, boot); err != nil {
		t.Errorf("the machine was not reset: %v", err)
	}
}
