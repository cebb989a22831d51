//go:build integration

package node

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/shadow"
)

// TestShadow checks that the nodes of a shadow cluster decide like any others, but never configure an address,
// send a power command, use a watchdog or reset a machine. It also checks that they observe what another
// program does with the same address.
func TestShadow(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	fakes, restarts := installFakeWatchdogs(tc), make(chan string, 16)
	armed := tc.editOptions
	tc.editOptions = func(o *Options) {
		armed(o)
		dir := o.StateDir
		o.Again = func() { restarts <- dir }
	}
	first := tc.machines[0]
	o := first.initOptions("prod")
	o.Shadow = true
	first.initCluster(o)
	first.start()
	for _, m := range tc.machines[1:] {
		tc.join(m)
	}
	tc.waitForVoters(3)
	tc.apply(tc.clusterFileWithWatchdogs("prod", "web"))
	owner := tc.waitForGroup("web")
	for _, m := range tc.machines {
		n := m.runningNode()
		if _, ok := n.resources.(shadow.NoResources); !ok || n.CanModifyMachine() {
			t.Errorf("shadow node %s can modify the machine: its resources have type %T", m.name, n.resources)
		}
	}
	tc.waitForShadowEvent(reason.ShadowNowhere, "web is not running on any of its nodes")

	setAddress(t, tc.vip(0)) // All machines of this test share their interfaces.
	tc.waitForShadowEvent(reason.ShadowTwice, "node1, node2 and node3 at the same time")
	if got := tc.configuredVIPs(); len(got) != 1 {
		t.Errorf("got configured VIPs %q, want exactly one", got)
	}
	removeAddress(t, tc.vip(0))

	// An unreachable machine is fenced and its group fails over, but only in the Raft log.
	owner.crash()
	owner.setUnreachable(true)
	eventually(t, waitTimeout, "another node has the group", func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		s := l.runningNode().replica.State()
		g := s.Group("web")
		return g.Owner.Node != ids.Node(owner.name) && g.Phase == "started"
	})
	tc.waitForShadowEvent(reason.ShadowFence, "picket would have fenced "+owner.name)
	if got := tc.configuredVIPs(); len(got) != 0 {
		t.Errorf("got configured VIPs %q, want none", got)
	}
	// The node returns, sees that it was fenced, and begins a new simulated boot instead of resetting the
	// machine.
	owner.start()
	select {
	case dir := <-restarts:
		if dir != owner.paths.StateDir {
			t.Errorf("the wrong node began a new simulated boot: %s", dir)
		}
	case <-time.After(waitTimeout):
		t.Error("the node marked for fencing did not begin a new simulated boot")
	}
	old := owner.runningNode().host.Boot
	owner.crash()
	owner.start()
	if now := owner.runningNode().host.Boot; now == old {
		t.Errorf("the node still has the old boot ID %s after the restart", now)
	}
	for _, m := range tc.machines {
		if len(m.resets) > 0 || !m.poweredOn {
			t.Errorf("%s was reset (%v) or powered off in shadow mode", m.name, m.resets)
		}
		if calls := fakes[m.paths.StateDir].Calls(); len(calls) > 0 {
			t.Errorf("the watchdog of %s received the calls %q in shadow mode", m.name, calls)
		}
		if sent := m.bmc.PowerCommands(); len(sent) > 0 {
			t.Errorf("the BMC of %s received the power commands %+v in shadow mode", m.name, sent)
		}
	}
	eventually(t, waitTimeout, "the restarted node has read the configuration from its log", func() bool {
		return owner.runningNode().replica.State().Revision != 0
	})
	s, err := tc.follower().client.Shadow(timeoutContext(t, waitTimeout))
	if err != nil || s.Decisions == 0 || len(s.Groups) != 1 || len(s.Records) != s.Decisions {
		t.Errorf("wrong shadow summary: %+v, error %v", s, err)
	}
}

// waitForShadowEvent waits until some node has a shadow mode event that has the given code and contains text.
func (tc *testCluster) waitForShadowEvent(code reason.Code, text string) {
	tc.t.Helper()
	eventually(tc.t, waitTimeout, "an event "+string(code)+": "+text, func() bool {
		for _, m := range tc.machines {
			if n := m.runningNode(); n != nil && slices.ContainsFunc(n.events.All(), func(e *control.Event) bool {
				return e.Code == string(code) && strings.Contains(e.Text, text) && e.Shadow
			}) {
				return true
			}
		}
		return false
	})
}

func setAddress(t testing.TB, p netip.Prefix) {
	t.Helper()
	l, err := netlink.LinkByName(serviceNIC)
	if err != nil {
		t.Fatal(err)
	}
	a, err := netlink.ParseAddr(p.String())
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.AddrAdd(l, a); err != nil {
		t.Fatal(err)
	}
}
