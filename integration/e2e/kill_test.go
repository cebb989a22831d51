//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// These constants define the points in time at which a start, a stop or a join is killed. The points are spread
// evenly over a span that is somewhat longer than the operation takes on an idle machine. On a busy machine
// they hit earlier phases, and different ones in each run.
const (
	startPoints, startSpan = 50, 500 * time.Millisecond
	stopPoints, stopSpan   = 40, 400 * time.Millisecond
	joinPoints, joinSpan   = 30, 150 * time.Millisecond
)

// TestKillAtAnyPoint sends SIGKILL at many points of a start, a clean stop and a join, and checks that the next
// start copes with the state left behind. The daemon must adopt its resources or start afresh, and must not
// report a damaged file. The observers check that no other node runs a resource that may still be running on
// the killed one.
func TestKillAtAnyPoint(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.Lab.Nodes, o.Lab.Witness = []string{"node1", "node2", "node3"}, "node3"
	})
	tc.runScenario("start", func(s *scenario) { s.killAtEachPoint(startPoints, startSpan, s.killDuringStart) })
	tc.runScenario("stop", func(s *scenario) { s.killAtEachPoint(stopPoints, stopSpan, s.killDuringStop) })
	tc.runScenario("join", func(s *scenario) { s.killDuringJoins() })
}

// killAtEachPoint calls kill with delays that are spread evenly over span. After each call, it restarts the
// daemon and checks that the node rejoins.
func (s *scenario) killAtEachPoint(points int, span time.Duration, kill func(node string, after time.Duration)) {
	s.Helper()
	kept, worst := 0, time.Duration(0)
	for i := range points {
		st := s.awaitStatus("a quiet cluster", func(st cluster.Status) bool { return isWebRunning(st) && st.Leader != "" })
		n, g := s.Nodes[i%3], st.Group(cluster.WebGroup)
		if i%2 == 0 {
			n = g.Owner // Kill the owner every second time.
		}
		was := st.NodeNamed(n).Incarnation
		kill(n, span*time.Duration(i)/time.Duration(points))
		begin := time.Now()
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
		after := s.awaitStatus(fmt.Sprintf("%s is back (point %d)", n, i), func(st cluster.Status) bool {
			x := st.NodeNamed(n)
			return x.State == "online" && x.Incarnation != was && isWebRunning(st)
		})
		worst = max(worst, time.Since(begin))
		// Collect the events now. The audit needs them, and they are lost when a daemon is killed.
		if _, err := s.Events(s.ctx); err != nil {
			s.Fatal(err)
		}
		if h := after.Group(cluster.WebGroup); h.Owner == g.Owner && h.Epoch == g.Epoch {
			kept++
		}
	}
	s.Logf("%d points; the group kept its owner and epoch %d times; back within %d ms at worst; fences: %d", points, kept, worst.Milliseconds(), len(s.newFences()))
	s.assertNoDaemonErrors()
}

func (s *scenario) killDuringStart(n string, after time.Duration) {
	s.must(s.Lab.Kill(s.ctx, n))
	s.must(s.Lab.StartDaemon(s.ctx, n))
	time.Sleep(after)
	_ = s.Lab.Kill(s.ctx, n) // This fails if the node was fenced in the meantime.
}

func (s *scenario) killDuringStop(n string, after time.Duration) {
	out, err := s.Lab.Run(s.ctx, n, "kill", "-TERM", fmt.Sprint(s.daemonPID(n)))
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("kill -TERM on %s: %s", n, out.Stderr)
	}
	time.Sleep(after)
	_ = s.Lab.Kill(s.ctx, n) // The daemon may have exited already.
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		lab, err := s.Lab.Node(s.ctx, n)
		if lab.Daemon == "running" {
			return "the daemon of " + n + " still runs", err
		}
		return "", err
	}))
}

// assertNoDaemonErrors checks that no daemon panicked or refused to start. A daemon that refuses to start
// prints a line beginning with "picket: ".
func (s *scenario) assertNoDaemonErrors() {
	s.Helper()
	for _, n := range s.Nodes {
		log, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", n, "daemon.log"))
		s.must(err)
		for _, l := range strings.Split(string(log), "\n") {
			if strings.HasPrefix(l, "picket: ") && !strings.Contains(l, "did not leave the cluster cleanly") || strings.Contains(l, "panic:") {
				s.Errorf("%s said: %s", n, l)
			}
		}
	}
}

// killDuringJoins joins the witness node repeatedly and kills each join at a different point. Each attempt must
// leave either a machine that can join again or a complete node.
func (s *scenario) killDuringJoins() {
	n, i := s.Witness, s.NodeIndex(s.Witness)
	file := filepath.Join(s.Lab.Dir(), "nodes", n, "etc", "node.yaml")
	leave := func() {
		s.Helper()
		if lab, err := s.Lab.Node(s.ctx, n); err != nil || lab.Daemon == "running" {
			s.must(err)
			s.must(s.Lab.StopDaemon(s.ctx, n))
		}
		s.runPicket(s.owner, "node", "remove", n)
		s.wipeNode(n)
	}
	startAndAwaitOnline := func() {
		s.Helper()
		s.must(s.Lab.StartDaemon(s.ctx, n))
		s.awaitStatus(n+" is up", func(st cluster.Status) bool { return st.NodeNamed(n).State == "online" })
	}
	join := func(kill string) netlab.Output {
		s.Helper()
		token := strings.Fields(s.runPicket(s.owner, "token", "create"))
		cmd := fmt.Sprintf("picket join %s --token %s --name %s --role witness --link eth0=%s --link eth1=%s --no-start %s",
			token[2], token[4], n, netlab.Addr(i, netlab.LinkPublic), netlab.Addr(i, netlab.LinkHeartbeat), kill)
		out, err := s.Lab.Run(s.ctx, n, "sh", "-c", cmd)
		s.must(err)
		return out
	}
	leave()
	completed := 0
	for p := range joinPoints {
		join(fmt.Sprintf("& sleep %.3f; kill -9 $!; wait", (joinSpan * time.Duration(p) / time.Duration(joinPoints)).Seconds()))
		if _, err := os.Stat(file); err != nil {
			continue // The machine is not a node yet. The next join must cope with the leftovers.
		}
		completed++
		startAndAwaitOnline()
		leave()
	}
	if out := join(""); out.Code != 0 {
		s.Fatalf("after the last kill it cannot join: %s", out.Stderr)
	}
	startAndAwaitOnline()
	s.awaitHealthy()
	s.Logf("%d joins were killed; %d had left a whole node", joinPoints, completed)
	s.assertNoDaemonErrors()
}
