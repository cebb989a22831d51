//go:build vm

package vmlab

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// watchdogFailoverTimeout bounds a takeover that waits for the watchdog: W of the cautious profile is 35 s here, and c is 1.
const watchdogFailoverTimeout = 3 * time.Minute

// setWatchdogEvidence applies the cluster file with or without watchdog_evidence: any, and waits until it is in force.
func (s *scenario) setWatchdogEvidence(anyEvidence bool) {
	s.Helper()
	one := s.node("node1")
	writeGuestFile(s.T, s.ctx, one, "/tmp/cluster.yaml", clusterConfig(anyEvidence), 0o600)
	s.awaitStatus("the cluster file is applied", formTimeout, func(cluster.Status) bool {
		a, err := s.tryPicket(one, "apply", "/tmp/cluster.yaml")
		return err == nil && a.Exit == 0
	})
}

// checkConfirmedAfter finds the proof of a node's death in the log and demands that it was not given before a harness time at which
// the node was certainly dead. It returns how long after the death it was given.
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

// testPowerUnplugged: machine and BMC lose their power in one moment. Nothing answers, the attempts fail, and the bound of the
// watchdog proves the death by itself, with its arithmetic in the log.
func testPowerUnplugged(s *scenario) {
	one := s.node("node1")
	boot, cut := one.BootID(), check.Now()
	s.must(one.UnplugPower())
	death := one.DiedAt(cut)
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
		if a.Outcome == "ok" || a.Outcome == "off" {
			s.Errorf("an attempt says that it worked, against a BMC without power: %+v", a)
		}
	}
	s.checkEventOrder(s.events("node2"), "node1 is marked for fencing", "attempt 1: .* powers it off", "PROVEN_WATCHDOG ", "group web granted to node2", "group web runs on node2")
	s.measureOutage("the cord is pulled", cut)
	s.must(one.PlugPower())
	s.waitRunningOn("node1", recoveryTimeout)
}

// testPowerUnpluggedWithoutEvidence: the same where nothing but power counts: the group is held for as long as it takes, and status
// gives the one command. The machine is switched on again, and the new boot proves the end of the old one. Its BMC stays
// unreachable until then, because the pending fence operation would otherwise compete with the boot.
func testPowerUnpluggedWithoutEvidence(s *scenario) {
	s.setWatchdogEvidence(false)
	defer s.setWatchdogEvidence(true)
	one := s.node("node1")
	boot, cut := one.BootID(), check.Now()
	s.must(one.UnplugPower())
	st := s.awaitStatus("web is held", watchdogFailoverTimeout, func(st cluster.Status) bool { return st.Group("web").State == "held" })
	if why := st.Group("web").Reason; !strings.Contains(why.Action, "picket fence confirm node1") {
		s.Errorf("held, and the way out is not named: %+v", why)
	}
	time.Sleep(time.Until(time.Now().Add(45*time.Second - time.Duration(check.Now()-cut)))) // longer than W
	if seen := s.observations("node2", vip, cut); len(seen) > 0 {
		s.Error("node2 took the address, and nothing proves that node1 is dead")
	}
	s.must(one.PowerOn())
	s.waitRunningOn("node1", recoveryTimeout)
	s.checkOneFence("node1", boot, "rebooted")
}

// testIsolatedWithoutBMC: every network of node1 is cut and its BMC is dark. Nobody can switch it off, so it has to end by itself:
// it stops, or resets itself, and the others wait for the bound.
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
	// What was proven dead never comes back: it hears of its fence and resets itself, if it has not yet.
	if _, err := one.AwaitBoot(s.ctx, boot); err != nil {
		s.Fatal(err)
	}
	s.waitRunningOn("node1", recoveryTimeout)
}

// testFrozenWithoutBMC is the worst owner: its daemon is stopped in the middle of everything (as a debugger does), so that it gives
// up nothing and resets nothing; no cable leads to it, and its BMC is dark. Only the kernel's watchdog ends it, before
// the bound.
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
	death := one.DiedAt(stopped)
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

// lastSeen is when a boot of a node was seen for the last time with the address or the disk.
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

// testDaemonKilled: kill -9 of the owner's daemon. What supervises it starts it again, and it takes over what runs: no client
// notices.
func testDaemonKilled(s *scenario) {
	if why := s.l.SlowReason(); why != "" {
		s.Skip(why)
	}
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

// testDaemonKilledPermanently: kill -9 and nobody starts the daemon again, nor can anybody switch the machine off. The kernel's
// watchdog resets it, and nobody had taken over before.
func testDaemonKilledPermanently(s *scenario) {
	one := s.node("node1")
	boot := one.BootID()
	one.UnplugBMC()
	priorCount := strings.Count(one.Console(), uncleanCloseMessage)
	mustExec(s.T, s.ctx, one, "touch", "/run/no-picket")
	killedAt := check.Now()
	mustExec(s.T, s.ctx, one, "killall", "-9", "picket")
	if _, err := one.AwaitBoot(s.ctx, boot); err != nil {
		s.Fatal(err)
	}
	death := one.DiedAt(killedAt)
	s.recordMeasurement("the watchdog resets it after", time.Duration(death-killedAt))
	if n := strings.Count(one.Console(), uncleanCloseMessage) - priorCount; n != 1 {
		s.Errorf("the kernel of node1 says %d times %q, want once", n, uncleanCloseMessage)
	}
	for _, what := range []string{vip, DiskResource} {
		if seen := s.observations("node2", what, s.begin); len(seen) > 0 && seen[0].From < death {
			s.Errorf("%s: node2 had it %v before node1 was dead", what, time.Duration(death-seen[0].From))
		}
	}
	// The BMC stays dark: the new boot, or the bound, is the only proof.
	s.waitHealthy()
	list := s.newFences()
	if len(list) != 1 || list[0].BootID != boot || list[0].Evidence != "rebooted" && list[0].Evidence != "watchdog" {
		s.Errorf("the fences: %+v", list)
	}
	s.measureOutage("kill -9 for good", killedAt)
}

// testDaemonReload: the daemon of the owner replaces itself, with the watchdog armed: nothing stops and nothing moves.
func testDaemonReload(s *scenario) {
	if why := s.l.SlowReason(); why != "" {
		s.Skip(why)
	}
	one := s.node("node1")
	boot, pid, before := one.BootID(), s.daemonPID("node1"), s.status()
	priorCount := strings.Count(one.Console(), uncleanCloseMessage)
	if a := runPicket(s.T, s.ctx, one, "reload"); a.Exit != 0 { // it waits for the new process
		s.Fatalf("picket reload: exit %d: %s%s", a.Exit, a.Out, a.Err)
	}
	st := s.awaitStatus("node1 has announced itself anew", formTimeout, func(st cluster.Status) bool {
		n := st.NodeNamed("node1")
		return n.State == "online" && n.Incarnation != before.NodeNamed("node1").Incarnation
	})
	if now := s.daemonPID("node1"); now != pid {
		s.Errorf("the daemon was process %d and is %d", pid, now)
	}
	time.Sleep(15 * time.Second) // longer than Tw: somebody feeds
	if web := st.Group("web"); web.Owner != "node1" || web.Epoch != before.Group("web").Epoch || one.BootID() != boot {
		s.Errorf("after the reload web is %s on %s, epoch %d, before %d; boot %s, before %s", web.State, web.Owner, web.Epoch, before.Group("web").Epoch, one.BootID(), boot)
	}
	if n := strings.Count(one.Console(), uncleanCloseMessage) - priorCount; n != 0 {
		s.Errorf("the watchdog was closed in the reload: the kernel says so %d times", n)
	}
	s.checkNoFence()
	s.checkNoOutage("reload", s.begin)
}
