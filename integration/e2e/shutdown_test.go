//go:build integration && slow

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// slowScript is a service whose stop takes longer than a lease of the fast profile.
const slowScript = `#!/bin/sh
P=/run/slow.pid
[ "$1" = status ] || echo "$1" >> /run/slow.log
case $1 in
start) setsid sleep 100000 > /dev/null 2>&1 & echo $! > $P;;
stop) [ -f $P ] || exit 0; sleep 5; kill $(cat $P) 2> /dev/null; rm -f $P; echo stopped >> /run/slow.log;;
status) [ -f $P ] && kill -0 $(cat $P) 2> /dev/null || exit 3;;
esac
`

const slowGroup = `  slow:
    nodes: [node1, node2, node3]
    stop_timeout: 60s
    resources:
      - script: /etc/picket/scripts/slow
`

func slowStatus(st cluster.Status) cluster.Group { return st.Group("slow") }

// TestClusterShutdown stops all daemons, as an operator or a UPS does before a power outage. It checks that the
// service is stopped gracefully on whichever node has it, that no machine is reset, and that everything runs
// again afterwards.
func TestClusterShutdown(t *testing.T) {
	tc := newCluster(t)
	for _, n := range tc.Nodes {
		dir := filepath.Join(tc.Lab.Dir(), "nodes", n, "etc", "scripts")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "slow"), []byte(slowScript), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := tc.Apply(t.Context(), clusterFile(tc.Nodes, "", "")+slowGroup); err != nil {
		t.Fatal(err)
	}
	tc.runScenario("one after the other", func(s *scenario) {
		s.testClusterShutdown(func(stop func(string)) {
			for _, n := range s.Nodes {
				stop(n)
			}
		})
	})
	tc.runScenario("at once", func(s *scenario) {
		s.testClusterShutdown(func(stop func(string)) {
			var wg sync.WaitGroup
			for _, n := range s.Nodes {
				wg.Go(func() { stop(n) })
			}
			wg.Wait()
		})
	})
}

func (s *scenario) testClusterShutdown(stopAll func(stop func(string))) {
	stopAll(func(n string) {
		if err := s.Lab.StopDaemon(s.ctx, n); err != nil {
			s.Errorf("stop the daemon of %s: %v", n, err)
		}
	})
	for _, n := range s.Nodes {
		// A reset would either have cleared /run or have interrupted the stop.
		if log := s.readNodeFile(n, "/run/slow.log"); log != "" && !strings.HasSuffix(strings.TrimSpace(log), "stop\nstopped") {
			s.Errorf("on %s the service was asked for and did: %s", n, strings.Fields(log))
		}
		if s.isProcessAlive(n, "/run/slow.pid") {
			s.Errorf("the service still runs on %s", n)
		}
	}
	for _, n := range s.Nodes {
		s.must(s.Lab.StartDaemon(s.ctx, n))
	}
	st := s.awaitStatus("all are back, and the service runs again", func(st cluster.Status) bool {
		for _, n := range s.Nodes {
			if now := st.NodeNamed(n); now.State != "online" || now.Incarnation == s.before.NodeNamed(n).Incarnation {
				return false
			}
		}
		return slowStatus(st).State == "running"
	})
	for _, n := range s.Nodes {
		if was, current := s.before.NodeNamed(n).BootID, st.NodeNamed(n).BootID; was != current {
			s.Errorf("%s was reset: boot %s, then %s", n, was, current)
		}
	}
	s.assertNoFencing()
}
