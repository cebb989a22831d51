//go:build vm

package vmlab

import (
	"fmt"
	"strings"
	"testing"
)

// TestStorageMishaps plays incidents that users of other cluster managers have reported. The subtests share one failover, and each
// continues where the previous one has ended.
func TestStorageMishaps(t *testing.T) {
	lab := startStorageLab(t)
	lab.form(3, "", storageGroup)
	one, two := lab.l.Machines[0], lab.l.Machines[1]
	play := func(name string, f func(storageTest)) bool {
		return t.Run(name, func(t *testing.T) { f(storageTest{&pairTest{t, lab.testCluster, lab.writers}, lab.timing}) })
	}

	// In ClusterLabs/fence-agents#594, only one path of a disk kept its key. The first path holds the reservation, so this
	// test takes the key from the second.
	play("one path loses its key", func(s storageTest) {
		path := s.sh(one, "set -- /sys/block/$(basename $(readlink -f "+storageDisk(0)+"))/slaves/*; echo /dev/${2##*/}")
		register := func(key string) { s.retry(one, "sg_persist -n --out --register-ignore --param-sark="+key+" "+path) }
		defer register(s.diskKeys(one, 0)[0])
		s.sh(one, "sync") // A write before the next health check could fail, as the manual says.
		register("0")
		s.waitLong("both paths have a key again", func() bool { return len(s.diskKeys(one, 0)) == 2 })
	})

	// In ClusterLabs/resource-agents#1444, a volume group counted as healthy after its disks had gone. Here the standby has
	// also lost one of its two paths.
	if !play("the owner loses every path", func(s storageTest) {
		s.waitActive(one)
		s.changeSessions(two, "-p 10.20.30.23:3260 --logout", 1)
		s.write(one)
		s.sh(one, "multipathd disablequeueing maps; iscsiadm -m node --logout")
		s.waitActive(two)
		s.checkAckedRows(two)
		s.waitStandby(one)
	}) {
		return
	}

	// In opensvc/opensvc#30, a disk rejected the writes through a path that had appeared after the start. The old path leaves
	// here, so that the writer has to use the new one. The daemon that registers it has not started the group.
	play("a path appears after a reload in maintenance mode", func(s storageTest) {
		s.retry(two, "picket node maintenance node2")
		defer s.retry(two, "picket node online node2")
		s.retry(two, "picket reload")
		s.sh(two, "sync")
		s.changeSessions(two, "-p 10.20.30.23:3260 --login", 2)
		s.waitLong("the new paths have a key", func() bool { return len(s.diskKeys(two, 0)) == 2 && len(s.diskKeys(two, 1)) == 2 })
		writer := s.write(two)
		s.changeSessions(two, "-p 10.20.30.13:3260 --logout", 1)
		s.expectUndisturbedWriter(two, writer)
	})

	// In ClusterLabs/fence-agents#517, a node could not write after a new login, because its key belonged to the old session.
	play("the owner returns with new sessions", func(s storageTest) {
		s.retry(two, "picket group stop db")
		s.waitLong("db has stopped", func() bool { return machineStatus(s, s.ctx, two).Group("db").State == "stopped" })
		s.changeSessions(two, "--logout", 0)
		s.changeSessions(two, "--login", 2)
		s.retry(two, "picket group start db")
		s.waitActive(two)
		s.expectUndisturbedWriter(two, s.write(two))
		s.checkAckedRows(two)
		s.checkFilesystem(two)
	})
}

// diskKeys returns the keys that are registered with a disk.
func (s storageTest) diskKeys(m *Machine, disk int) []string {
	return strings.Fields(s.retry(m, "sg_persist -n -k "+storageDisk(disk)+" 2> /dev/null | grep '^ *0x'"))
}

// changeSessions runs iscsiadm for the array, and waits until each of the three disks has the given number of paths.
func (s storageTest) changeSessions(m *Machine, args string, paths int) {
	s.Helper()
	s.sh(m, fmt.Sprintf(`iscsiadm -m node -T %sarray %s
until test $(cat /sys/block/dm-*/slaves/sd*/dev 2> /dev/null | wc -l) = %d; do sleep 2; done
udevadm settle`, iqn, args, 3*paths))
}

// expectUndisturbedWriter waits for ten more rows, and fails as soon as the writer reports an error.
func (s storageTest) expectUndisturbedWriter(m *Machine, writer string) {
	s.Helper()
	rows := s.lastAckedRow(writer)
	s.waitLong("the writer continues", func() bool {
		if out := s.sh(m, "cat /run/writer-error"); out != "" {
			s.Fatalf("the writer has failed: %s\n%s", out, s.sh(m, "dmesg | tail -n 20"))
		}
		return s.lastAckedRow(writer) >= rows+10
	})
}
