//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
)

// newUnformedCluster starts a lab with the given options, whose machines have not run picket yet.
func newUnformedCluster(t *testing.T, o netlab.Options) *testCluster {
	t.Helper()
	t.Parallel()
	awaitTurn(t)
	stall.LogStallsOnFailure(t)
	o.Dir, o.EchoEvery = filepath.Join(t.TempDir(), "lab"), echoInterval
	if o.Picket == "" {
		o.Picket = suite.binary
	}
	c, err := cluster.StartUnformed(t.Context(), cluster.Options{Lab: o})
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		t.Fatalf("start the lab: %v", err)
	}
	t.Cleanup(func() {
		if err := c.Lab.Close(); err != nil {
			t.Errorf("close the lab: %v", err)
		}
	})
	return &testCluster{Cluster: c, t: t}
}

// initFirstNode creates a cluster on node1 with links such as "eth0=192.168.61.11".
func (s *scenario) initFirstNode(links ...string) {
	s.Helper()
	args := []string{"init", "--name", "node1", "--cluster", "demo", "--no-start"}
	for _, l := range links {
		args = append(args, "--link", l)
	}
	s.runPicket("node1", args...)
	s.must(s.Lab.StartDaemon(s.ctx, "node1"))
}

func (s *scenario) createToken() string {
	s.Helper()
	// Older releases print instructions around the token.
	return regexp.MustCompile(`picket1\.\S+`).FindString(s.retryPicket("node1", "token", "create"))
}

// tryJoin runs picket join on a node, which must select its links itself.
func (s *scenario) tryJoin(node, addrs, token string) netlab.Output {
	s.Helper()
	argv := []string{"picket", "join", addrs, "--token-file", "-", "--name", node, "--no-start"}
	if node == s.Witness {
		argv = append(argv, "--role", "witness")
	}
	out, err := s.Lab.RunInput(s.ctx, []byte(token), node, argv...)
	s.must(err)
	return out
}

func (s *scenario) joinAndStart(node, addrs, token string) {
	s.Helper()
	if out := s.tryJoin(node, addrs, token); out.Code != 0 {
		s.Fatalf("the join of %s ended with %d: %s%s", node, out.Code, out.Stdout, out.Stderr)
	}
	s.must(s.Lab.StartDaemon(s.ctx, node))
}

// assertJoinRefused checks that a join is refused with a message that contains want.
func (s *scenario) assertJoinRefused(node, addrs, token, want string) {
	s.Helper()
	out := s.tryJoin(node, addrs, token)
	if text := strings.Join(strings.Fields(out.Stderr), " "); out.Code == 0 || !strings.Contains(text, want) {
		s.Fatalf("the join of %s ended with %d, want a refusal with %q: %s%s", node, out.Code, want, out.Stdout, out.Stderr)
	}
	s.Log(out.Stderr)
}

// formWithDetectedLinks forms a cluster in which only node1 is given its links.
func (s *scenario) formWithDetectedLinks(links ...string) {
	s.Helper()
	s.initFirstNode(links...)
	var addrs []string
	for _, l := range links {
		_, addr, _ := strings.Cut(l, "=")
		addrs = append(addrs, addr)
	}
	for _, n := range s.Nodes[1:] {
		s.joinAndStart(n, strings.Join(addrs, ","), s.createToken())
	}
}

// awaitPaths waits until all nodes vote and node reports exactly the given paths, as in "node2:eth0 up, node2:eth1 dead".
func (s *scenario) awaitPaths(node, want string) (st cluster.Status) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (missing string, err error) {
		if st, err = s.StatusFromNode(s.ctx, node); err != nil {
			return err.Error(), nil
		}
		var paths []string
		for _, l := range st.NodeNamed(node).Links {
			paths = append(paths, fmt.Sprintf("%s:%s %s", l.Peer, l.Interface, l.State))
		}
		if got := strings.Join(paths, ", "); got != want || st.Quorum.Voters != len(s.Nodes) || st.Quorum.Reachable != len(s.Nodes) {
			missing = fmt.Sprintf("%s has the paths %q and not %q: %s", node, got, want, st.Summary())
		}
		return missing, nil
	}))
	return st
}

// awaitAllPathsUp waits until every node has a working path to every other node on each of the interfaces, and no others.
func (s *scenario) awaitAllPathsUp(interfaces ...string) {
	s.Helper()
	for _, n := range s.Nodes {
		var want []string
		for _, peer := range slices.DeleteFunc(slices.Clone(s.Nodes), func(p string) bool { return p == n }) {
			for _, nic := range interfaces {
				want = append(want, peer+":"+nic+" up")
			}
		}
		s.awaitPaths(n, strings.Join(want, ", "))
	}
	s.awaitNoLinkFault()
}

func (s *scenario) awaitNoLinkFault() {
	s.Helper()
	s.awaitStatus("no link is faulty", func(st cluster.Status) bool { _, faulty := st.FindLinkFault(); return !faulty })
}

// awaitFenceFor waits for a new fence, and checks the code of its cause.
func (s *scenario) awaitFenceFor(code string) {
	s.Helper()
	s.pollUntil("a node is fenced", func() bool {
		list, err := s.Fences(s.ctx)
		return err == nil && len(list) > s.fencesBefore
	})
	if f := s.newFences()[0]; f.Code != code {
		s.Errorf("got the fence %+v, want one for %s", f, code)
	}
}

// setRouterRule replaces the nftables rule for the packets that the router forwards. An empty rule only removes the previous one.
func (s *scenario) setRouterRule(rule string) {
	s.Helper()
	s.runOn(netlab.Router, "nft", fmt.Sprintf("add table ip test; delete table ip test; table ip test { chain c { type filter hook forward priority 0; %s\n}\n}", rule))
}

// TestRoutedWitness forms a cluster of two nodes that share their subnets and a witness with one link behind a router.
func TestRoutedWitness(t *testing.T) {
	o := netlab.Options{Routed: true, SharedSubnet: []string{"node1", "node2"}, Witness: "node3", SingleNIC: []string{"node3"}}
	newUnformedCluster(t, o).runStep("form", func(s *scenario) {
		s.formWithDetectedLinks("eth0=192.168.60.11", "eth1=10.10.10.11")
		s.awaitPaths("node1", "node2:eth0 up, node2:eth1 up, node3:eth0 up")
		s.awaitPaths("node3", "node1:eth0 up, node2:eth0 up")
		s.awaitNoLinkFault()
	})
}
