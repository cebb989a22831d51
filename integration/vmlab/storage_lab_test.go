//go:build vm

package vmlab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// storageTiming allows for machines that stall while they run LVM, udev and agents on one emulated core.
const storageTiming = `cluster: demo
quarantine: off
timing: {profile: cautious, raft_heartbeat: 3s, raft_election: 3s, disk_stall: 4s, lease: 40s, watchdog: 40s, restart_grace: 10s}
heartbeat: {interval: 1s, warn: 5s, dead: 10s}
`

// storageDisk returns the link that udev creates for a disk of createBackstores.
func storageDisk(i int) string { return fmt.Sprintf("/dev/disk/by-id/wwn-0x6001405a%d%023d", i, 0) }

// exportBackstores exports the disks through two portals on the management network, which the tests never cut. Neither side drops
// the sessions of a paused machine, so only the reservation stands between that machine and the data.
const exportBackstores = `
ip addr add 10.20.30.23/24 dev mgmt0
for path in 1 2; do
	t=$c/iscsi/` + iqn + `array/tpgt_$path
	mkdir -p $t/np/10.20.30.${path}3:3260 $t/lun/lun_0 $t/lun/lun_1 $t/lun/lun_2
	echo 0 > $t/attrib/authentication
	for i in 0 1 2; do ln -s $c/core/fileio_0/disk$i $t/lun/lun_$i/port; done
	for n in node1 node2; do
		a=$t/acls/` + iqn + `$n
		mkdir -p $a/lun_0 $a/lun_1 $a/lun_2
		for i in 0 1 2; do ln -s $t/lun/lun_$i $a/lun_$i/disk; done
		echo 0 > $a/attrib/nopin_timeout
	done
	echo 1 > $t/enable
done
`

// startInitiator starts iscsid with the name in $name.
const startInitiator = `
mkdir -p /run/lock/iscsi /var/lib/iscsi
echo InitiatorName=$name > /etc/iscsi/initiatorname.iscsi
systemctl start iscsid
`

// attachArray sets a node up as an installation of the packages would, and attaches the disks with udev and multipathd.
// It removes the udev rules that take longest under TCG.
const attachArray = `
printf '_rpc:x:101:65534::/run/rpcbind:/usr/sbin/nologin\nstatd:x:102:65534::/var/lib/nfs:/usr/sbin/nologin\n' >> /etc/passwd
gid=200; for g in disk dialout kmem input video render sgx audio lp cdrom tape kvm; do echo $g:x:$((gid+=1)):; done >> /etc/group
ln -s which.debianutils /usr/bin/which
cp /usr/share/nfs-common/conffiles/*.conf /etc
touch /etc/exports /var/lib/nfs/etab /var/lib/nfs/rmtab
test -d /sys/kernel/config/target || mount -t configfs none /sys/kernel/config
printf 'defaults {\n find_multipaths greedy\n}\noverrides {\n path_grouping_policy multibus\n}\nblacklist {\n devnode "^vd"\n}\n' > /etc/multipath.conf
printf 'node.conn[0].timeo.noop_out_interval = 0\nnode.conn[0].timeo.noop_out_timeout = 0\n' > /etc/iscsi/iscsid.conf
rm /usr/lib/udev/rules.d/*-sg3_* /usr/lib/udev/rules.d/*kpartx* /usr/lib/udev/rules.d/99-nfs.rules
sed -i "s|/usr/sbin/multipath -U|/bin/true|" /usr/lib/udev/rules.d/*dm-mpath.rules
systemctl start systemd-udevd multipathd
name=` + iqn + `$(uname -n)` + startInitiator + `
for path in 1 2; do iscsiadm -m node -T ` + iqn + `array -p 10.20.30.${path}3:3260,$path -o new; done
iscsiadm -m node --login
until set -- /sys/block/dm-*/slaves/sd*; test $# = 6; do sleep 2; done
udevadm settle
`

// startPlainDaemon runs picket without realtime scheduling, which would starve LVM and the agents on a single emulated core.
const startPlainDaemon = `
sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml
systemd-run -u plain-picket -p Restart=always -p KillMode=process -p Delegate=yes picket daemon
`

func storageDistro(t *testing.T, packages []string) *Distro {
	distro, err := FindOrFetchDistro(t.Context(), fixtures.cache, os.Getenv(suiteEnv), packages...)
	if err != nil {
		t.Skip(err)
	}
	return &distro
}

// compilePython compiles the modules of targetcli, as an installation would. A machine would take minutes to do that itself.
func compilePython(t *testing.T, d *Distro) {
	libs := d.Tree + "/usr/lib/x86_64-linux-gnu"
	cmd := exec.CommandContext(t.Context(), libs+"/ld-linux-x86-64.so.2", "--library-path", libs,
		d.Tree+"/usr/bin/python3", "-m", "compileall", "-q", "-e", d.Tree, d.Tree+"/usr/lib")
	cmd.Env = []string{"PYTHONHOME=" + d.Tree + "/usr"}
	if out, err := cmd.CombinedOutput(); err != nil { // The host may have another architecture.
		t.Logf("cannot compile the Python modules: %v: %s", err, out)
	}
}

// preloadTargetcli makes each run of targetcli a fork of one process that has imported its modules. The imports take
// about 20 seconds under TCG, and the agents run the program 30 times in a test. Their lock keeps the runs apart.
const preloadTargetcli = `
cd /run; mkfifo targetcli.in targetcli.exit; mv /usr/bin/targetcli targetcli.real
cat > /usr/bin/targetcli <<'E'
#!/bin/sh
echo "$*" > /run/targetcli.in; read code < /run/targetcli.exit; cat /run/targetcli.out; exit $code
E
chmod +x /usr/bin/targetcli
python3 -u -c '
import gc, os, runpy, sys
gc.disable()
main = runpy.run_path("targetcli.real")["main"]
while True:
    sys.argv[1:] = open("targetcli.in").read().split()
    if os.fork() == 0:
        out = open("targetcli.out", "w")
        for fd in 1, 2: os.dup2(out.fileno(), fd)
        try: main()
        except SystemExit as e: os._exit(e.code)
    code = os.waitstatus_to_exitcode(os.wait()[1])
    with open("targetcli.exit", "w") as f: print(code, file=f)
' > /dev/console 2>&1 &
`

// storageTest is a lab whose third machine is the storage array of the other two. Its group is named db.
type storageTest struct {
	*pairTest
	// timing is the beginning of the cluster configuration.
	timing string
}

// startStorageLab returns a lab with a file system on /dev/shared/data, which is striped over two disks.
func startStorageLab(t *testing.T, modules ...string) storageTest {
	return startStorageLabWith(t, func(o *Options) { o.Distro, o.Modules = storageDistro(t, storagePackages), modules })
}

func startStorageLabWith(t *testing.T, change func(*Options)) storageTest {
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	l := startLabWith(t, ctx, func(o *Options) {
		change(o)
		o.VIP, o.Lean = netip.Addr{}, true
		o.Modules = append(o.Modules, "sd_mod", "iscsi_tcp", "configfs", "target_core_file", "iscsi_target_mod", "scsi_dh_alua", "dm_service_time")
	})
	s := storageTest{&pairTest{t, &testCluster{ctx: ctx, l: l}, map[string]*Machine{}}, storageTiming}
	s.sh(l.Machines[2], createBackstores+exportBackstores)
	s.sh(l.Machines[1], "("+attachArray+"touch /run/attached) > /dev/console 2>&1 &")
	s.sh(l.Machines[0], attachArray+"vgcreate shared "+storageDisk(0)+" "+storageDisk(1)+`
lvcreate -n data -i 2 -L 48M shared
mkdir -p /tmp/tree; mkdir -m 777 /tmp/tree/export
mkfs.ext4 -q -E lazy_itable_init=0 -d /tmp/tree /dev/shared/data
vgchange -an shared`)
	s.sh(l.Machines[1], "until test -e /run/attached; do sleep 1; done")
	return s
}

func (s storageTest) sh(m *Machine, script string) string {
	s.Helper()
	return mustRunScript(s.T, s.ctx, m, script)
}

// retry repeats a command that fails while the cluster elects a leader.
func (s storageTest) retry(m *Machine, command string) string {
	s.Helper()
	return s.sh(m, "for i in 1 2 3 4 5; do "+command+" 2>&1 && exit; sleep 3; done; exit 1")
}

// form creates a cluster of the first n machines, and applies the groups. It returns the output of that command.
func (s storageTest) form(n int, initFlags, groups string) string {
	one, config := s.l.Machines[0], s.timing+"nodes:\n"
	for _, m := range s.l.Machines[:n] {
		config += "  " + m.Name + ": {}\n"
	}
	apply := func(text string) string {
		writeGuestFile(s, s.ctx, one, "/tmp/cluster.yaml", text, 0o600)
		return s.retry(one, "picket apply /tmp/cluster.yaml")
	}
	enter := func(m *Machine, command string) {
		s.retry(m, fmt.Sprintf("picket %s --no-start --name %s --link eth0=%s --link eth1=%s", command, m.Name, Addr(m.Index, Public), Addr(m.Index, Heartbeat)))
		s.sh(m, startPlainDaemon)
	}
	enter(one, "init --cluster demo "+initFlags)
	s.waitUntil("node1 leads", func() bool { return machineStatus(s, s.ctx, one).Leader == one.Name })
	apply(config)
	s.retry(one, "picket reload")
	for _, m := range s.l.Machines[1:n] {
		token := regexp.MustCompile(`picket1\.\S+`).FindString(s.retry(one, "picket token create"))
		enter(m, "join "+Addr(0, Public).String()+" --token "+token)
	}
	s.waitUntil("there are three votes", func() bool { return machineStatus(s, s.ctx, one).Quorum.Reachable == 3 })
	s.sh(s.l.Machines[1], "test ! -e /dev/shared || vgchange -an shared") // udev may have activated it.
	groups = regexp.MustCompile(`(?m)^      - .*\n`).ReplaceAllString(groups, "$0        monitor: {interval: 1m, timeout: 1m}\n")
	out := apply(config + groups)
	s.Log(out)
	s.waitActive(one)
	return out
}

// waitActive asks only m, because another machine may be paused.
func (s storageTest) waitActive(m *Machine) {
	s.Helper()
	s.waitLong("db runs on "+m.Name, func() bool {
		db := machineStatus(s, s.ctx, m).Group("db")
		return db.Owner == m.Name && db.State == "running"
	})
}

// waitLong allows for an NFS client's timeouts and the server's grace period.
func (s storageTest) waitLong(what string, cond func() bool) {
	s.Helper()
	for end := time.Now().Add(5 * time.Minute); !cond(); time.Sleep(2 * pollInterval) {
		if time.Now().After(end) {
			s.Fatal("timed out: " + what)
		}
	}
}

// waitStandby waits until m has deactivated the volume group, and the cluster could fail over again.
func (s storageTest) waitStandby(m *Machine) {
	s.Helper()
	s.waitLong(m.Name+" is a standby", func() bool {
		st := machineStatus(s, s.ctx, m)
		return st.Quorum.Reachable == 3 && st.Witness.Holder == "" && !strings.Contains(s.sh(m, "echo /dev/mapper/*"), "shared")
	})
}

// write starts a numbered writer in /webdata, and returns its name. A faster one would saturate the machine.
func (s storageTest) write(m *Machine) string {
	name := fmt.Sprint("rows", len(s.writers))
	s.writers[name] = m
	_, err := m.Do(s.ctx, proto.Request{Argv: []string{"sh", "-c", "echo $$ >> /run/client-pids; exec guest rows /webdata/" + name + " 400ms 2> /run/writer-error"}, Detach: true})
	s.must(err)
	s.waitLong("the first write", func() bool { return s.lastAckedRow(name) >= 3 })
	return name
}

// checkFilesystem stops the group, and runs fsck without permission to repair anything.
func (s storageTest) checkFilesystem(owner *Machine) {
	s.retry(owner, "picket group stop db")
	// The volume disappears before its stop has finished, and that stop could deactivate it again.
	s.waitLong("db has stopped", func() bool { return machineStatus(s, s.ctx, owner).Group("db").State == "stopped" })
	s.waitStandby(owner)
	s.Log(s.sh(owner, "vgchange -ay shared; e2fsck -fn /dev/shared/data"))
}
