//go:build vm

package vmlab

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// failoverTimeout limits a failover in which a working BMC confirms the fence. The actual times are only
// logged, because machines under TCG say nothing about speed.
const failoverTimeout = 90 * time.Second

// failoverScenarios lists the scenarios of TestFailoverScenarios. The numbers follow the tests in the guide to
// Linux-HA Heartbeat. Most of the long ones wait for another watchdog bound or for a drill, and TestFigures
// repeats them only with the build tag slow.
var failoverScenarios = []struct {
	name string
	f    func(*scenario)
	long bool
}{
	{"0-start-the-standby", testStandbyRestart, false},
	{"1-stop-and-start", testOwnerRestart, false},
	{"2-unplug-the-public-cable", testPublicCableUnplugged, true},
	{"2-lose-the-public-network", testPublicNetworkLost, true},
	{"3-power-off-with-a-live-bmc", testPowerOff, false},
	{"3-pull-the-cord", testPowerUnplugged, false},
	{"3-pull-the-cord-without-evidence", testPowerUnpluggedWithoutEvidence, true},
	{"4-cut-the-heartbeat", testHeartbeatLinkCut, false},
	{"4-cut-everything", testIsolated, false},
	{"4-cut-everything-with-a-dark-bmc", testIsolatedWithoutBMC, true},
	{"4-frozen-and-dark", testFrozenWithoutBMC, false},
	{"5-kill-for-good", testDaemonKilledPermanently, false},
	{"6-pause", testHypervisorPause, false},
	{"7-drill-the-watchdog", testWatchdogDrill, true},
}

// TestFailoverScenarios runs on virtual machines the tests from the guide to Linux-HA Heartbeat on which this
// project is based. The group prefers node1 and can fail over to node2, and node3 only provides a vote.
func TestFailoverScenarios(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 45*time.Minute) // The scenarios take about half of that.
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) { o.Lean = true })
	skipIfTooSlow(t, ctx, l)
	formCluster(t, ctx, l)
	c := &testCluster{ctx: ctx, l: l}
	for _, p := range failoverScenarios {
		c.runScenario(t, p.name, p.f)
	}
	checkSharedDisk(t, ctx, l)
}

// restartWatchdog is the watchdog timeout in TestDaemonRestarts.
const restartWatchdog = 40 * time.Second

// TestDaemonRestarts kills and reloads the daemon of the active node while its watchdog is armed. The timeouts are longer than
// those of any profile, because a daemon takes many seconds to start when three emulated machines share two cores.
func TestDaemonRestarts(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) { o.Lean = true })
	formClusterWith(t, ctx, l, strings.NewReplacer(
		leaseTiming, fmt.Sprintf("lease: %v, watchdog: %[1]v, restart_grace: 15s", restartWatchdog),
		"dead: 4s", "dead: 10s").Replace(clusterConfig(true)))
	c := &testCluster{ctx: ctx, l: l}
	c.runScenario(t, "kill-and-respawn", testDaemonKilled)
	c.runScenario(t, "reload", testDaemonReload)
	checkSharedDisk(t, ctx, l)
}

// skipIfTooSlow skips the test if the host runs three machines too slowly for any timing profile. Call it
// before picket starts, so that picket cannot be the cause.
func skipIfTooSlow(t *testing.T, ctx context.Context, l *Lab) {
	t.Helper()
	best := time.Hour
	for range 3 {
		d, err := l.Benchmark(ctx)
		if err != nil {
			t.Fatal(err)
		}
		best = min(best, d)
	}
	if best > benchmarkLimit {
		t.Skipf("this host is currently too slow for cluster timeouts: the benchmark on three VMs took %v, limit %v; rerun make vm later",
			best.Round(10*time.Millisecond), benchmarkLimit)
	}
	t.Logf("the VM benchmark took %v, limit %v", best.Round(10*time.Millisecond), benchmarkLimit)
}

// testStandbyRestart restarts the daemon of the passive node. It checks that the node's links come up on both
// networks, that nothing moves, and that a late event loop is reported.
func testStandbyRestart(s *scenario) {
	s.stopDaemon("node2")
	s.awaitStatus("node2 has left", formTimeout, func(st cluster.Status) bool { return st.NodeNamed("node2").State != "online" })
	began := time.Now()
	s.startDaemon("node2")
	st := s.awaitStatus("node2 is back, heard on both links", formTimeout, func(st cluster.Status) bool {
		own, err := s.statusOf(s.node("node2"))
		if err != nil || st.NodeNamed("node2").State != "online" {
			return false
		}
		up := map[string]bool{}
		for _, l := range own.NodeNamed("node2").Links {
			if l.Peer == "node1" && l.State == "up" {
				up[l.Interface] = true
			}
		}
		return up[Public] && up[Heartbeat]
	})
	s.Logf("from the start of the daemon until it is online on both links: %v", time.Since(began).Round(10*time.Millisecond))
	if st.Group("web").Owner != "node1" {
		s.Errorf("web moved to %s", st.Group("web").Owner)
	}
	s.checkEventOrder(s.events("node1"), "node2 left cleanly", "node2 is up")
	// Stop the daemon for long enough to cause a warning, but not long enough for the node to be declared dead.
	pid := fmt.Sprint(s.daemonPID("node2"))
	mustExec(s.T, s.ctx, s.node("node2"), "sh", "-c", "kill -STOP "+pid+"; sleep 1.3; kill -CONT "+pid)
	s.awaitStatus("a late loop is told", formTimeout, func(cluster.Status) bool {
		b, err := s.get(s.node("node2"), "/v1/events?since=0")
		return err == nil && matches(b, `"LOOP_LATE"`)
	})
	s.checkNoFence()
	s.checkNoOutage("the standby starts", s.begin)
}

// testOwnerRestart stops the daemon of the active node gracefully and starts it again. It checks that the group
// moves to node2 and back without fencing.
func testOwnerRestart(s *scenario) {
	s.stopDaemon("node1")
	s.waitRunningOn("node2", failoverTimeout)
	s.measureOutage("switchover", s.begin)
	s.checkEventOrder(s.events("node2"), "group web released by node1", "group web granted to node2", "group web runs on node2")
	back := check.Now()
	s.startDaemon("node1")
	s.waitRunningOn("node1", recoveryTimeout)
	s.measureOutage("failback", back)
	s.checkEventOrder(s.events("node2"), "group web released by node1", "group web granted to node2", "group web runs on node2",
		"group web released by node2", "group web granted to node1", "group web runs on node1")
	s.checkNoFence()
}

// testPowerOff powers the active node off while its BMC keeps running and confirms the power state. The test
// powers the node on again itself, because fencing leaves a machine off that it did not power off.
func testPowerOff(s *scenario) {
	one := s.node("node1")
	boot, cut := one.BootID(), check.Now()
	s.must(one.PowerOff())
	s.waitRunningOn("node2", failoverTimeout)
	s.measureDetection("node2", "node1", cut)
	s.recordMeasurement("takeover after", time.Duration(s.checkAcquiredAfter("node2", one.FirstOffOrResetSince(cut))-cut))
	s.measureOutage("the power goes", cut)
	s.checkOneFence("node1", boot, "power-off")
	s.checkEventOrder(s.events("node2"), "node1 is marked for fencing", "attempt 1: .* powers it off", "PROVEN_OFF ", "group web granted to node2", "group web runs on node2")
	s.must(one.PowerOn())
	s.waitRunningOn("node1", recoveryTimeout)
	if now := one.BootID(); now == boot {
		s.Errorf("node1 is back as the boot %s that was proven dead", boot)
	}
}

// testHeartbeatLinkCut cuts only the heartbeat link, and checks that nothing moves because the other link still
// works.
func testHeartbeatLinkCut(s *scenario) {
	term := s.status().Term
	s.must(s.l.Cut("node1", Heartbeat, Both))
	s.awaitStatus("the cut cable is told", formTimeout, func(st cluster.Status) bool { _, ok := st.FindLinkFault(); return ok })
	time.Sleep(5 * time.Second) // longer than the heartbeat's dead time
	st := s.status()
	if web := st.Group("web"); web.Owner != "node1" || web.State != "running" {
		s.Errorf("web is %s on %s", web.State, web.Owner)
	}
	s.Logf("term %d, before the cut %d", st.Term, term)
	s.must(s.l.Heal("node1", Heartbeat))
	s.awaitStatus("the cable is well", formTimeout, func(st cluster.Status) bool { _, ok := st.FindLinkFault(); return !ok })
	s.checkNoFence()
	s.checkNoOutage("the heartbeat cable is cut", s.begin)
}

// testIsolated cuts all networks of node1, starting with the heartbeat link, so that it loses quorum. It checks
// that the other nodes take over only after they have fenced it through its BMC, and that it runs nothing until
// its links are restored.
func testIsolated(s *scenario) {
	one := s.node("node1")
	boot := one.BootID()
	for _, n := range []string{Heartbeat, Public, Mgmt} {
		s.must(s.l.Cut("node1", n, Both))
	}
	cut := check.Now()
	s.waitRunningOn("node2", failoverTimeout)
	death := one.FirstOffOrResetSince(cut)
	took := s.checkAcquiredAfter("node2", death)
	s.measureDetection("node2", "node1", cut)
	s.recordMeasurement("powered off after", time.Duration(death-cut))
	s.recordMeasurement("takeover after", time.Duration(took-cut))
	s.checkOneFence("node1", boot, "power-off")
	s.checkEventOrder(s.events("node2"), "node1 is marked for fencing", "attempt 1: .* powers it off", "attempt 1 ended", "PROVEN_OFF ", "group web granted to node2", "group web runs on node2")
	// The node boots while its links are still cut.
	_, err := one.AwaitBoot(s.ctx, "")
	s.must(err)
	up := check.Now()
	time.Sleep(5 * time.Second)
	s.checkNoResources("node1", up)
	s.measureOutage("all cables are cut", cut)
	for _, n := range []string{Heartbeat, Public, Mgmt} {
		s.must(s.l.Heal("node1", n))
	}
	s.waitRunningOn("node1", recoveryTimeout) // failback
	s.checkEventOrder(s.events("node2"), "PROVEN_OFF ", "group web runs on node2", "group web released by node2", "group web granted to node1", "group web runs on node1")
}

// checkNoResources checks that a node has had neither the virtual IP nor the disk since a harness time.
func (s *scenario) checkNoResources(node string, since int64) {
	s.Helper()
	for _, what := range []string{vip, DiskResource} {
		if seen := s.observations(node, what, since); len(seen) > 0 {
			s.Errorf("%s was seen on %s, which has no word in the cluster", what, node)
		}
	}
}

// testHypervisorPause pauses the active node. Its BMC keeps working, and the watchdog does not count
// as evidence. The node must be powered off before another node acquires any of its resources.
func testHypervisorPause(s *scenario) {
	s.setWatchdogEvidence(false)
	defer s.setWatchdogEvidence(true)
	one := s.node("node1")
	boot := one.BootID()
	paused := check.Now()
	s.must(one.Pause())
	s.waitRunningOn("node2", failoverTimeout)
	death := one.FirstOffOrResetSince(paused)
	took := s.checkAcquiredAfter("node2", death)
	s.measureDetection("node2", "node1", paused)
	s.recordMeasurement("powered off after", time.Duration(death-paused))
	s.recordMeasurement("takeover after", time.Duration(took-paused))
	f := s.checkOneFence("node1", boot, "power-off")
	s.checkEventOrder(s.events("node2"), "node1 is marked for fencing", "attempt 1: .* powers it off", "PROVEN_OFF ", "group web granted to node2", "group web runs on node2")
	time.Sleep(time.Until(time.Now().Add(45*time.Second - time.Duration(check.Now()-paused))))
	_ = one.Resume() // The machine has rebooted or is off by now, so the paused boot cannot continue.
	s.measureOutage("the hypervisor pauses the owner", paused)
	if now := one.BootID(); now == boot {
		s.Errorf("boot %s goes on, after fence %d", boot, f.Intent)
	}
	s.waitRunningOn("node1", recoveryTimeout)
}

// checkSharedDisk unplugs all machines and reads the shared disk from the host. It checks that the file system
// is intact and that the writes of different owners are not interleaved.
func checkSharedDisk(t *testing.T, ctx context.Context, l *Lab) {
	for _, m := range l.Machines {
		if err := m.UnplugPower(); err != nil {
			t.Fatal(err)
		}
	}
	list, err := l.DiskRecords(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if why := FindInterleaving(list); why != "" {
		t.Errorf("split brain on the shared disk: %s", why)
	}
	t.Logf("the shared disk holds %d records", len(list))
	if len(list) == 0 {
		t.Error("no node wrote to the shared disk, so the split-brain check proves nothing")
	}
}
