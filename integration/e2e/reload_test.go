//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// nodeConfigPath returns the path of a node's node.yaml on the host.
func (s *scenario) nodeConfigPath(node string) string {
	return filepath.Join(s.Lab.Dir(), "nodes", node, "etc", "node.yaml")
}

// editNodeConfig replaces from with to in a node's node.yaml, where from must occur exactly once.
func (s *scenario) editNodeConfig(node, from, to string) {
	s.Helper()
	b, err := os.ReadFile(s.nodeConfigPath(node))
	s.must(err)
	if strings.Count(string(b), from) != 1 {
		s.Fatalf("%q stands not once in the file of %s:\n%s", from, node, b)
	}
	s.must(os.WriteFile(s.nodeConfigPath(node), []byte(strings.Replace(string(b), from, to, 1)), 0o644))
}

// checkReload calls reload and checks that the daemon on node keeps its pid and announces a new incarnation.
// Apart from at most one change of leader, nothing else may change. It updates s.before.
func (s *scenario) checkReload(node string, reload func()) {
	s.Helper()
	pid, was := s.daemonPID(node), s.before.NodeNamed(node).Incarnation
	begin := time.Now()
	reload()
	st := s.awaitStatus(node+" has announced itself anew", func(st cluster.Status) bool {
		n := st.NodeNamed(node)
		return n.State == "online" && n.Incarnation != was
	})
	s.Logf("%s: up again after %d ms; term %d -> %d", node, time.Since(begin).Milliseconds(), s.before.Term, st.Term)
	if now := s.daemonPID(node); now != pid || pid == 0 {
		s.Errorf("the daemon of %s was pid %d and is %d", node, pid, now)
	}
	st = s.awaitHealthy()
	s.assertNotMoved(st)
	if st.Term > s.before.Term+1 {
		s.Errorf("term %d after %d: more than one change of the leader", st.Term, s.before.Term)
	}
	s.before = st
	s.assertNoFencing()
	s.assertNoOutage()
}

// TestReload checks that a reload replaces the daemon and applies the node configuration without moving or
// stopping a group or fencing a node. A reload with an invalid configuration or binary must change nothing.
func TestReload(t *testing.T) {
	tc := newCluster(t)
	for i, n := range tc.Nodes {
		run := tc.runScenario
		if i == 1 {
			run = tc.runSlowScenario
		}
		run(n, func(s *scenario) {
			s.editNodeConfig(n, "log_level: info", "log_level: debug")
			s.checkReload(n, func() {
				if out := s.runPicket(n, "reload"); !strings.Contains(out, "is replacing the daemon in place") {
					s.Errorf("it answered %q", out)
				}
			})
			if log, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", n, "daemon.log")); err != nil || !strings.Contains(string(log), "level=DEBUG") {
				s.Errorf("the log level was not taken over (%v)", err)
			}
		})
	}
	tc.runScenario("sighup", func(s *scenario) {
		s.checkReload(s.owner, func() { s.runOn(s.owner, "kill", "-HUP", fmt.Sprint(s.daemonPID(s.owner))) })
	})
	// The regular tier already covers three reloads, two of them on one node.
	tc.runSlowScenario("again-and-again", func(s *scenario) {
		for i := range tier.Rounds(4, 10) {
			n := s.Nodes[i%len(s.Nodes)]
			s.checkReload(n, func() { s.runPicket(n, "reload") })
		}
	})
	tc.runScenario("bad-file", func(s *scenario) {
		s.editNodeConfig(s.owner, "log_level: debug", "log_level: loud")
		out, err := s.PicketQuiet(s.ctx, s.owner, "reload")
		s.must(err)
		if out.Code != 2 || !strings.Contains(out.Stderr, "/etc/picket/node.yaml:") || !strings.Contains(out.Stderr, "log_level 'loud'") {
			s.Errorf("exit code %d: %s", out.Code, out.Stderr)
		}
		s.editNodeConfig(s.owner, "log_level: loud", "log_level: debug")
		s.assertNothingChanged()
	})
	tc.runScenario("bad-binary", func(s *scenario) {
		path := filepath.Join(s.Lab.Dir(), "bin", "picket")
		good := path + ".good"
		s.must(os.Rename(path, good))
		s.must(os.WriteFile(path, []byte("#!/bin/sh\necho 'this is not the picket you know' >&2\nexit 1\n"), 0o755))
		client := filepath.Base(good)
		out, err := s.Lab.Run(s.ctx, s.owner, client, "reload")
		s.must(os.Rename(good, path))
		s.must(err)
		if out.Code != 4 || !strings.Contains(out.Stderr, "this is not the picket you know") {
			s.Errorf("exit code %d: %s%s", out.Code, out.Stdout, out.Stderr)
		}
		s.assertNothingChanged()
	})
}

// assertNothingChanged checks that no daemon has announced a new incarnation, and that there was no election,
// move, fencing or outage.
func (s *scenario) assertNothingChanged() {
	s.Helper()
	st := s.awaitHealthy()
	for _, n := range s.Nodes {
		if a, b := s.before.NodeNamed(n).Incarnation, st.NodeNamed(n).Incarnation; a != b {
			s.Errorf("%s was %s and is %s", n, a, b)
		}
	}
	s.assertNoElection(st)
	s.assertNotMoved(st)
	s.assertNoFencing()
	s.assertNoOutage()
}

// dropLink removes a link from a node's node.yaml and reloads the daemon. It returns the previous contents of
// the file.
func (s *scenario) dropLink(node, link string) []byte {
	s.Helper()
	b, err := os.ReadFile(s.nodeConfigPath(node))
	s.must(err)
	var keep []string
	for _, l := range strings.Split(string(b), "\n") {
		if !strings.Contains(l, fmt.Sprintf("interface: %q", link)) {
			keep = append(keep, l)
		}
	}
	s.must(os.WriteFile(s.nodeConfigPath(node), []byte(strings.Join(keep, "\n")), 0o644))
	s.checkReload(node, func() { s.runPicket(node, "reload") })
	return b
}
