//go:build vm

package vmlab

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// watchdogFailoverTimeout limits a failover that waits for the watchdog bound W (see consensus/DESIGN.md),
// which is 62 s with clusterTiming.
const watchdogFailoverTimeout = 3 * time.Minute

// setWatchdogEvidence applies the cluster configuration with or without "watchdog_evidence: any", and retries
// until that succeeds.
func (s *scenario) setWatchdogEvidence(anyEvidence bool) {
	s.Helper()
	one := s.node("node1")
	writeGuestFile(s.T, s.ctx, one, "/tmp/cluster.yaml", clusterConfig(anyEvidence), 0o600)
	s.awaitStatus("the cluster file is applied", formTimeout, func(cluster.Status) bool {
		a, err := s.tryPicket(one, "apply", "/tmp/cluster.yaml")
		return err == nil && a.Exit == 0
	})
}

// checkConfirmedAfter finds the event with the given code that confirms node as down, as reported by the node
// via. It checks that the event is not earlier than death, a harness time at which the node was certainly down.
// It returns the event and its delay after death.
func (s *scenario) checkConfirmedAfter(via, node, code string, death int64) (cluster.Event, time.Duration) {
	s.Helper()
	for _, e := range s.events(via) {
		if e.Code != code || e.Node != node {
			continue
		}
		from, to, err := s.node(via).ToHarnessTime(e.Time)
		s.must(err)
		if from < death {
			s.Errorf("%s: %s was proven dead (%s) %v to %v before it was", via, node, code, time.Duration(death-to), time.Duration(death-from))
		}
		return e, time.Duration(from - death)
	}
	s.Fatalf("the log of %s holds no %s of %s", via, code, node)
	return cluster.Event{}, 0
}

// testPowerUnplugged cuts the power of node1 and its BMC at once. It checks that the fencing attempts fail,
// that the watchdog bound confirms the node as down automatically, and that the log shows the calculation of
// the bound.
func testPowerUnplugged(s *scenario) {
	one := s.node("node1")
	boot, cut := one.BootID(), check.Now()
	s.must(one.UnplugPower())
	death := one.FirstOffOrResetSince(cut)
	waits := false
	s.awaitStatus("web runs on node2", watchdogFailoverTimeout, func(st cluster.Status) bool {
		if web := st.Group("web"); web.State != "running" {
			waits = waits || web.Reason.Code == "WAITS_FOR_WATCHDOG"
		}
		return st.Group("web").Owner == "node2" && st.Group("web").State == "running"
	})
	took := s.checkAcquiredAfter("node2", death)
	e, after := s.checkConfirmedAfter("node2", "node1", "PROVEN_WATCHDOG", death)
	s.Log(e.Text)
	s.measureDetection("node2", "node1", cut)
	s.recordMeasurement("from its death to the proof", after)
	s.recordMeasurement("takeover after", time.Duration(took-cut))
	if !strings.Contains(e.Text, " = ") {
		s.Errorf("the proof does not show its arithmetic: %s", e.Text)
	}
	if !waits {
		s.Error("status never said that web waits for the bound of the watchdog")
	}
	f := s.checkOneFence("node1", boot, "watchdog")
	if len(f.Attempts) == 0 {
		s.Error("nobody tried node1's BMC")
	}
	for _, a := range f.Attempts {
		if a.Outcome == "on" || a.Outcome == "off" {
			s.Errorf("an attempt says that it worked, against a BMC without power: %+v", a)
		}
	}
	s.checkEventOrder(s.events("node2"), "node1 is marked for fencing", "attempt 1: .* powers it off", "PROVEN_WATCHDOG ", "group web granted to node2", "group web runs on node2")
	s.measureOutage("the power is cut", cut)
	s.must(one.PlugPower())
	s.waitRunningOn("node1", recoveryTimeout)
}

// testPowerUnpluggedWithoutEvidence is like testPowerUnplugged, but the watchdog does not count as evidence.
// The group must stay held, and status must recommend picket fence confirm. The machine is then powered on, and
// its new boot proves that the old one has ended. Its BMC stays unreachable until then, because the pending
// fence operation would otherwise compete with the boot.
func testPowerUnpluggedWithoutEvidence(s *scenario) {
	s.setWatchdogEvidence(false)
	defer s.setWatchdogEvidence(true)
	one := s.node("node1")
	boot, cut := one.BootID(), check.Now()
	s.must(one.UnplugPower())
	// The group is held as soon as the heartbeats are missing, but a confirmation is advised only once the fence is open.
	s.awaitStatus("web is held, and the way out is named", watchdogFailoverTimeout, func(st cluster.Status) bool {
		web := st.Group("web")
		return web.State == "held" && strings.Contains(web.Reason.Action, "picket fence confirm node1")
	})
	time.Sleep(time.Until(time.Now().Add(100*time.Second - time.Duration(check.Now()-cut)))) // longer than the watchdog bound W and an election
	if seen := s.observations("node2", vip, cut); len(seen) > 0 {
		s.Error("node2 took the address, and nothing proves that node1 is dead")
	}
	s.must(one.PowerOn())
	s.waitRunningOn("node1", recoveryTimeout)
	s.checkOneFence("node1", boot, "rebooted")
}

// testIsolatedWithoutBMC cuts all networks of node1 and unplugs its BMC. Nobody can power the node off, so it
// must stop its group or reset itself, and the other nodes must wait for the watchdog bound.
func testIsolatedWithoutBMC(s *scenario) {
	one := s.node("node1")
	boot := one.BootID()
	one.UnplugBMC()
	for _, n := range []string{Heartbeat, Public, Mgmt} {
		s.must(s.l.Cut("node1", n, Both))
	}
	cut := check.Now()
	s.waitRunningOn("node2", watchdogFailoverTimeout)
	end := s.lastSeen("node1", boot)
	s.measureDetection("node2", "node1", cut)
	s.recordMeasurement("it gave up the last thing after", time.Duration(end-cut))
	s.recordMeasurement("takeover after", time.Duration(s.checkAcquiredAfter("node2", end)-cut))
	s.checkConfirmedAfter("node2", "node1", "PROVEN_WATCHDOG", end)
	s.checkOneFence("node1", boot, "watchdog")
	s.measureOutage("all cables are cut and the BMC is dark", cut)
	s.must(one.PlugBMC())
	for _, n := range []string{Heartbeat, Public, Mgmt} {
		s.must(s.l.Heal("node1", n))
	}
	// A boot that was confirmed down must never rejoin. Unless the node has already reset itself, it does so
	// when it learns that it was fenced.
	if _, err := one.AwaitBoot(s.ctx, boot); err != nil {
		s.Fatal(err)
	}
	s.waitRunningOn("node1", recoveryTimeout)
}

// testFrozenWithoutBMC covers the worst case for an active node. Its daemon receives SIGSTOP, so it neither
// releases anything nor resets the machine. All of its networks are cut, and its BMC is unplugged. Only the
// kernel's watchdog can stop the node, and it must do so before the bound expires.
func testFrozenWithoutBMC(s *scenario) {
	one := s.node("node1")
	boot := one.BootID()
	one.UnplugBMC()
	for _, n := range []string{Heartbeat, Public, Mgmt} {
		s.must(s.l.Cut("node1", n, Both))
	}
	mustExec(s.T, s.ctx, one, "killall", "-STOP", "picket")
	stopped := check.Now()
	s.waitRunningOn("node2", watchdogFailoverTimeout)
	death := one.FirstOffOrResetSince(stopped)
	took := s.checkAcquiredAfter("node2", death)
	e, after := s.checkConfirmedAfter("node2", "node1", "PROVEN_WATCHDOG", death)
	s.measureDetection("node2", "node1", stopped)
	s.recordMeasurement("the watchdog resets it after", time.Duration(death-stopped))
	s.recordMeasurement("from its death to the proof", after)
	s.recordMeasurement("takeover after", time.Duration(took-stopped))
	s.Log(e.Text)
	s.checkOneFence("node1", boot, "watchdog")
	s.measureOutage("the owner is frozen, cut off and its BMC is dark", stopped)
	s.must(one.PlugBMC())
	for _, n := range []string{Heartbeat, Public, Mgmt} {
		s.must(s.l.Heal("node1", n))
	}
	s.waitRunningOn("node1", recoveryTimeout)
}

// lastSeen returns the last harness time at which a boot of a node was observed with the virtual IP or the
// disk.
func (s *scenario) lastSeen(node, boot string) (last int64) {
	s.Helper()
	for _, what := range []string{vip, DiskResource} {
		for _, r := range s.observations(node, what, s.begin) {
			if r.Boot == boot {
				last = max(last, r.From)
			}
		}
	}
	return last
}

// testDaemonKilled sends SIGKILL to the daemon of the active node. It checks that the restarted daemon adopts
// the running group without an outage.
func testDaemonKilled(s *scenario) {
	one := s.node("node1")
	boot, epoch, was := one.BootID(), s.status().Group("web").Epoch, s.status().NodeNamed("node1").Incarnation
	mustExec(s.T, s.ctx, one, "killall", "-9", "picket")
	st := s.awaitStatus("node1 has announced itself anew", formTimeout, func(st cluster.Status) bool {
		n := st.NodeNamed("node1")
		return n.State == "online" && n.Incarnation != was
	})
	if web := st.Group("web"); web.Owner != "node1" || web.Epoch != epoch || one.BootID() != boot {
		s.Errorf("web is %s on %s, epoch %d; before the kill it was node1's, epoch %d", web.State, web.Owner, web.Epoch, epoch)
	}
	s.waitHealthy()
	s.checkNoFence()
	s.checkNoOutage("kill -9 with a respawn", s.begin)
}

// testDaemonKilledPermanently sends SIGKILL to the daemon of the active node, prevents its restart and unplugs
// the BMC. It checks that the kernel's watchdog resets the machine before any other node takes over.
func testDaemonKilledPermanently(s *scenario) {
	one := s.node("node1")
	boot := one.BootID()
	one.UnplugBMC()
	priorCount := strings.Count(one.ConsoleOutput(), uncleanCloseMessage)
	mustExec(s.T, s.ctx, one, "touch", "/run/no-picket")
	killedAt := check.Now()
	mustExec(s.T, s.ctx, one, "killall", "-9", "picket")
	if _, err := one.AwaitBoot(s.ctx, boot); err != nil {
		s.Fatal(err)
	}
	death := one.FirstOffOrResetSince(killedAt)
	s.recordMeasurement("the watchdog resets it after", time.Duration(death-killedAt))
	if n := strings.Count(one.ConsoleOutput(), uncleanCloseMessage) - priorCount; n != 1 {
		s.Errorf("the kernel of node1 says %d times %q, want once", n, uncleanCloseMessage)
	}
	for _, what := range []string{vip, DiskResource} {
		if seen := s.observations("node2", what, s.begin); len(seen) > 0 && seen[0].From < death {
			s.Errorf("%s: node2 had it %v before node1 was dead", what, time.Duration(death-seen[0].From))
		}
	}
	// The BMC stays unplugged, so only the new boot or the watchdog bound can confirm the fence.
	s.waitHealthy()
	list := s.newFences()
	if len(list) != 1 || list[0].BootID != boot || list[0].Evidence != "rebooted" && list[0].Evidence != "watchdog" {
		s.Errorf("the fences: %+v", list)
	}
	s.measureOutage("kill -9 for good", killedAt)
}

// testDaemonReload reloads the daemon of the active node while the watchdog is armed, and checks that nothing
// stops or moves.
func testDaemonReload(s *scenario) {
	one := s.node("node1")
	boot, pid, before := one.BootID(), s.daemonPID("node1"), s.status()
	priorCount := strings.Count(one.ConsoleOutput(), uncleanCloseMessage)
	if a := runPicket(s.T, s.ctx, one, "reload"); a.Exit != 0 { // The command waits for the reloaded daemon.
		s.Fatalf("picket reload: exit %d: %s%s", a.Exit, a.Out, a.Err)
	}
	st := s.awaitStatus("node1 has announced itself anew", formTimeout, func(st cluster.Status) bool {
		n := st.NodeNamed("node1")
		return n.State == "online" && n.Incarnation != before.NodeNamed("node1").Incarnation
	})
	if now := s.daemonPID("node1"); now != pid {
		s.Errorf("the daemon was process %d and is %d", pid, now)
	}
	time.Sleep(restartWatchdog + 5*time.Second) // Outlast the watchdog timeout, to show that it is being fed.
	if web := st.Group("web"); web.Owner != "node1" || web.Epoch != before.Group("web").Epoch || one.BootID() != boot {
		s.Errorf("after the reload web is %s on %s, epoch %d, before %d; boot %s, before %s", web.State, web.Owner, web.Epoch, before.Group("web").Epoch, one.BootID(), boot)
	}
	if n := strings.Count(one.ConsoleOutput(), uncleanCloseMessage) - priorCount; n != 0 {
		s.Errorf("the watchdog was closed in the reload: the kernel says so %d times", n)
	}
	s.checkNoFence()
	s.checkNoOutage("reload", s.begin)
}
