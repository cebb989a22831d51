//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
)

// bootScript stands in for picket-bootstrap.service and picket.service, because the lab has no systemd. Each boot
// of a machine runs it. The exit code of the bootstrap is in /run, so it belongs to the current boot.
const bootScript = `
(picket bootstrap --json >/run/bootstrap.json 2>>/etc/picket/bootstrap.log; echo $? >/run/bootstrap.code) &
until [ -e /etc/picket/node.yaml ] && [ ! -e /etc/picket/` + holdDaemonFile + ` ]; do sleep 0.1; done
exec picket daemon`

// holdDaemonFile keeps bootScript from starting the daemon while it exists in /etc/picket.
const holdDaemonFile = "hold-daemon"

const (
	labSecret   = "5f1c9be07a43d28e6b90f4a1c37d85e2094b6fd8a1e73c50b2f9864d0ea7c135"
	otherSecret = "c4a7e1905b3fd862170ce95a4d8b36f2e05971ac83d6b4f02e9c5a187d3b60f9"
)

// newBlankCluster starts a lab whose machines have a bootstrap configuration, the secret and the cluster
// configuration, but have not run anything yet. Lab.StartDaemon makes a machine run bootScript from then on.
func newBlankCluster(t *testing.T, nodes []string, witnessNode string) *testCluster {
	t.Helper()
	t.Parallel()
	awaitTurn(t)
	stall.LogStallsOnFailure(t)
	c, err := cluster.StartUnformed(t.Context(), cluster.Options{Lab: netlab.Options{
		Dir: filepath.Join(t.TempDir(), "lab"), Picket: suite.binary, EchoEvery: echoInterval,
		Nodes: nodes, Witness: witnessNode, Daemon: []string{"sh", "-c", bootScript},
	}})
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		t.Fatalf("start the lab: %v", err)
	}
	s := &scenario{Cluster: c, T: t, ctx: t.Context()}
	t.Cleanup(func() {
		for _, n := range nodes {
			if t.Failed() || testing.Verbose() {
				t.Logf("picket bootstrap on %s:\n%s", n, s.bootstrapLog(n))
			}
		}
		if err := c.Lab.Close(); err != nil {
			t.Errorf("close the lab: %v", err)
		}
	})
	for _, n := range nodes {
		s.writeEtc(n, "bootstrap.secret", labSecret+"\n")
		s.writeEtc(n, "cluster.yaml", clusterFile(nodes, witnessNode, ""))
		s.writeBootstrapFile(n, nodes, "")
	}
	return &testCluster{Cluster: c, t: t}
}

// etcPath returns the host's path of a file in /etc/picket of a node. It works while the node is off.
func (s *scenario) etcPath(node, name string) string {
	return filepath.Join(s.Lab.Dir(), "nodes", node, "etc", name)
}

func (s *scenario) writeEtc(node, name, text string) {
	s.Helper()
	path := s.etcPath(node, name)
	s.must(errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)))
}

// writeBootstrapFile writes the bootstrap configuration of a node, with extra appended.
func (s *scenario) writeBootstrapFile(node string, seeds []string, extra string) {
	s.Helper()
	var addrs []string
	for _, n := range seeds {
		addrs = append(addrs, s.publicAddr(n))
	}
	if node == s.Witness {
		extra += "role: witness\n"
	}
	s.writeEtc(node, "bootstrap.yaml", fmt.Sprintf(
		"cluster: demo\nseeds: [%s]\nsecret_file: /etc/picket/bootstrap.secret\nconfiguration: /etc/picket/cluster.yaml\n%s", strings.Join(addrs, ", "), extra))
}

func (s *scenario) bootstrapLog(node string) string {
	text, _ := os.ReadFile(s.etcPath(node, "bootstrap.log")) // It is missing until the first boot.
	return string(text)
}

// awaitBootstrapLog waits until the bootstrap on a node has reported text.
func (s *scenario) awaitBootstrapLog(node, text string) {
	s.Helper()
	s.pollUntil(node+" reports "+text, func() bool { return strings.Contains(s.bootstrapLog(node), text) })
}

// clusterIDOnDisk returns the ID of the cluster whose node a machine is, or "" if the machine is blank.
func (s *scenario) clusterIDOnDisk(node string) string {
	text, _ := os.ReadFile(s.etcPath(node, "node.yaml"))
	_, rest, _ := strings.Cut(string(text), `cluster_id: "`)
	id, _, _ := strings.Cut(rest, `"`)
	return id
}

func (s *scenario) assertBlank(nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		if id := s.clusterIDOnDisk(n); id != "" {
			s.Fatalf("%s has become a node of cluster %s", n, id)
		}
	}
}

// bootstrapResult is the output of picket bootstrap --json.
type bootstrapResult struct {
	Changed, Founded, Joined, Applied bool
	ClusterID                         string `json:"cluster_id"`
	Revision                          uint64
	Pending                           []string
}

func (s *scenario) decodeBootstrapResult(text string) (res bootstrapResult) {
	s.Helper()
	if err := json.Unmarshal([]byte(text), &res); err != nil {
		s.Fatalf("%v: %q", err, text)
	}
	return res
}

// awaitBootstrapped waits until the bootstrap of a node's current boot has succeeded, and returns its result.
func (s *scenario) awaitBootstrapped(node string) bootstrapResult {
	s.Helper()
	var out netlab.Output
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (missing string, err error) {
		if out, err = s.Lab.Run(s.ctx, node, "sh", "-c", "test -s /run/bootstrap.code && cat /run/bootstrap.code /run/bootstrap.json"); out.Code != 0 {
			missing = "the bootstrap of " + node + " ends"
		}
		return missing, err
	}))
	code, result, _ := strings.Cut(out.Stdout, "\n")
	if code != "0" {
		s.Fatalf("the bootstrap of %s exited with code %s: %s", node, code, result)
	}
	return s.decodeBootstrapResult(result)
}

// awaitOneServingCluster waits until the bootstrap has succeeded everywhere and the virtual IP answers. It checks
// that all machines are nodes of one cluster with one configuration, and returns the ID of that cluster.
func (s *scenario) awaitOneServingCluster() string {
	s.Helper()
	first := s.awaitBootstrapped(s.Nodes[0])
	for _, n := range s.Nodes[1:] {
		if res := s.awaitBootstrapped(n); res.ClusterID != first.ClusterID || res.Revision != first.Revision || res.Revision == 0 {
			s.Fatalf("%s reports %+v, but %s reports %+v", n, res, s.Nodes[0], first)
		}
	}
	s.awaitServing()
	return first.ClusterID
}

// powerCycle cuts a machine's power, optionally erases picket's state, and boots it again.
func (s *scenario) powerCycle(node string, erase bool) {
	s.Helper()
	s.must(s.Lab.UnplugPower(s.ctx, node))
	if erase {
		s.reinstallNode(node)
	} else {
		s.must(s.Lab.PlugPower(s.ctx, node))
	}
}

// bootMachines makes the nodes run bootScript now, and at every later boot.
func (s *scenario) bootMachines(nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		s.must(s.Lab.StartDaemon(s.ctx, n))
	}
}
