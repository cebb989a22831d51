//go:build integration && slow

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// clientCheckConfig makes the nodes probe the web server at the virtual IP. A move takes about 3 s, and 3 s more if
// the group was never reachable on that node. The alerts go to the lab's client.
const clientCheckConfig = `    failback: true
    client_check: {http: "http://` + cluster.VIP + `:8080/health", interval: 300ms, timeout: 500ms, grace: 3s}
alerts:
  - webhook: http://192.168.60.250/hook
`

// TestClientCheck blocks a web server with firewall rules that neither heartbeats nor local health checks notice.
func TestClientCheck(t *testing.T) {
	tc := newCluster(t)
	inbox := tc.startAlertReceiver()
	tc.startWebServers()
	tc.runScenario("a mistyped check is refused", func(s *scenario) {
		s.pollUntil("the client is served", s.webServerAnswers)
		s.writeNodeFile("node1", "/run/mistyped.yaml", clusterFile(s.Nodes, s.Witness, strings.Replace(clientCheckConfig, "/health", "/helth", 1)))
		out, err := s.PicketQuiet(s.ctx, "node1", "apply", "/run/mistyped.yaml")
		if s.must(err); out.Code == 0 || !strings.Contains(out.Stderr, "404") {
			s.Errorf("apply exits with %d:\n%s%s", out.Code, out.Stdout, out.Stderr)
		}
		s.Log(out.Stderr)
		s.assertNoOutage()
	})
	tc.runScenario("one prober", func(s *scenario) {
		s.applyConfig(clusterFile(s.Nodes, s.Witness, clientCheckConfig))
		s.awaitAllProbesSucceed()
		prober := s.otherMembers()[0]
		unblock := s.dropWebTraffic(prober, "output")
		s.awaitStatus("the failure is reported", func(st cluster.Status) bool { return hasCondition(st, "CLIENT_CHECK_UNCONFIRMED") })
		s.assertNotMoved(s.assertStatusHolds("the group stays", watchPeriod, isWebRunning))
		s.Logf("why:\n%s", s.runPicket(prober, "why", cluster.WebGroup))
		unblock()
		s.awaitAllProbesSucceed()
		s.assertNoOutage()
	})
	tc.runScenario("the active node", func(s *scenario) {
		unblock := s.dropWebTraffic(s.owner, "input")
		if s.webServerAnswers() {
			s.Fatal("the firewall rule does not keep the client out")
		}
		s.pollUntil("the client is served again", s.webServerAnswers)
		s.awaitAlert(inbox, "hook", "about the failover", func(a receivedAlert) bool { return strings.Contains(a.Text, "could not reach") })
		s.assertStatusHolds("the group does not fail back", watchPeriod, isWebRunning)
		s.assertClientCheckMoves(1)
		s.assertNoFencing()
		unblock()
		s.runPicket(s.owner, "group", "cleanup", cluster.WebGroup)
		s.awaitStatus("the group fails back", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == s.owner })
	})
	tc.runScenario("all nodes", func(s *scenario) {
		var unblock []func()
		for _, n := range s.Nodes {
			unblock = append(unblock, s.dropWebTraffic(n, "input"))
		}
		isExhausted := func(st cluster.Status) bool {
			return st.Group(cluster.WebGroup).Reason.Code == "CLIENT_CHECK_EXHAUSTED"
		}
		s.awaitStatus("every node has been tried", isExhausted)
		s.awaitAlert(inbox, "hook", "with the remedy", func(a receivedAlert) bool {
			return strings.Contains(a.Text, "CLIENT_CHECK_EXHAUSTED") && strings.Contains(a.Text, "picket group cleanup web")
		})
		s.Logf("status:\n%s", s.statusText())

		// A leader that owns the group would be fenced, which would move the group for another reason.
		st := s.awaitStatusWithin(settleTimeout, "an idle node leads", func(st cluster.Status) bool {
			return isExhausted(st) && st.Leader != st.Group(cluster.WebGroup).Owner
		})
		s.must(s.Lab.Kill(s.ctx, st.Leader))
		s.awaitStatus("another node leads", func(now cluster.Status) bool { return now.Leader != "" && now.Leader != st.Leader })
		s.must(s.Lab.StartDaemon(s.ctx, st.Leader))
		s.awaitStatus("the new leader knows that every node has been tried", isExhausted)
		s.assertStatusHolds("the service keeps running", watchPeriod, isWebRunning)
		s.assertClientCheckMoves(len(s.Nodes) - 1)
		s.assertNoFencing()

		for _, f := range unblock {
			f()
		}
		s.awaitAllProbesSucceed()
		if now := s.awaitHealthy().Group(cluster.WebGroup); now.Epoch != st.Group(cluster.WebGroup).Epoch || !s.webServerAnswers() {
			s.Errorf("after the repair, the group has moved or does not serve the client: %+v", now)
		}
	})
}

// startWebServers runs siteMain on every node until the test ends.
func (tc *testCluster) startWebServers() {
	for _, n := range tc.Nodes {
		ctx, cancel := context.WithCancel(context.WithoutCancel(tc.t.Context()))
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = tc.Lab.Exec(ctx, n, []string{"/proc/1/exe", argSite}, nil, [3]*os.File{os.Stdin, os.Stderr, os.Stderr}, nil)
		}()
		tc.t.Cleanup(func() { cancel(); <-done })
	}
}

// webServerAnswers reports whether the lab's client gets a response at the virtual IP.
func (s *scenario) webServerAnswers() bool {
	out, err := s.Lab.Run(s.ctx, netlab.Client, "timeout", "1", "bash", "-c",
		`exec 3<>/dev/tcp/`+cluster.VIP+`/8080 && printf 'GET /health HTTP/1.0\r\n\r\n' >&3 && grep -q ready <&3`)
	return err == nil && out.Code == 0
}

// dropWebTraffic drops the packets to the web server's port at a netfilter hook of node, until unblock is called.
func (s *scenario) dropWebTraffic(node, hook string) (unblock func()) {
	s.runOn(node, "nft", fmt.Sprintf("table inet web { chain wall { type filter hook %s priority 0; tcp dport 8080 drop; }; }", hook))
	return func() { s.runOn(node, "nft", "delete table inet web") }
}

func (s *scenario) awaitAllProbesSucceed() {
	s.Helper()
	s.awaitStatus("all probes succeed", func(st cluster.Status) bool {
		probers := st.Group(cluster.WebGroup).ClientCheck.Probers
		return len(probers) == len(s.Nodes)-1 && !slices.ContainsFunc(probers, func(p cluster.Prober) bool { return p.State != "reachable" })
	})
}

// assertClientCheckMoves checks that the group was granted want times since the scenario started, and that the status
// attributes all of these moves to the client check.
func (s *scenario) assertClientCheckMoves(want int) {
	s.Helper()
	events, err := s.Events(s.ctx)
	s.must(err)
	events = slices.DeleteFunc(events, func(e cluster.Event) bool { return e.Index <= s.before.Index })
	grants, counted := cluster.Grants(events, cluster.WebGroup), s.awaitStatus("the group runs", isWebRunning).Group(cluster.WebGroup).ClientCheck.Moves
	if len(grants) != want || counted != want {
		s.Errorf("the group was granted to %v, and the status counts %d moves, want %d", grants, counted, want)
	}
}

func (s *scenario) statusText() string {
	out, _ := s.Picket(s.ctx, s.owner, "status") // The exit code shows that there is a problem.
	return out.Stdout
}
