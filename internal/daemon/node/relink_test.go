//go:build integration

package node

import (
	"context"
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestCorrectedLinks checks that a node that joined with an unreachable address, or was moved to one, recovers
// once its configuration is corrected and reloaded, without being removed from the cluster.
func TestCorrectedLinks(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	tc.join(tc.machines[1])
	m := tc.machines[2]
	right, wrong := m.addr, netip.AddrFrom4([4]byte{127, byte(tc.subnet), 0, 77})
	later := netip.AddrFrom4([4]byte{127, byte(tc.subnet), 0, 78})
	m.trial = func(context.Context, int) (string, error) { return "v9", nil }
	start := func(at netip.Addr) { // Packets sent to the wrong address do not arrive.
		t.Helper()
		m.addr = at
		m.setUnreachable(at == wrong)
		if err := m.tryStart(); err != nil {
			t.Fatal(err)
		}
	}
	reload := func(to netip.Addr) {
		t.Helper()
		m.editNodeConfig(func(c *config.Node) { c.Links[0].Addr = to })
		if _, err := m.client.Operate(timeoutContext(t, waitTimeout), control.Operation{Kind: "reload"}); err != nil {
			t.Fatal(err)
		}
		<-m.runningNode().Reload.Prepared()
		m.crash()
		start(to)
	}
	m.addr = wrong
	tok := tc.machines[0].mustOperate(control.Operation{Kind: "token-create"})
	if _, err := members.Join(timeoutContext(t, waitTimeout), m.joinOptions(tc.machines[0], tok.Token)); err != nil {
		t.Fatal(err)
	}
	start(wrong)
	if s := m.runningNode().replica.State(); len(s.Nodes) != 0 {
		t.Errorf("a node with the wrong link address received the Raft log: %+v", s.Nodes)
	}
	reload(right)
	tc.waitForVoters(3)
	if x := tc.waitForSameState().Node(ids.Node(m.name)); x.Links[0].Addr != right.String() {
		t.Errorf("%+v", x.Links)
	}

	reload(wrong) // The peers learn the new address and can no longer reach the node.
	eventually(t, waitTimeout, "it hears nobody", func() bool { return !m.runningNode().Reload.HearsPeers(t.Context()) })
	reload(right)
	tc.waitForVoters(3)

	// Change the node's address while it is stopped.
	m.shutdown()
	m.editNodeConfig(func(c *config.Node) { c.Links[0].Addr = later })
	m.addr = right
	m.setUnreachable(true)
	start(later)
	tc.waitForVoters(3)
	tc.checkNobodyFenced()
}
