//go:build integration

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// appPath is the path of the group that balancedGroup declares.
const appPath = "/groups/app"

// balancedGroup returns the group that examples/haproxy/http.cfg expects, with additional keys such as "connection_drain: 2s".
func balancedGroup(keys ...string) string {
	return "  app:\n    " + strings.Join(append(keys, "nodes: [node1, node2, node3]"), "\n    ") + "\n    resources:\n" + lbtest.Resource
}

// startPublishedHAProxy enables the health endpoints, and runs HAProxy on the client with an unchanged file from
// examples/haproxy until the test ends.
func (tc *testCluster) startPublishedHAProxy(s *scenario, name string) {
	s.Helper()
	conf, err := os.ReadFile("../../examples/haproxy/" + name)
	s.must(err)
	s.must(lbtest.Prepare(s.ctx, s.Cluster))
	s.must(lbtest.StartHAProxy(tc.t.Context(), s.Lab, conf))
}

// curlFromClient returns the output of curl on the lab's client, whether or not the request succeeds.
func (s *scenario) curlFromClient(args ...string) string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, netlab.Client, append([]string{"curl", "--silent", "--noproxy", "*", "--max-time", "10"}, args...)...)
	s.must(err)
	return out.Stdout
}

// awaitHealthAnswers waits until the given nodes answer 200 for path and all others answer 503, to each supported method.
func (s *scenario) awaitHealthAnswers(path string, serving ...string) {
	s.Helper()
	args, want := []string{"--write-out", "%{http_code} "}, ""
	for _, n := range s.Nodes {
		args = append(args, "--output", "/dev/null", fmt.Sprintf("http://%s:%d%s", s.publicAddr(n), lbtest.HealthPort, path))
		if slices.Contains(serving, n) {
			want += "200 "
		} else {
			want += "503 "
		}
	}
	s.poll(func() string {
		for _, method := range []string{"--get", "--head", "-XOPTIONS"} {
			if got := s.curlFromClient(append(args, method)...); got != want {
				return fmt.Sprintf("curl %s %s: the nodes answer %q, want %q", method, path, got, want)
			}
		}
		return ""
	})
}

// awaitAppBehindHAProxy waits until the group app runs on a node other than not, and HAProxy leads to it. It returns that node.
func (s *scenario) awaitAppBehindHAProxy(not string) string {
	s.Helper()
	active := s.awaitStatusWithin(2*settleTimeout, "app runs", func(st cluster.Status) bool {
		return st.Group("app").State == "running" && st.Group("app").Owner != not
	}).Group("app").Owner
	s.pollUntil("HAProxy leads to "+active, func() bool { return s.curlFromClient("http://127.0.0.1/") == active })
	return active
}

// separateFromPeers cuts a node off from the other nodes, but not from the client. The direction is that of the other nodes.
func (s *scenario) separateFromPeers(node string, d netlab.Direction) {
	s.Helper()
	for _, peer := range s.Nodes {
		for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			if peer != node {
				s.must(s.Lab.Impair(s.ctx, peer, netlab.Cut{Link: link, Direction: d, Peer: node}))
			}
		}
	}
}

// TestLoadBalancer runs an HTTP service behind HAProxy with the published configuration.
func TestLoadBalancer(t *testing.T) {
	requirePrograms(t, "haproxy", "curl")
	tc := newCluster(t)
	moveApp := func(s *scenario) (from string) {
		from = s.before.Group("app").Owner
		s.runPicket(from, "group", "move", "app", "--to", s.Nodes[(s.NodeIndex(from)+1)%len(s.Nodes)])
		return from
	}
	tc.runScenario("set-up", func(s *scenario) {
		tc.startPublishedHAProxy(s, "http.cfg")
		s.applyConfig(clusterFile(s.Nodes, "", "") + balancedGroup("connection_drain: 2s"))
		s.awaitHealthAnswers(appPath, s.awaitAppBehindHAProxy(""))
		s.awaitHealthAnswers("/groups/unknown")
	})
	tc.runScenario("switchover", func(s *scenario) {
		s.awaitHealthAnswers(appPath, s.awaitAppBehindHAProxy(moveApp(s)))
		s.assertNoFencing()
	})
	tc.runScenario("503-before-the-stop", func(s *scenario) {
		// This drain outlasts every wait of the scenario, so only the failure of the service can end it.
		s.applyConfig(clusterFile(s.Nodes, "", "") + balancedGroup("connection_drain: 5m"))
		old := moveApp(s)
		s.awaitHealthAnswers(appPath)
		if got := s.curlFromClient(fmt.Sprintf("http://%s:%d/", s.publicAddr(old), lbtest.ServicePort)); got != old {
			s.Errorf("the service on %s answers %q during the drain", old, got)
		}
		s.runOn(old, "sh", "-c", "kill $(cat "+lbtest.PIDFile+")")
		s.awaitAppBehindHAProxy(old)
		s.applyConfig(clusterFile(s.Nodes, "", "") + balancedGroup())
		s.runPicket(old, "group", "cleanup", "app")
	})
	tc.runScenario("crash", func(s *scenario) {
		old := s.before.Group("app").Owner
		s.must(s.Lab.SetPower(s.ctx, old, false))
		active := s.awaitAppBehindHAProxy(old)
		s.healFaults()
		s.awaitHealthAnswers(appPath, active)
	})
	tc.runSlowScenario("partition-without-fencing", func(s *scenario) {
		old := s.before.Group("app").Owner
		s.cutLinks(old, netlab.Both, netlab.LinkBMC)
		s.separateFromPeers(old, netlab.Both)
		s.awaitHealthAnswers(appPath)
		s.must(s.Lab.Heal(s.ctx, old, netlab.LinkBMC))
		s.awaitAppBehindHAProxy(old)
	})
}

// testDBBehindHAProxy checks the paths of Patroni, and that HAProxy with the published configuration follows them through
// replication lag and a switchover.
func testDBBehindHAProxy(s *dbScenario) {
	requirePrograms(s.T, "haproxy", "curl")
	s.db.startPublishedHAProxy(s.scenario, "postgresql.cfg")
	nodesExcept := func(not ...string) []string {
		return slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return slices.Contains(not, n) })
	}
	const primaryPort, replicaPort = 5000, 5001
	awaitRoles := func() {
		s.awaitInSync()
		s.awaitHealthAnswers("/primary", s.primary)
		s.awaitHealthAnswers("/replica?lag=16MB", nodesExcept(s.primary)...)
		s.awaitServersBehindPort(primaryPort, s.primary)
		s.awaitServersBehindPort(replicaPort, nodesExcept(s.primary)...)
	}
	awaitRoles()
	s.awaitHealthAnswers("/read-only", s.Nodes...)
	s.awaitHealthAnswers("/health", s.Nodes...)
	s.awaitHealthAnswers("/sync", nodesExcept(s.primary)...)

	s.query(s.standby, "select pg_wal_replay_pause()")
	s.query(s.primary, "select pg_logical_emit_message(true, 'padding', repeat('x', 20000000))")
	s.awaitHealthAnswers("/replica?lag=16MB", nodesExcept(s.primary, s.standby)...)
	s.awaitHealthAnswers("/replica?lag=1GB", nodesExcept(s.primary)...)
	s.awaitServersBehindPort(replicaPort, nodesExcept(s.primary, s.standby)...)
	s.query(s.standby, "select pg_wal_replay_resume()")
	awaitRoles()

	s.movePrimary()
	awaitRoles()
}

// awaitServersBehindPort waits until a round of connections to a port of HAProxy reaches exactly the given nodes.
func (s *dbScenario) awaitServersBehindPort(port int, nodes ...string) {
	s.Helper()
	var want []string
	for _, n := range nodes {
		want = append(want, s.publicAddr(n))
	}
	script := fmt.Sprintf(`for i in 1 2 3; do psql -XAt postgres://shop:shop@127.0.0.1:%d/shop -c 'select inet_server_addr()' 2>&1; done | sort -u`, port)
	s.poll(func() string {
		if got := s.runOnClient("sh", "-c", script); got != strings.Join(want, "\n") {
			return fmt.Sprintf("port %d leads to %q, want %q", port, got, want)
		}
		return ""
	})
}
