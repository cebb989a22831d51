//go:build integration

package node

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// durableState returns the parts of s that no restart may lose or change.
func durableState(s *state.State) map[string]any {
	out := map[string]any{"config": s.Config.Source, "revision": s.Revision, "tokens": s.Tokens, "fences": s.Fences}
	for _, n := range s.Nodes {
		out["node "+string(n.Name)] = []any{n.Role, n.Links, n.Admitted, n.Standby}
	}
	for _, g := range s.Groups {
		out["group "+string(g.Name)] = []any{g.Owner.Node, g.Owner.Boot, g.Epoch, g.Phase, g.Stopped}
	}
	return out
}

// TestRestart checks that restarting one daemon, or all at once, changes neither the state nor the running
// services.
func TestRestart(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web", "db"))
	tc.waitForGroup("web")
	tc.waitForGroup("db")
	a := tc.machines[0].mustOperate(control.Operation{Kind: "token-create"})
	before := tc.waitForSameState()

	// Running services must not be interrupted when a daemon stops or starts.
	serving := func() {
		t.Helper()
		for i := range 2 {
			if !tc.hasVIP(i) {
				t.Fatalf("VIP %s is missing; configured VIPs: %v", tc.vip(i), tc.configuredVIPs())
			}
		}
	}
	up := func(m *testMachine, gen uint64) {
		t.Helper()
		eventually(t, waitTimeout, m.name+" has announced itself again", func() bool {
			serving()
			s := m.runningNode().replica.State()
			x := s.Node(ids.Node(m.name))
			return x != nil && x.Up.Gen > gen && x.Up.Boot == m.boot
		})
	}
	check := func(what string) {
		t.Helper()
		tc.waitForGroup("web")
		tc.waitForGroup("db")
		for i := range 2 {
			eventually(t, waitTimeout, tc.vip(i).String()+" has its prefix length", func() bool {
				serving()
				return slices.Contains(tc.configuredVIPs(), tc.vip(i).String())
			})
		}
		if d := cmp.Diff(durableState(before), durableState(tc.waitForSameState()), cmp.Comparer(func(a, m netip.Prefix) bool { return a == m })); d != "" {
			t.Errorf("%s changed the durable state: %s", what, d)
		}
		tc.checkNobodyFenced()
	}
	gen := func(m *testMachine) uint64 { return tc.waitForSameState().Node(ids.Node(m.name)).Up.Gen }

	for _, m := range []*testMachine{tc.waitForGroup("web"), tc.follower(), tc.waitForLeader()} {
		g := gen(m)
		m.crash()
		serving()
		m.start()
		up(m, g)
		tc.waitForVoters(3)
		check("the restart of " + m.name)
	}
	var gens []uint64
	for _, m := range tc.machines {
		gens = append(gens, gen(m))
	}
	for _, m := range tc.machines {
		m.crash()
	}
	for _, m := range tc.machines {
		m.start()
	}
	for i, m := range tc.machines {
		up(m, gens[i])
	}
	tc.waitForVoters(3)
	check("the restart of all")

	spare := tc.addMachine("node4")
	if _, err := members.Join(t.Context(), spare.joinOptions(tc.machines[0], a.Token)); err != nil {
		t.Fatalf("joining with a token created before the restarts failed: %v", err)
	}
	if err := os.RemoveAll(spare.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(spare.paths.StateDir); err != nil {
		t.Fatal(err)
	}
	all := tc.machines
	tc.machines = tc.machines[:3]
	for _, m := range tc.machines {
		m.crash()
	}
	for _, m := range tc.machines {
		m.start()
	}
	tc.waitForVoters(3)
	_, err := members.Join(t.Context(), spare.joinOptions(tc.machines[0], a.Token))
	clustertest.RequireError(t, err, "it was already used by node4")
	tc.machines = all
}

// TestReboot checks that an owner that reboots before the cluster reacts returns as a new incarnation, and that
// the new boot proves the old one down without a power command. It checks the same for all nodes after a
// blackout.
func TestReboot(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	var idle *testMachine
	for _, b := range tc.machines {
		if b != owner && b != tc.waitForLeader() {
			idle = b
		}
	}
	old := *tc.waitForSameState()
	idle.reboot()
	eventually(t, waitTimeout, "the idle node is back", func() bool {
		s := idle.runningNode().replica.State()
		x := s.Node(ids.Node(idle.name))
		return x != nil && x.Up.Boot == idle.boot
	})
	tc.waitForVoters(3)
	s := tc.waitForSameState()
	if a, b := old.Node(ids.Node(idle.name)).Up, s.Node(ids.Node(idle.name)).Up; a.Boot == b.Boot || a.Gen >= b.Gen {
		t.Errorf("the incarnation was %v before the reboot and is %v after it, want a new boot ID and a higher generation", a, b)
	}
	if g, was := s.Group("web"), old.Group("web"); g.Owner != was.Owner || g.Epoch != was.Epoch {
		t.Errorf("rebooting an idle node moved the group: %+v", g)
	}
	tc.checkNobodyFenced()

	boot := owner.boot
	owner.reboot()
	eventually(t, waitTimeout, "the group runs under a new epoch", func() bool {
		l := tc.leader()
		if l == nil || l.runningNode() == nil {
			return false
		}
		s := l.runningNode().replica.State()
		g := s.Group("web")
		return g != nil && g.Phase == state.PhaseStarted && g.Epoch > old.Group("web").Epoch
	})
	tc.waitForVoters(3)
	if !slices.Contains(tc.configuredVIPs(), tc.vip(0).String()) {
		t.Errorf("addresses %v", tc.configuredVIPs())
	}
	tc.waitForSameState() // Each node reads the fence history from its own state.
	for _, m := range tc.machines {
		h, err := m.client.FenceHistory(t.Context())
		if err != nil || len(h) != 1 || h[0].BootID != string(boot) || h[0].State != "confirmed" || h[0].Evidence != "rebooted" || len(h[0].Attempts) != 0 {
			t.Errorf("fence history on %s: %+v, %v", m.name, h, err)
		}
		if p := m.bmc.PowerCommands(); len(p) > 0 {
			t.Errorf("the BMC of %s received the power commands %+v", m.name, p)
		}
		if len(m.resets) > 0 {
			t.Errorf("%s tried to reset itself: %v", m.name, m.resets)
		}
	}
	tc.checkBlackoutRecovery()
}

// checkBlackoutRecovery checks that all groups run again, without a power command, after all machines have lost
// power at once and rebooted.
func (tc *testCluster) checkBlackoutRecovery() {
	t := tc.t
	tc.apply(tc.clusterFile("prod", "web", "db"))
	tc.waitForGroup("web")
	tc.waitForGroup("db")
	before := tc.waitForSameState()
	for _, m := range tc.machines {
		m.crash()
	}
	for _, m := range tc.machines {
		m.clearVolatileState()
		m.newBoot()
		m.start()
	}
	tc.waitForVoters(3)
	eventually(t, waitTimeout, "everything runs under a new epoch, on a boot that lives", func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		s := l.runningNode().replica.State()
		for _, g := range s.Groups {
			if g.Phase != state.PhaseStarted || g.Epoch <= before.Group(g.Name).Epoch || g.Owner.Boot != tc.machine(g.Owner.Node).boot {
				return false
			}
		}
		return len(s.Groups) == 2
	})
	for _, f := range tc.waitForSameState().Fences {
		if f.IsOpen() || f.Evidence.Kind != state.Rebooted || len(f.Attempts) > 0 {
			t.Errorf("fence %+v", f)
		}
	}
	for _, m := range tc.machines {
		if p := m.bmc.PowerCommands(); len(p) > 0 || len(m.resets) > 0 {
			t.Errorf("%s: got BMC power commands %+v, resets %v; want neither", m.name, p, m.resets)
		}
	}
}

// TestCleanStop checks that a node that is stopped hands over its groups and the leadership, and is not fenced.
func TestCleanStop(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	// Move the group to the leader, so that both have to be handed over.
	if l := tc.waitForLeader(); l != owner {
		l.mustOperate(control.Operation{Kind: "group-move", Group: "web", To: l.name})
		owner = tc.waitForGroup("web", l)
	}
	before := tc.waitForSameState()
	led := time.Now()
	if !owner.shutdown() {
		t.Fatal("the active node did not shut down gracefully")
	}
	next := tc.waitForGroup("web")
	t.Logf("the group was running again %v after the stop request", time.Since(led).Round(time.Millisecond))
	if next == owner || tc.waitForLeader() == owner {
		t.Error("the stopped node is still the active node or the leader")
	}
	s := tc.waitForSameState()
	x := s.Node(ids.Node(owner.name))
	if !x.Left || s.Group("web").Epoch <= before.Group("web").Epoch {
		t.Errorf("got node %+v, group %+v; want the node marked as left and a higher epoch", x, s.Group("web"))
	}
	tc.checkNobodyFenced()
	var st control.Status
	eventually(t, waitTimeout, "status says that it left", func() bool {
		var err error
		st, err = next.client.Status(t.Context())
		return err == nil && slices.ContainsFunc(st.Nodes, func(n control.NodeStatus) bool { return n.Name == owner.name && n.State == "left" })
	})
	if e, err := next.client.Why(t.Context(), owner.name); err != nil || e.Code != "NODE_LEFT" {
		t.Errorf("why %s: %+v, %v", owner.name, e, err)
	}
	// Missing heartbeats from a node that has left must never cause fencing, so watch the events for a while.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_ = next.runningNode().events.Events(ctx, 0, true, func(e control.Event) error {
		if e.Kind == "fence" {
			t.Errorf("event %+v", e)
		}
		return nil
	})
	tc.checkNobodyFenced()

	owner.start()
	tc.waitForVoters(3)
	if s := tc.waitForSameState(); s.Group("web").Owner.Node != ids.Node(next.name) || s.Node(ids.Node(owner.name)).Left {
		t.Error("the group moved when the node returned, or the node is still marked as left")
	}

	// Stop all nodes at once. The last ones have no quorum to report to, but must still stop their resources.
	var wg sync.WaitGroup
	for _, m := range tc.machines {
		wg.Go(func() { m.shutdown() })
	}
	wg.Wait()
	if a := tc.configuredVIPs(); len(a) > 0 {
		t.Errorf("VIPs %v are still configured after all nodes stopped", a)
	}
	for _, m := range tc.machines {
		m.start()
	}
	tc.waitForVoters(3)
	tc.waitForGroup("web")
	tc.checkNobodyFenced()
}

// TestFence checks that an owner that becomes unreachable is powered off, and that its group starts elsewhere
// only then.
func TestFence(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	eventually(t, waitTimeout, "its fence device is proven", func() bool {
		st, err := tc.waitForLeader().client.Status(t.Context())
		i := slices.IndexFunc(st.Nodes, func(n control.NodeStatus) bool { return n.Name == owner.name })
		return err == nil && st.Nodes[i].Fence[0].State == "ok"
	})
	boot, epoch := owner.boot, tc.waitForSameState().Group("web").Epoch
	tc.elector.disable()
	owner.crash() // The daemon is killed and not restarted.
	eventually(t, waitTimeout, "the group is taken over", func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		s := l.runningNode().replica.State()
		g := s.Group("web")
		return g != nil && g.Phase == state.PhaseStarted && g.Owner.Node != ids.Node(owner.name) && g.Epoch > epoch
	})
	cmds := owner.bmc.PowerCommands()
	if len(cmds) == 0 || cmds[0].Op != "down" {
		t.Errorf("the BMC received the power commands %+v, want \"down\" first", cmds)
	}
	for _, m := range tc.machines {
		if m == owner {
			continue
		}
		if p := m.bmc.PowerCommands(); len(p) > 0 {
			t.Errorf("the BMC of %s received the power commands %+v", m.name, p)
		}
		eventually(t, waitTimeout, "its history tells of the fence", func() bool {
			h, err := m.client.FenceHistory(t.Context())
			return err == nil && len(h) == 1 && h[0].State == "confirmed"
		})
		h, _ := m.client.FenceHistory(t.Context())
		r := h[0]
		if r.Node != owner.name || r.BootID != string(boot) || r.Evidence != "power-off" || r.Text == "" || r.Opened.IsZero() || r.Closed.IsZero() ||
			!slices.ContainsFunc(r.Attempts, func(a control.FenceAttempt) bool {
				return a.Outcome == "off" && a.Executor != owner.name && a.Device == "ipmi-1" && a.TookMS > 0
			}) {
			t.Errorf("fence history on %s: %+v", m.name, r)
		}
	}
	eventually(t, waitTimeout, "it is powered on again", owner.isPoweredOn)
	owner.start()
	tc.waitForVoters(3)
	if s := tc.waitForSameState(); s.Group("web").Owner.Node == ids.Node(owner.name) {
		t.Error("the group moved back although failback is off")
	}
	tc.checkNoSecretsLeaked()
}

func (m *testMachine) isPoweredOn() bool { return (*chassis)(m).IsOn() }
