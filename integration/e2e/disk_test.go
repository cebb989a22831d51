//go:build integration && slow

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// fillDisk uses up all free space in a directory of node.
func (s *scenario) fillDisk(node, dir string) {
	s.Helper()
	// Write 64 KiB blocks, then smaller ones for the rest. dd(1) is expected to fail when the disk is full.
	cmd := "dd if=/dev/zero of=" + dir + "/filler bs=64k; dd if=/dev/zero bs=1k >>" + dir + "/filler; ! echo x >>" + dir + "/filler"
	out, err := s.Lab.Run(s.ctx, node, "sh", "-c", cmd)
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("%s on %s is not full: %s", dir, node, out.Stderr)
	}
}

// freeDisk undoes fillDisk.
func (s *scenario) freeDisk(node, dir string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { // The node may still be booting.
		_, err := s.Lab.Run(s.ctx, node, "rm", "-f", dir+"/filler")
		if err != nil {
			return err.Error(), nil
		}
		return "", nil
	}))
}

// awaitDaemonLog waits until the daemon log of node contains text.
func (s *scenario) awaitDaemonLog(node, text string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		b, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", node, "daemon.log"))
		if err != nil || strings.Contains(string(b), text) {
			return "", err
		}
		return "the log of " + node + " says " + text, nil
	}))
}

// forceLogWrite makes every node append to its Raft log. An idle cluster writes nothing.
func (s *scenario) forceLogWrite() {
	s.Helper()
	_, err := s.PicketQuiet(s.ctx, s.otherMembers()[1], "token", "create")
	s.must(err)
}

// TestFullDisk checks that a full disk does no harm. The affected node releases its group gracefully, keeps
// following the Raft log by using its reserved space, and recovers automatically. If all disks are full, the
// service keeps running.
func TestFullDisk(t *testing.T) {
	const lib = "/var/lib/picket"
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.DiskMiB = 24 })
	awaitDiskFull := func(s *scenario, n string) {
		s.Helper()
		s.awaitStatus("the disk of "+n+" is said to be full", func(st cluster.Status) bool {
			_, ok := st.FindCondition("DISK_FULL", n)
			return ok
		})
	}
	assertKeepsFollowing := func(s *scenario, n string) {
		s.Helper()
		s.assertStatusHolds(n+" follows on", watchPeriod, func(st cluster.Status) bool {
			s.forceLogWrite()
			return isWebRunning(st) && st.NodeNamed(n).State == "online"
		})
		s.assertNoFencing()
	}
	tc.runScenario("idle", func(s *scenario) { // The owner in the next scenario is in this state once its group has moved.
		n := s.otherMembers()[0]
		s.fillDisk(n, lib)
		defer s.freeDisk(n, lib)
		awaitDiskFull(s, n)
		assertKeepsFollowing(s, n)
		s.assertNoOutage()
	})
	tc.runScenario("owner", func(s *scenario) {
		s.fillDisk(s.owner, lib)
		defer s.freeDisk(s.owner, lib)
		s.awaitStatus("the group has moved", func(st cluster.Status) bool {
			return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner
		})
		awaitDiskFull(s, s.owner)
		assertKeepsFollowing(s, s.owner)
	})
	tc.runScenario("all", func(s *scenario) {
		for _, n := range s.Nodes {
			s.fillDisk(n, lib)
			defer s.freeDisk(n, lib)
		}
		for _, n := range s.Nodes {
			awaitDiskFull(s, n)
		}
		assertKeepsFollowing(s, s.owner)
	})
	// The record of running resources has reserved its space in advance.
	tc.runScenario("run-directory", func(s *scenario) {
		n := s.otherMembers()[0]
		s.fillDisk(n, "/run")
		defer s.freeDisk(n, "/run")
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", n)
		s.awaitStatus(n+" runs the group", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == n })
		if record := s.readNodeFile(n, "/run/picket/run.json"); !strings.Contains(record, cluster.VIP) {
			s.Errorf("%s has the address without a record of it: %s", n, record)
		}
		s.assertNoFencing()
	})
	// A node must not start a resource that it cannot record, because the next daemon in the same boot would
	// not know about it.
	tc.runScenario("record", func(s *scenario) {
		n := s.otherMembers()[0]
		s.runOn(n, "rm", "/run/picket/run.json.spare")
		s.fillDisk(n, "/run")
		defer s.freeDisk(n, "/run")
		from := check.Now()
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", n)
		// The group runs elsewhere only until n has rebooted with an empty /run, so check which node acquired
		// the virtual IP first.
		var first string
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			touched, err := s.DescribeVIPChanges(s.ctx, from)
			before, _, found := strings.Cut(touched, ": "+check.KindAcquire)
			if first = before[strings.LastIndex(before, " ")+1:]; found {
				return "", err
			}
			return "somebody has the address", err
		}))
		if first == n {
			s.Errorf("%s had the address without a record of it", n)
		}
		s.awaitDaemonLog(n, "write the record of running resources")
	})
}
