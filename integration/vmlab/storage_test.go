//go:build vm

package vmlab

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

var storageFailovers = flag.Int("storage-failovers", 3, "how many failovers TestStorageFailover and TestUnfencedDRBD cause; the full run has 30")

var storageGroup = fmt.Sprintf(`groups:
  db:
    nodes: [node1, node2]
    proof: expiry
    resources:
      - disk: %s
      - disk: %s
      - lvm: shared
      - filesystem: /webdata
        device: /dev/shared/data
        type: ext4
      - ip: %s/24
        interface: eth0
`, storageDisk(0), storageDisk(1), vip)

type storageFault struct {
	name         string
	begin, clear func(*Machine) error
}

func (s storageTest) script(text string) func(*Machine) error {
	return func(m *Machine) error { s.sh(m, text); return nil }
}

// machineFaults returns the faults after which a machine continues where it was.
func (s storageTest) machineFaults() []storageFault {
	return []storageFault{
		{"paused machine", (*Machine).Pause, (*Machine).Resume},
		{"partition",
			func(m *Machine) error {
				return errors.Join(s.l.Cut(m.Name, Public, Both), s.l.Cut(m.Name, Heartbeat, Both))
			},
			func(m *Machine) error { return errors.Join(s.l.Heal(m.Name, Public), s.l.Heal(m.Name, Heartbeat)) }},
	}
}

// TestStorageFailover fails LVM on two multipath disks over without a fence device. The former owner keeps its paths to the disks,
// and its writer keeps trying. No acknowledged row may be lost, and the file system must be intact.
func TestStorageFailover(t *testing.T) {
	s := startStorageLab(t)
	// node3 lacks the paths, and might use the disks under other names, so apply makes no trial reservation.
	if out := s.form(3, "", storageGroup); !strings.Contains(out, "the nodes repeat the test while the group is running") {
		t.Error("apply does not say that the disks are verified later")
	}
	s.expectVerifiedDisks(storageGroup, s.retry(s.l.Machines[0], "picket apply --dry-run /tmp/cluster.yaml"))
	// The writer keeps running while the disks change hands, and a new daemon then finds the stack in use.
	faults := append(s.machineFaults(), storageFault{"frozen daemon",
		s.script("systemctl kill --kill-whom=main -s STOP plain-picket"), s.script("systemctl kill --kill-whom=main -s KILL plain-picket")})
	owner, standby := s.l.Machines[0], s.l.Machines[1]
	s.write(owner)
	for i := range *storageFailovers {
		fault, began := faults[i%len(faults)], time.Now()
		s.must(fault.begin(owner))
		s.waitActive(standby)
		t.Logf("failover %d, %s: %v", i+1, fault.name, time.Since(began).Round(100*time.Millisecond))
		writer := s.write(standby)
		s.must(fault.clear(owner))
		s.waitStandby(owner)
		t.Logf("the former writer: %q", s.sh(owner, "cat /run/writer-error"))
		s.waitForWrites(writer)
		owner, standby = standby, owner
	}
	s.sh(owner, "sync; echo 3 > /proc/sys/vm/drop_caches")
	s.checkAckedRows(owner)
	s.checkFilesystem(owner)
}

// expectVerifiedDisks checks that the output of apply reports a successful test for each disk of the group.
func (s storageTest) expectVerifiedDisks(group, out string) {
	s.Helper()
	disks := strings.Count(group, "- disk:")
	if got := strings.Count(strings.Join(strings.Fields(out), " "), "has rejected a test write"); got == 0 || got != disks {
		s.Errorf("apply has verified %d of %d disks:\n%s", got, disks, out)
	}
}

// TestStorageHeadNFS checks the example of an NFS server, with the guide's commands. The client's lock must move with the group.
func TestStorageHeadNFS(t *testing.T) {
	guide, err := os.ReadFile("../../docs/how-to/shared-storage.md")
	_, section, found := strings.Cut(string(guide), "## Prepare an NFS server\n")
	if !found {
		t.Fatalf("the guide does not say how to prepare an NFS server: %v", err)
	}
	commands := strings.ReplaceAll(regexp.MustCompile(`(\n    .*)+`).FindString(section), "\n    ", "\n")
	s := startStorageLab(t, "nfsd", "nfsv4")
	for _, m := range s.l.Machines[:2] {
		s.sh(m, commands)
	}
	s.checkHead("nfs-reserved-disks.yaml", "mount.nfs4 "+vip+`:/srv/nfs/export /webdata
exec 9> /webdata/lock; flock 9; sleep 1d > /dev/null 2>&1 & echo $! >> /run/client-pids`,
		`test -s /srv/nfs/clients/main.sqlite; grep "WRITE.*:$(stat -c %i /srv/nfs/export/lock) " /proc/locks`)
}

// TestStorageHeadISCSI checks the example of an iSCSI target. The client mounts the file system of the logical unit.
// Its timeouts are longer than the defaults, because each run of targetcli takes seconds under TCG.
func TestStorageHeadISCSI(t *testing.T) {
	compilePython(t, storageDistro(t, storagePackages))
	s := startStorageLab(t, "target_core_iblock")
	for _, m := range s.l.Machines[:2] {
		s.sh(m, preloadTargetcli)
	}
	s.checkHead("iscsi-reserved-disks.yaml", "name=iqn.2026-01.com.example:client"+startInitiator+`
sed -i 's/replacement_timeout = .*/replacement_timeout = 300/' /etc/iscsi/iscsid.conf
iscsiadm -m node -T iqn.2026-01.com.example:storage -p `+vip+` -o new
iscsiadm -m node --login
until test -b /dev/sda; do sleep 1; done
echo 60 > /sys/block/sda/device/timeout
mount -t ext4 /dev/sda /webdata`, "true")
}

// checkHead runs an example on two nodes with a disk witness. The third machine runs attach to mount /webdata, and then writes
// to one open file throughout a failover and a switchover. verify runs on each new owner.
func (s storageTest) checkHead(example, attach, verify string) {
	text, err := os.ReadFile("../../examples/" + example)
	s.must(err)
	_, group, _ := strings.Cut(string(text), "groups:\n  storage:\n")
	const link = "/dev/disk/by-id/wwn-0x5000c500a0b1c2d"
	group = strings.NewReplacer(link+"5", storageDisk(0), link+"6", storageDisk(1)).Replace(group)
	group = regexp.MustCompile(`- (ocf|systemd): .*\n`).ReplaceAllString(group, "$0        start_timeout: 3m\n        stop_timeout: 3m\n")
	applied := s.form(2, "--witness disk:"+storageDisk(2), "groups:\n  db:\n    start_timeout: 5m\n    stop_timeout: 5m\n"+group)
	s.expectVerifiedDisks(group, applied)
	one, two, client := s.l.Machines[0], s.l.Machines[1], s.l.Machines[2]
	s.sh(client, "mkdir -p /webdata\n"+attach)
	writer := s.write(client)
	moveTo := func(m *Machine, how string, cause func()) {
		began := time.Now()
		cause()
		s.waitActive(m)
		rows := s.lastAckedRow(writer)
		s.waitLong("the client writes again", func() bool { return s.lastAckedRow(writer) > rows+1 })
		s.Logf("%s: the client writes again after %v", how, time.Since(began).Round(time.Second))
		s.sh(m, verify)
	}
	moveTo(two, "paused machine", func() { s.must(one.Pause()) })
	// The guide says to disconnect the machine first. Its clock has not counted the pause, so its kernel would answer the client
	// before picket runs, and the client could lose its lock.
	s.must(s.l.Cut(one.Name, Public, Both))
	s.must(one.Resume())
	s.waitLong("node1 removes the address", func() bool { return !strings.Contains(s.sh(one, "ip address"), vip) })
	s.must(s.l.Heal(one.Name, Public))
	s.waitStandby(one)
	moveTo(one, "switchover", func() { s.retry(two, "picket group move db --to node1") })
	if out := s.sh(client, "cat /run/writer-error; dmesg | grep -E 'I/O error|lost [0-9]+ locks|reclaim failed' || true"); out != "" {
		s.Errorf("the client has seen errors: %s", out)
	}
	s.sh(client, "kill $(cat /run/client-pids); sleep 1; sync; echo 3 > /proc/sys/vm/drop_caches")
	s.checkAckedRows(client)
	s.sh(client, "umount /webdata")
	s.checkFilesystem(one)
}
