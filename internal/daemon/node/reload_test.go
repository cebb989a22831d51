//go:build integration

package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// editNodeConfig changes the machine's node configuration and returns a function that restores it.
func (m *testMachine) editNodeConfig(change func(*config.Node)) (undo func()) {
	m.t.Helper()
	was, err := os.ReadFile(m.paths.ConfigPath)
	if err != nil {
		m.t.Fatal(err)
	}
	c, err := config.ReadNode(m.paths.ConfigPath)
	if err == nil {
		change(&c)
		err = os.WriteFile(m.paths.ConfigPath, c.Encode(), 0o644)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return func() {
		if err := os.WriteFile(m.paths.ConfigPath, was, 0o644); err != nil {
			m.t.Fatal(err)
		}
	}
}

// TestReloadRefuses checks that a reload that cannot succeed is refused with the cause and changes nothing.
func TestReloadRefuses(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 2)
	tc.bootstrap("prod")
	m := tc.machines[0]
	var trial error
	m.trial = func(context.Context, int) (string, error) { return "v9", trial }
	m.crash()
	m.start()
	tc.waitForVoters(1)
	began := m.runningNode().startedAt
	refuses := func(name string, class control.Class, want string) {
		t.Helper()
		_, err := m.client.Operate(t.Context(), control.Operation{Kind: "reload"})
		var e *control.Error
		if !errors.As(err, &e) || e.Class != class || !strings.Contains(e.Text, want) {
			t.Errorf("%s: %v; wanted %s with %q", name, err, class, want)
		}
		select {
		case <-m.runningNode().Reload.Prepared():
			t.Fatalf("%s: Prepared was signaled although the reload was refused", name)
		default:
		}
		if st, err := m.client.Status(t.Context()); err != nil || !st.Started.Equal(began) || st.Leader != m.name {
			t.Errorf("%s: the daemon restarted or is no longer the leader: %+v, %v", name, st, err)
		}
	}
	for name, c := range map[string]struct {
		change func(*config.Node)
		want   string
	}{
		"another name":    {func(c *config.Node) { c.Name = "other" }, "name is now other"},
		"another role":    {func(c *config.Node) { c.Role = config.RoleWitness }, "role is now witness"},
		"another cluster": {func(c *config.Node) { c.Cluster = "test" }, "cluster is now test"},
		"another id":      {func(c *config.Node) { c.ClusterID = strings.Repeat("ab", 16) }, "cluster_id is now abab"},
		"another port":    {func(c *config.Node) { c.Port++ }, "all nodes must use the same"},
	} {
		undo := m.editNodeConfig(c.change)
		refuses(name, control.ClassUsage, c.want)
		undo()
	}
	undo := m.editNodeConfig(func(c *config.Node) { c.Links[0].Addr = netip.MustParseAddr("192.0.2.7") })
	refuses("an address that is not here", control.ClassRefused, "lo does not currently have the address 192.0.2.7")
	undo()
	undo = m.editNodeConfig(func(*config.Node) {})
	text, err := os.ReadFile(m.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	broken := strings.Replace(string(text), "log_level: info", "log_level: loud", 1)
	line := 1 + strings.Count(broken[:strings.Index(broken, "log_level: loud")], "\n")
	if err := os.WriteFile(m.paths.ConfigPath, []byte(broken), 0o644); err != nil {
		t.Fatal(err)
	}
	refuses("a broken file", control.ClassUsage, fmt.Sprintf("%s:%d", m.paths.ConfigPath, line))
	undo()
	trial = errors.New("it is older than the one that runs")
	refuses("a program that cannot run the node", control.ClassRefused, "installed picket binary: it is older")
}

// TestReloadMovesLinks checks that a node with a new address announces it before it exits, and that the peers
// find its successor there. The node's groups, their epochs and the other nodes must be unaffected, and a
// leader must transfer the leadership first.
func TestReloadMovesLinks(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	for _, m := range tc.machines {
		m.trial = func(context.Context, int) (string, error) { return "v9", nil }
		m.crash()
		m.start()
		tc.waitForVoters(3)
	}
	before := tc.waitForSameState()
	for i, m := range tc.machines {
		led := tc.leader() == m
		to := netip.AddrFrom4([4]byte{127, byte(tc.subnet), 0, byte(101 + i)})
		m.editNodeConfig(func(c *config.Node) { c.Links[0].Addr = to })
		gen := tc.waitForSameState().Node(ids.Node(m.name)).Up.Gen
		a, err := m.client.Operate(t.Context(), control.Operation{Kind: "reload"})
		if err != nil {
			t.Fatalf("%s: %v", m.name, err)
		}
		if !strings.Contains(a.Text, "picket v9 is replacing the daemon") {
			t.Errorf("answer %+v", a)
		}
		if led && m.runningNode().raft.IsLeader() {
			t.Errorf("%s is still the leader", m.name)
		}
		want := []state.LinkAddr{{Interface: "lo", Addr: to.String()}}
		if l := tc.waitForLeader(); l != m { // The address is in the log before the old process exits.
			s := l.runningNode().replica.State()
			if got := s.Node(ids.Node(m.name)).Links; !slices.Equal(got, want) {
				t.Errorf("%s has the wrong links %v in the Raft log of %s", m.name, got, l.name)
			}
		}
		select {
		case <-m.runningNode().Reload.Prepared():
		default:
			t.Fatal("Prepared was not signaled, so the process would not be replaced")
		}
		m.crash()
		m.addr = to
		m.start()
		eventually(t, waitTimeout, m.name+" is up at its new address", func() bool {
			s := m.runningNode().replica.State()
			x := s.Node(ids.Node(m.name))
			return x != nil && x.Up.Gen > gen
		})
		tc.waitForVoters(3)
		if !tc.hasVIP(0) {
			t.Fatalf("the VIP is missing; configured VIPs: %v", tc.configuredVIPs())
		}
	}
	after := tc.waitForSameState()
	if g, was := after.Group("web"), before.Group("web"); g.Owner.Node != ids.Node(owner.name) || g.Epoch != was.Epoch {
		t.Errorf("the group moved: %+v, was %+v", g, was)
	}
	tc.checkNobodyFenced()
	for _, m := range tc.machines { // The new addresses are saved, so that the nodes can find each other without the log.
		var kept []members.Peer
		eventually(t, waitTimeout, "peers.json has the new addresses", func() bool {
			kept = nil
			err := readStateFile(m.paths.StateDir, members.PeersFile, &kept)
			return err == nil && len(kept) == 2 && !slices.ContainsFunc(kept, func(p members.Peer) bool { return !strings.Contains(p.Links[0].Addr, ".10") })
		})
	}
	tc.checkReloadRequiresLease(owner)
}

// checkReloadRequiresLease checks that a reload is refused while the lease is not being renewed, because the
// new process would have to stop the running resources.
func (tc *testCluster) checkReloadRequiresLease(owner *testMachine) {
	t := tc.t
	if tc.leader() == owner {
		if err := owner.runningNode().raftLog().StepDown(timeoutContext(t, waitTimeout), ""); err != nil {
			t.Fatal(err)
		}
		tc.waitForVoters(3)
	}
	for _, m := range tc.machines {
		if m != owner {
			m.crash()
		}
	}
	_, err := owner.client.Operate(t.Context(), control.Operation{Kind: "reload"})
	requireExitCode(t, err, control.ExitUnavailable, "is not being renewed")
	select {
	case <-owner.runningNode().Reload.Prepared():
		t.Error("Prepared was signaled although the reload was refused")
	default:
	}
}
