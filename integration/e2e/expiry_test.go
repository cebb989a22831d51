//go:build integration

package e2e

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// expiryClusterFile returns a cluster configuration without fence devices, in which the group web has the given
// resources and fails over by address expiry.
func expiryClusterFile(resources string) string {
	return "cluster: demo\ntiming: " + tolerantTiming + "\nquarantine: off\nnodes: {node1: {}, node2: {}, node3: {}}\n" +
		"groups:\n  " + cluster.WebGroup + ":\n    nodes: [node1, node2, node3]\n    proof: expiry\n    resources:\n" + resources
}

// TestAddressExpiry checks that a cluster without fence devices fails over a group of virtual IPs once the
// kernel of the lost owner has removed them. No machine may be reset or powered off.
func TestAddressExpiry(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.VIPs = []netip.Addr{netip.MustParseAddr(cluster.VIP), netip.MustParseAddr(vip6)}
		o.File = expiryClusterFile(ipResource(cluster.VIP+"/24") + ipResource(vip6+"/64"))
	})
	bootID := func(s *scenario, n string) string {
		st, err := s.Lab.Node(s.ctx, n)
		s.must(err)
		return string(st.Boot)
	}
	loseOwner := func(run func(string, func(*scenario)), what string, reboots bool, do, undo func(*scenario)) {
		run(what, func(s *scenario) {
			was := bootID(s, s.owner)
			do(s)
			s.awaitStatus("another node has the group", func(st cluster.Status) bool {
				return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner
			})
			s.awaitCaughtUp(s.otherMembers()[0])
			if why := s.runPicket(s.otherMembers()[0], "events"); !strings.Contains(why, "have expired on "+s.owner) {
				s.Errorf("no event tells of the proof:\n%s", why)
			}
			undo(s)
			s.awaitHealthy()
			s.assertNoFencing()
			s.assertNoPowerCommands("")
			if now := bootID(s, s.owner); (now != was) != reboots {
				s.Errorf("%s had boot %s, and has %s", s.owner, was, now)
			}
		})
	}
	// A daemon that is killed or paused no longer renews its addresses.
	loseOwner(tc.runSlowScenario, "killed", false, func(s *scenario) { s.must(s.Lab.Kill(s.ctx, s.owner)) },
		func(s *scenario) { s.must(s.Lab.StartDaemon(s.ctx, s.owner)) })
	loseOwner(tc.runSlowScenario, "stopped", false, func(s *scenario) { s.must(s.Lab.PauseDaemon(s.ctx, s.owner)) }, (*scenario).resumeOwner)
	loseOwner(tc.runScenario, "cut-off", false, func(s *scenario) { s.isolate(s.owner, netlab.Both) },
		func(s *scenario) { s.must(s.Lab.Heal(s.ctx, "", "")) })
	loseOwner(tc.runScenario, "without-power", true, func(s *scenario) { s.must(s.Lab.SetPower(s.ctx, s.owner, false)) },
		func(s *scenario) { s.must(s.Lab.SetPower(s.ctx, s.owner, true)) })
	tc.runScenario("moves", func(s *scenario) {
		to := s.otherMembers()[0]
		s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", to)
		s.awaitStatus(
			"it has moved",
			func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == to },
		)
		s.assertRunsOnFor(to, 4*time.Second)
		s.assertNoFencing()
	})
}

// resumeOwner resumes the paused daemon of the former owner, or starts a new one if the kernel has killed it.
// The kernel does so when the pause interrupts the extension of an address (see package deadline), and a test
// cannot choose when its signal arrives. That timer expires before the addresses do, so the outcome is settled
// after a failover.
func (s *scenario) resumeOwner() {
	s.Helper()
	node, err := s.Lab.Node(s.ctx, s.owner)
	s.must(err)
	switch {
	case node.Daemon == "paused":
		s.must(s.Lab.ResumeDaemon(s.ctx, s.owner))
	case node.ExitCode == 128+int(syscall.SIGKILL):
		s.Logf("the daemon on %s was paused while it extended an address, and the kernel killed it", s.owner)
		s.must(s.Lab.StartDaemon(s.ctx, s.owner))
	default:
		s.Fatalf("the paused daemon on %s is %s, and its last exit code is %d", s.owner, node.Daemon, node.ExitCode)
	}
}

// assertRunsOnFor checks that the group web keeps running on node for the duration d, which should exceed the
// lifetime of its addresses.
func (s *scenario) assertRunsOnFor(node string, d time.Duration) {
	s.Helper()
	s.assertStatusHolds("it runs on", d, func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == node })
}
