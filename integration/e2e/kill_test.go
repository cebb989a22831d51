//go:build integration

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
	"github.com/picket-ha/picket/integration/tier"
)

// Points at which a daemon, or a join, is killed. They are spread evenly over what it takes on an idle
// machine and some more; on a busy one they fall earlier into it, and elsewhere each time. A short run
// takes every tenth point; make stories-long takes all 120.
const (
	startPoints, startSpan = 50, 500 * time.Millisecond
	stopPoints, stopSpan   = 40, 400 * time.Millisecond
	joinPoints, joinSpan   = 30, 150 * time.Millisecond
)

// killPointCount is how many of the points are taken.
func killPointCount(points int) int {
	if tier.Slow {
		return points
	}
	return points / 10
}

// SIGKILL at any point of a start, of a clean stop, of a join: the next start understands what was left.
// The daemon comes up, takes over or starts clean; nobody else owns meanwhile what may run here (the
// observers judge that), and no file is called broken.
func TestKillAtAnyPoint(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.Lab.Nodes, o.Lab.Witness = []string{"node1", "node2", "node3"}, "node3"
	})
	tc.runScenario("start", func(s *scenario) { s.killAtEachPoint(killPointCount(startPoints), startSpan, s.killDuringStart) })
	tc.runScenario("stop", func(s *scenario) { s.killAtEachPoint(killPointCount(stopPoints), stopSpan, s.killDuringStop) })
	tc.runScenario("join", func(s *scenario) { s.killDuringJoins() })
}

// killAtEachPoint kills a member at each point in turn, and demands that it is back every time.
func (s *scenario) killAtEachPoint(points int, span time.Duration, kill func(node string, after time.Duration)) {
	s.Helper()
	kept, worst := 0, time.Duration(0)
	for i := range points {
		st := s.awaitStatus("a quiet cluster", func(st cluster.Status) bool { return isWebRunning(st) && st.Leader != "" })
		n, g := s.Nodes[i%3], st.Group(cluster.WebGroup)
		if i%2 == 0 {
			n = g.Owner // every second time it is the owner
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
		if _, err := s.Events(s.ctx); err != nil { // what a daemon told dies with it: the audit needs it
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
	_ = s.Lab.Kill(s.ctx, n) // a node that was fenced meanwhile has no daemon
}

func (s *scenario) killDuringStop(n string, after time.Duration) {
	out, err := s.Lab.Run(s.ctx, n, "kill", "-TERM", fmt.Sprint(s.daemonPID(n)))
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("kill -TERM on %s: %s", n, out.Stderr)
	}
	time.Sleep(after)
	_ = s.Lab.Kill(s.ctx, n) // it may have ended by itself
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		lab, err := s.Lab.Node(s.ctx, n)
		if lab.Daemon == "running" {
			return "the daemon of " + n + " still runs", err
		}
		return "", err
	}))
}

// assertNoDaemonErrors demands that no daemon refused to start: the last word of one that does begins with its name.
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

// killDuringJoins joins the witness again and again, and kills each join at another point. What is left is a
// machine that is no node yet and may join, or a whole node.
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
	for p := range killPointCount(joinPoints) {
		join(fmt.Sprintf("& sleep %.3f; kill -9 $!; wait", (joinSpan * time.Duration(p) / time.Duration(killPointCount(joinPoints))).Seconds()))
		if _, err := os.Stat(file); err != nil {
			continue // no node yet: the next join goes over what was left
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
	s.Logf("%d joins were killed; %d had left a whole node", killPointCount(joinPoints), completed)
	s.assertNoDaemonErrors()
}
