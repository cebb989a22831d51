//go:build vm

package vmlab

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
)

const unfencedDRBDGroup = `groups:
  db:
    nodes: [node1, node2]
    proof: replication
    stop_timeout: 15s
    resources:
      - drbd: r0
` + drbdMount + "      - ip: " + vip + "/24\n        interface: eth0\n"

// startUnfencedDRBD returns a cluster without fence devices that has adopted a primary on node1.
func startUnfencedDRBD(t *testing.T) storageTest {
	if fixtures.err == nil && fixtures.drbdErr != nil {
		t.Skip(fixtures.drbdErr)
	}
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	l := startLabWith(t, ctx, func(o *Options) {
		o.Modules, o.Files, o.Spare, o.Domain, o.VIP, o.Lean = []string{"drbd"}, drbdFiles(t), true, ".example", netip.Addr{}, true
		fsck, err := fixtures.drbd.ProgramFiles("sbin/e2fsck")
		if err == nil {
			conf := strings.Replace(drbdConf, "common {", "common {\n\toptions { on-no-data-accessible suspend-io; }", 1)
			err = os.WriteFile(o.Files["etc/drbd.conf"], []byte(conf), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(o.Files, fsck)
	})
	s := storageTest{&pairTest{t, &testCluster{ctx: ctx, l: l}, map[string]*Machine{}}, storageTiming}
	t.Cleanup(func() {
		for _, m := range l.Machines {
			_ = m.Resume() // A paused machine could not show its logs.
		}
		s.logOnFailure()
	})
	one, two := l.Machines[0], l.Machines[1]
	for _, m := range l.Machines[:2] {
		s.sh(m, "drbdadm create-md --force r0; drbdadm up r0")
	}
	s.sh(one, `until grep -q cs:Connected /proc/drbd; do sleep 1; done
drbdadm new-current-uuid --clear-bitmap r0/0; drbdadm primary r0; /sbin/mke2fs -q -t ext4 -E nodiscard /dev/drbd0`)
	if out := s.sh(two, "drbdadm --dry-run adjust r0"); out != "" {
		t.Errorf("an adjust has work although nothing has changed: %s", out)
	}
	joinMachines(t, ctx, l, storageTiming+"nodes: {node1: {}, node2: {}, node3: {}}\n"+unfencedDRBDGroup)
	s.waitActive(one)
	return s
}

// TestUnfencedDRBD fails a file system on DRBD over with 'proof: replication'. The former primary's writer keeps trying. No
// acknowledged row may be lost, that node must become a secondary without help, and the file system must be intact.
func TestUnfencedDRBD(t *testing.T) {
	s := startUnfencedDRBD(t)
	owner, standby := s.l.Machines[0], s.l.Machines[1]
	faults := append(s.machineFaults(),
		storageFault{"crash", (*Machine).PowerOff, (*Machine).PowerOn},
		// DRBD is still connected when the secondary detaches. The new owner then reboots beside the suspended primary.
		storageFault{"frozen daemon", s.script("killall -STOP picket"), func(m *Machine) error {
			s.rebootOwner(standby)
			return s.script("killall -KILL picket")(m)
		}})
	writer := s.write(owner)
	s.waitConfirmed(owner, standby)
	for i := range max(*storageFailovers, len(faults)) {
		fault, began, boot, former := faults[i%len(faults)], time.Now(), owner.BootID(), writer
		s.must(fault.begin(owner))
		s.waitActive(standby)
		outage := time.Since(began)
		writer = s.write(standby)
		s.must(fault.clear(owner))
		s.waitLong(owner.Name+" has rebooted", func() bool { return owner.BootID() != "" && owner.BootID() != boot })
		owner, standby = standby, owner
		s.waitConfirmed(owner, standby)
		if s.sh(owner, "test -e /run/client-pids || echo rebooted") != "" {
			writer = s.write(owner)
		}
		s.waitForWrites(writer)
		rows := atoi(s, s.sh(owner, "wc -l < /webdata/"+former))
		if rows < s.lastAckedRow(former) {
			t.Fatalf("%s: only %d of %d acknowledged rows are left", fault.name, rows, s.lastAckedRow(former))
		}
		t.Logf("failover %d, %s: %v; redundant again after %v", i+1, fault.name, outage.Round(100*time.Millisecond), time.Since(began).Round(time.Second))
	}
	s.checkDisksEqual(owner)
	s.retry(owner, "picket group move db --to "+standby.Name)
	s.waitActive(standby)
	s.checkAckedRows(standby)
	s.retry(standby, "picket group stop db")
	s.waitLong("r0 is down", func() bool { return s.sh(standby, "drbdsetup events2 --now") == "exists -" })
	s.Log(s.sh(standby, "e2fsck -fn "+SpareDisk))
}

// waitConfirmed waits until the cluster could fail over from owner to standby.
func (s storageTest) waitConfirmed(owner, standby *Machine) {
	s.Helper()
	s.waitLong(standby.Name+" can take over", func() bool {
		return s.sh(standby, "cat /run/picket/drbd-confirmed/r0 || true") != "" &&
			machineStatus(s, s.ctx, owner).Quorum.Reachable == 3 && s.isInSync(standby)
	})
}

// rebootOwner checks that an owner does not connect to a former primary even after a crash.
func (s storageTest) rebootOwner(m *Machine) {
	boot := m.BootID()
	s.must(m.Reset())
	s.waitLong(m.Name+" has rebooted", func() bool { return m.BootID() != "" && m.BootID() != boot })
	s.waitLong("the file system is mounted", func() bool { return strings.Contains(s.sh(m, "cat /proc/mounts"), "/webdata") })
	if log := s.sh(m, "dmesg"); strings.Contains(log, "WFConnection") {
		s.Errorf("%s has tried to connect:\n%s", m.Name, log)
	}
}
