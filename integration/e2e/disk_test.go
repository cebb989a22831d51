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

// fillDisk takes every byte that is free in a directory of a node; free gives them back.
func (s *scenario) fillDisk(node, dir string) {
	s.Helper()
	// 64 KiB at a time, then what is left; dd(1) fails when the disk is full, and that is the aim.
	cmd := "dd if=/dev/zero of=" + dir + "/filler bs=64k; dd if=/dev/zero bs=1k >>" + dir + "/filler; ! echo x >>" + dir + "/filler"
	out, err := s.Lab.Run(s.ctx, node, "sh", "-c", cmd)
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("%s on %s is not full: %s", dir, node, out.Stderr)
	}
}

func (s *scenario) freeDisk(node, dir string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { // the node may be on its way up
		_, err := s.Lab.Run(s.ctx, node, "rm", "-f", dir+"/filler")
		if err != nil {
			return err.Error(), nil
		}
		return "", nil
	}))
}

// awaitDaemonLog waits until the daemon of a node has said something.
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

// forceLogWrite has something written on every node: a cluster at rest writes nothing.
func (s *scenario) forceLogWrite() {
	s.Helper()
	_, err := s.PicketQuiet(s.ctx, s.otherMembers()[1], "group", "cleanup", cluster.WebGroup)
	s.must(err)
}

// A full disk costs nobody anything: whoever has no room gives its group up in order, follows on in the reserve of its log,
// and comes back by itself. Where no disk has room all serve on.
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
	tc.runScenario("idle", func(s *scenario) { // what the owner of the next story is once its group has moved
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
	// Nothing is started that cannot be recorded: the next daemon of that boot would not know of it.
	tc.runScenario("record", func(s *scenario) {
		n := s.otherMembers()[0]
		s.fillDisk(n, "/run")
		defer s.freeDisk(n, "/run")
		from := check.Now()
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", n)
		// It runs elsewhere until that node is back, whose /run a boot has emptied: what counts is who was first.
		var first string
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			touched, err := s.VIPChanges(s.ctx, from)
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
