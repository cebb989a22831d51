//go:build vm

package vmlab

import (
	"regexp"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// webUnit is a unit like those that distributions ship: systemd would restart it automatically, and stopping it
// leaves a process behind. Its stop command records whether the group's virtual IP, which picket releases
// before the unit, is still present.
const webUnit = `[Unit]
Description=a service that picket runs
[Service]
ExecStart=/bin/sh -c 'sleep 86400 & exec sleep 86400'
ExecStop=/bin/sh -c 'ip addr show dev eth0 | grep -c 192.168.60.200 > /var/log/web-stopped; true'
Restart=always
KillMode=process
[Install]
WantedBy=multi-user.target
`

// testRejectedUnits checks that picket refuses to start a unit that is not installed, or that is enabled at
// boot as Debian packages leave it. In both cases the group must stop cleanly, and the reason must say how to
// fix the problem.
func (p *systemdTest) testRejectedUnits() {
	// Without --force, apply would reject the configuration for the same reason.
	p.mustPicket("apply", "--force", "/tmp/cluster.yaml")
	p.waitForFailure("web.service is not installed", "on node1, install its package")
	// An automatic retry must not find the unit installed but not yet enabled.
	p.mustPicket("group", "stop", "web")
	p.waitForStatus("web is stopped", func(s cluster.Status) bool { return s.Group("web").State == "stopped" })
	writeGuestFile(p, p.ctx, p.m, "/etc/systemd/system/web.service", webUnit, 0o644)
	p.sh("systemctl daemon-reload && systemctl enable web")
	p.mustPicket("group", "start", "web")
	const (
		cause = "web.service is enabled at boot, so every node would start it independently of the cluster"
		fix   = "run on each node: systemctl disable web.service"
		why   = cause + "; " + fix
	)
	p.waitForFailure(cause, fix)
	if b, err := p.get(p.m, "/v1/events?since=0"); err != nil || !strings.Contains(string(b), why) {
		p.Errorf("%v: the events do not say %q", err, why)
	}
	if got := p.sh("systemctl show web -P ActiveState"); got != "inactive" {
		p.Errorf("the unit is %s", got)
	}
	p.sh("systemctl disable web")
	p.mustPicket("group", "start", "web")
	p.waitRunning()
	p.checkWatchdogArmed()
}

// waitForFailure waits until the group has failed and picket why prints the cause and the fix.
func (p *systemdTest) waitForFailure(cause, fix string) {
	p.Helper()
	for end := time.Now().Add(formTimeout); ; time.Sleep(pollInterval) {
		if p.status().Group("web").State != "failed" && time.Now().Before(end) {
			continue
		}
		a := runPicket(p, p.ctx, p.m, "why", "web")
		why := strings.Join(strings.Fields(string(a.Out)), " ")
		if strings.Contains(why, cause) && strings.Contains(why, fix) && p.status().Group("web").State == "failed" {
			return
		}
		if time.Now().After(end) {
			p.Fatalf("the group does not fail with %q and %q: %s%s", cause, fix, a.Out, a.Err)
		}
	}
}

// testManagedUnit checks that picket has disabled the unit's automatic restart and has ordered it so that
// picket stops first during a shutdown. If the unit dies, picket must restart it, not systemd.
func (p *systemdTest) testManagedUnit() {
	if got := p.sh("systemctl show web -P Restart; systemctl show web -P Before; systemctl show picket-resources.target -P ActiveState; systemctl show picket -P After"); !strings.HasPrefix(got, "no\n") ||
		!strings.Contains(got, "picket-resources.target") || !strings.Contains(got, "\nactive\n") || strings.Count(got, "picket-resources.target") != 2 {
		p.Errorf("Restart=, Before= of the unit, the state of the target, After= of picket: %s", got)
	}
	was := p.snapshot()
	p.sh("kill -9 %s", was.webPID)
	for end := time.Now().Add(formTimeout); ; time.Sleep(pollInterval) {
		if got := p.sh("systemctl show web -P ActiveState; systemctl show web -P MainPID"); strings.HasPrefix(got, "active\n") && got != "active\n"+was.webPID {
			break
		}
		if time.Now().After(end) {
			p.Fatalf("the unit is not started again: %s", p.sh("picket why web"))
		}
	}
	if got := p.sh("systemctl show web -P NRestarts"); got != "0" {
		p.Errorf("systemd restarted the unit %s times by itself", got)
	}
	p.waitRunning()
	p.measureStartOverhead()
}

// measureStartOverhead records how long picket takes to start the unit, and how long systemctl(1) takes to
// start a similar one. Under TCG, the two times are meaningful only relative to each other.
func (p *systemdTest) measureStartOverhead() {
	p.Helper()
	b, err := p.get(p.m, "/v1/events?since=0")
	p.must(err)
	found := regexp.MustCompile(`acquired unit web.service in (\d+) ms`).FindAllSubmatch(b, -1)
	if len(found) < 2 {
		p.Fatalf("the events tell of %d starts of the unit, want two", len(found))
	}
	for _, m := range found {
		p.recordMeasurement("a start of the unit by picket", time.Duration(atoi(p, string(m[1])))*time.Millisecond)
	}
	p.sh("sed /ExecStop/d /etc/systemd/system/web.service > /etc/systemd/system/raw.service; systemctl daemon-reload")
	for range 2 {
		began := time.Now()
		p.sh("systemctl start raw")
		p.recordMeasurement("a start of a unit by systemctl", time.Since(began))
		p.sh("systemctl stop raw; systemctl kill -s KILL raw 2>/dev/null || true")
	}
}

// blockDevicesUnit stands in for the unit that deactivates disks during a shutdown. It records whether the web
// unit had stopped by then.
const blockDevicesUnit = `[Unit]
DefaultDependencies=no
Conflicts=shutdown.target
Before=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=/bin/sh -c 'cat /var/log/web-stopped > /var/log/disks-stopped; true'
`

// testReexec re-executes systemd repeatedly, as its upgrades do, and checks that nothing is restarted, moved or
// fenced.
func (p *systemdTest) testReexec() {
	was := p.snapshot()
	for range 5 {
		p.sh("systemctl daemon-reexec; sleep 1")
	}
	if got := p.snapshot(); got.pid != was.pid || got.epoch != was.epoch || got.boot != was.boot || got.webPID != was.webPID {
		p.Errorf("before %+v, after systemd was executed anew %+v: want the same", was, got)
	}
	p.checkNoOutage("systemctl daemon-reexec", was.takenAt)
}

// testReboot reboots the machine gracefully. picket must stop first, and release the virtual IP before it stops
// the unit. It must not be blocked by systemd, which has queued its own stop job for the unit behind picket's.
// The watchdog must be stopped cleanly, so that no fencing is needed.
func (p *systemdTest) testReboot() {
	p.sh("rm -f /var/log/web-stopped")
	writeGuestFile(p, p.ctx, p.m, "/etc/systemd/system/blk-availability.service", blockDevicesUnit, 0o644)
	p.sh("systemctl daemon-reload && systemctl start blk-availability")
	was, before, began := p.snapshot(), len(p.m.ConsoleOutput()), check.Now()
	p.sh("systemctl --no-block reboot")
	if _, err := p.m.AwaitBoot(p.ctx, was.boot); err != nil {
		p.Fatal(err)
	}
	p.recordMeasurement("systemctl reboot: until the machine was reset", time.Duration(p.m.FirstOffOrResetSince(began)-began))
	p.waitRunningAfterBoot(was)
	if got := p.sh("cat /var/log/web-stopped"); got != "0" {
		p.Errorf("the group's address was there when the unit stopped (%s): systemd stopped it, not picket", got)
	}
	if got := p.sh("cat /var/log/disks-stopped"); got != "0" {
		p.Error("the disks went before the unit that uses them had stopped")
	}
	// The journal is forwarded to the console, whose log survives the reboot.
	console := p.m.ConsoleOutput()[before:]
	for _, want := range []string{"shutting down gracefully", "released address 192.168.60.200/24", "released unit web.service", "left the cluster cleanly", "Restarting system"} {
		i := strings.Index(console, want)
		if i < 0 {
			p.Fatalf("the console does not say %q after what came before it:\n%s", want, p.m.ConsoleOutput()[before:])
		}
		console = console[i:]
	}
	p.checkWatchdogCloses()
	p.checkWatchdogArmed()
}

// waitRunningAfterBoot waits until the group runs on the new boot under a new epoch. Checking the boot is
// necessary because status shows the last state in the Raft log until the new daemon has announced itself.
func (p *systemdTest) waitRunningAfterBoot(was daemonSnapshot) {
	p.Helper()
	p.waitForStatus("web runs on the new boot", func(s cluster.Status) bool {
		return strings.HasPrefix(s.NodeNamed("node1").BootID, p.m.BootID()) && s.Group("web").State == "running" && s.Group("web").Epoch > was.epoch
	})
}

// testKillPermanently kills the daemon and stops its unit at the same moment, so that it is not restarted. PID
// 1 keeps the watchdog descriptor, so the kernel sees no close, and it must reset the machine because nothing
// feeds the watchdog. An older systemd closes the descriptor together with the unit, which the kernel logs.
func (p *systemdTest) testKillPermanently() {
	was, began := p.snapshot(), check.Now()
	p.sh("kill -9 %s; systemctl stop picket", was.pid)
	if _, err := p.m.AwaitBoot(p.ctx, was.boot); err != nil {
		p.Fatal(err)
	}
	p.recordMeasurement("kill -9 for good: the watchdog resets the machine after", time.Duration(p.m.FirstOffOrResetSince(began)-began))
	if !p.preservesFDs {
		p.wantCloses++
	}
	p.checkWatchdogCloses()
	if !strings.Contains(p.m.ConsoleOutput(), softdogResetMessage) {
		p.Errorf("the kernel does not say %q", softdogResetMessage)
	}
	p.waitRunningAfterBoot(was)
	if got := p.sh("systemctl show web -P ActiveState"); got != "active" {
		p.Errorf("the unit is %s", got)
	}
	p.checkWatchdogArmed()
}
