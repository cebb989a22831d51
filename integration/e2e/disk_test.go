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

// fillUp takes every byte that is free in a directory of a node; free gives them back.
func (s *story) fillUp(node, dir string) {
	s.Helper()
	// 64 KiB at a time, then what is left; dd(1) fails when the disk is full, and that is the aim.
	cmd := "dd if=/dev/zero of=" + dir + "/filler bs=64k; dd if=/dev/zero bs=1k >>" + dir + "/filler; ! echo x >>" + dir + "/filler"
	out, err := s.Lab.Run(s.ctx, node, "sh", "-c", cmd)
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("%s on %s is not full: %s", dir, node, out.Stderr)
	}
}

func (s *story) free(node, dir string) {
	s.Helper()
	s.must(cluster.Until(s.ctx, act, func() (string, error) { // the node may be on its way up
		_, err := s.Lab.Run(s.ctx, node, "rm", "-f", dir+"/filler")
		if err != nil {
			return err.Error(), nil
		}
		return "", nil
	}))
}

// logged waits until the daemon of a node has said something.
func (s *story) logged(node, text string) {
	s.Helper()
	s.must(cluster.Until(s.ctx, act, func() (string, error) {
		b, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", node, "daemon.log"))
		if err != nil || strings.Contains(string(b), text) {
			return "", err
		}
		return "the log of " + node + " says " + text, nil
	}))
}

// written has something written on every node: a cluster at rest writes nothing.
func (s *story) written() {
	s.Helper()
	_, err := s.Ask(s.ctx, s.others()[1], "group", "cleanup", cluster.Web)
	s.must(err)
}

// A full disk costs nobody anything: whoever has no room gives its group up in order, follows on in the reserve of its log,
// and comes back by itself. Where no disk has room all serve on.
func TestFullDisk(t *testing.T) {
	const lib = "/var/lib/picket"
	w := form(t, func(o *cluster.Options) { o.Lab.DiskMiB = 24 })
	full := func(s *story, n string) {
		s.Helper()
		s.await("the disk of "+n+" is said to be full", func(st cluster.Status) bool {
			_, ok := st.Has("DISK_FULL", n)
			return ok
		})
	}
	follows := func(s *story, n string) {
		s.Helper()
		s.stays(n+" follows on", quietly, func(st cluster.Status) bool {
			s.written()
			return running(st) && st.NodeNamed(n).State == "online"
		})
		s.noFence()
	}
	w.story("idle", func(s *story) { // what the owner of the next story is once its group has moved
		n := s.others()[0]
		s.fillUp(n, lib)
		defer s.free(n, lib)
		full(s, n)
		follows(s, n)
		s.noOutage()
	})
	w.story("owner", func(s *story) {
		s.fillUp(s.owner, lib)
		defer s.free(s.owner, lib)
		s.await("the group has moved", func(st cluster.Status) bool {
			return running(st) && st.Group(cluster.Web).Owner != s.owner
		})
		full(s, s.owner)
		follows(s, s.owner)
	})
	w.story("all", func(s *story) {
		for _, n := range s.Nodes {
			s.fillUp(n, lib)
			defer s.free(n, lib)
		}
		for _, n := range s.Nodes {
			full(s, n)
		}
		follows(s, s.owner)
	})
	// Nothing is started that cannot be recorded: the next daemon of that boot would not know of it.
	w.story("record", func(s *story) {
		n := s.others()[0]
		s.fillUp(n, "/run")
		defer s.free(n, "/run")
		from := check.Now()
		s.picket(s.owner, "group", "move", cluster.Web, "--to", n)
		// It runs elsewhere until that node is back, whose /run a boot has emptied: what counts is who was first.
		var first string
		s.must(cluster.Until(s.ctx, act, func() (string, error) {
			touched, err := s.Untouched(s.ctx, from)
			before, _, found := strings.Cut(touched, ": "+check.KindAcquire)
			if first = before[strings.LastIndex(before, " ")+1:]; found {
				return "", err
			}
			return "somebody has the address", err
		}))
		if first == n {
			s.Errorf("%s had the address without a record of it", n)
		}
		s.logged(n, "write the record of running resources")
	})
}
