//go:build integration && slow

package e2e

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// deadlineProfile is the timing profile under which a healthy owner must keep its addresses.
var deadlineProfile = cmp.Or(os.Getenv("PICKET_DEADLINE_PROFILE"), "default")

// assertUninterrupted waits until any deadline from before the call has passed. It then checks that neither the observers
// nor the owner noticed an interruption.
func (s *scenario) assertUninterrupted() {
	s.Helper()
	st := s.awaitStatus("the owner's deadline is armed", func(st cluster.Status) bool { return st.NodeNamed(s.owner).AddressDeadline.Armed })
	s.sleep(time.Duration(st.NodeNamed(s.owner).AddressDeadline.WaitMS) * time.Millisecond)
	s.assertNoOutage()
	if events := s.runPicket(s.owner, "events", "--json"); strings.Contains(events, "ADDRESSES_EXPIRED") {
		s.Error("the owner reports that its addresses expired")
	}
}

// runHealthyOwnerScenarios disturbs everything but the owner's ability to serve.
func (tc *testCluster) runHealthyOwnerScenarios() {
	reload := func(s *scenario, node string) { s.runPicket(node, "reload") }
	powerOff := func(s *scenario, node string) { s.must(s.Lab.SetPower(s.ctx, node, false)) }
	for _, c := range []struct {
		name                 string
		ownerLeads, onLeader bool
		do                   func(s *scenario, node string)
	}{
		{"reload-of-leading-owner", true, true, reload},
		{"reload-of-owner", false, false, func(s *scenario, _ string) { reload(s, s.owner) }},
		{"reload-of-leader", false, true, reload},
		{"leader-loses-power", false, true, powerOff},
		{"follower-loses-power", true, false, powerOff},
		{"leader-frozen", false, true, func(s *scenario, node string) { s.must(s.Lab.PauseDaemon(s.ctx, node)) }},
		{"leader-stopped", false, true, func(s *scenario, node string) { s.must(s.Lab.StopDaemon(s.ctx, node)) }},
	} {
		tc.runScenario(c.name, func(s *scenario) {
			s.awaitArmed()
			leader := s.placeOwner(c.ownerLeads)
			if c.onLeader {
				c.do(s, leader)
			} else {
				c.do(s, s.otherMembers()[0])
			}
			s.assertUninterrupted()
		})
	}
}

// placeOwner moves the group onto or off the leader, restarts the scenario's observations, and returns the leader.
func (s *scenario) placeOwner(onLeader bool) string {
	st := s.awaitHealthy()
	if (st.Leader == s.owner) != onLeader {
		to := s.Nodes[slices.IndexFunc(s.Nodes, func(n string) bool { return (n == st.Leader) == onLeader })]
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", to)
		s.owner = s.awaitOtherOwner()
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		st = s.awaitHealthy()
	}
	s.Logf("%s owns the group, and %s leads", s.owner, st.Leader)
	s.startedAt = check.Now()
	return st.Leader
}

func TestAddressDeadlineSparesHealthyOwner(t *testing.T) {
	newCluster(t, withExpiry(deadlineProfile)).runHealthyOwnerScenarios()
}

func TestAddressDeadlineWithTwoNodes(t *testing.T) {
	tc := newCluster(t, withTwoNodes("bmc"), func(o *cluster.Options) { o.Lab.Privileged, o.Timing = true, deadlineProfile })
	server := tc.startWitnessServer()
	tc.runScenario("setup", func(s *scenario) {
		s.changeWitness(server.Address, witnessServerStore)
		s.applyConfig(cluster.WithAddressExpiry(cluster.WithTiming(cluster.ConfigText(s.Nodes, "", ""), deadlineProfile)))
	})
	tc.runHealthyOwnerScenarios()
	tc.runScenario("witness-hangs", func(s *scenario) {
		s.awaitArmed()
		defer server.Hang()()
		s.assertUninterrupted()
	})
	tc.runScenario("owner-killed", func(s *scenario) {
		s.awaitArmed()
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.awaitFailover()
	})
}

// TestAddressDeadlineSwitchedOff checks that the setting takes effect in both directions without an interruption.
func TestAddressDeadlineSwitchedOff(t *testing.T) {
	var on, off cluster.Options
	withExpiry("default")(&on)
	withExpiry("{profile: default, address_deadline: off}")(&off)
	newCluster(t, withExpiry("default")).runScenario("off-and-on", func(s *scenario) {
		s.awaitArmed()
		s.applyConfig(off.File)
		s.awaitStatus("the deadline is disarmed", func(st cluster.Status) bool { return !st.NodeNamed(s.owner).AddressDeadline.Armed })
		s.assertRunsOnFor(s.owner, 4*time.Second)
		s.applyConfig(on.File)
		s.assertUninterrupted()
	})
}

// TestAddressDeadlineUnavailable checks the failover of daemons that may not load eBPF programs.
func TestAddressDeadlineUnavailable(t *testing.T) {
	tc := newCluster(t, withExpiry(tolerantTiming), func(o *cluster.Options) { o.Lab.Rootless = true })
	tc.runScenario("killed", func(s *scenario) {
		const why = "runs in a user namespace"
		s.awaitStatus("status explains the missing deadline", func(st cluster.Status) bool {
			d := st.NodeNamed(s.owner).AddressDeadline
			return !d.Armed && strings.Contains(d.Why, why)
		})
		if out, err := s.Picket(s.ctx, s.owner, "doctor", "--json"); err != nil || !strings.Contains(out.Stdout, why) {
			s.Errorf("doctor does not explain it: %v\n%s", err, out.Stdout)
		}
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.awaitOtherOwner()
		if listed := s.runOn(s.owner, "ip", "address"); strings.Contains(listed, cluster.VIP) || strings.Contains(listed, vip6) {
			s.Errorf("the failover did not wait for the lifetime:\n%s", listed)
		}
	})
}
