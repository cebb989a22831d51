//go:build vm

package vmlab

import (
	"regexp"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// webUnit is a service as distributions ship them: systemd would start it again by itself, and its stop leaves a
// process behind. Its stop notes whether the group's address, which is released before the unit, is still there.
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

// refused: a unit that is not there, and one that is enabled at boot, as packages of Debian leave it, are not started.
// Either stop is clean, and each reason names the command, which mends it.
func (p *pid1) refused() {
	p.command("apply", "--force", "/tmp/cluster.yaml") // without it the file is refused for the same reason
	p.fails("web.service is not installed on this node: install its package")
	write(p, p.ctx, p.m, "/etc/systemd/system/web.service", webUnit, 0o644)
	p.sh("systemctl daemon-reload && systemctl enable web")
	p.command("group", "start", "web")
	const why = "web.service is enabled at boot, so every node would start it independently of the cluster; run on each node: systemctl disable web.service"
	p.fails(why)
	if b, err := p.get(p.m, "/v1/events?since=0"); err != nil || !strings.Contains(string(b), why) {
		p.Errorf("%v: the events do not say %q", err, why)
	}
	if got := p.sh("systemctl show web -P ActiveState"); got != "inactive" {
		p.Errorf("the unit is %s", got)
	}
	p.sh("systemctl disable web")
	p.command("group", "start", "web")
	p.well()
	p.guarded()
}

// fails waits until the group has failed for that reason.
func (p *pid1) fails(why string) {
	p.Helper()
	for end := time.Now().Add(formLimit); ; time.Sleep(pollEvery) {
		a := picket(p, p.ctx, p.m, "why", "web")
		if strings.Contains(strings.Join(strings.Fields(string(a.Out)), " "), why) && p.status().Group("web").State == "failed" {
			return
		}
		if time.Now().After(end) {
			p.Fatalf("the group does not fail with %q: %s%s", why, a.Out, a.Err)
		}
	}
}

// runsUnit: systemd has the unit as picket asked for it: not started by itself, ordered after picket in a shutdown. One
// that dies is started again by picket, not by systemd.
func (p *pid1) runsUnit() {
	if got := p.sh("systemctl show web -P Restart; systemctl show web -P Before; systemctl show picket-resources.target -P ActiveState; systemctl show picket -P After"); !strings.HasPrefix(got, "no\n") ||
		!strings.Contains(got, "picket-resources.target") || !strings.Contains(got, "\nactive\n") || strings.Count(got, "picket-resources.target") != 2 {
		p.Errorf("Restart=, Before= of the unit, the state of the target, After= of picket: %s", got)
	}
	was := p.now()
	p.sh("kill -9 %s", was.web)
	for end := time.Now().Add(formLimit); ; time.Sleep(pollEvery) {
		if got := p.sh("systemctl show web -P ActiveState; systemctl show web -P MainPID"); strings.HasPrefix(got, "active\n") && got != "active\n"+was.web {
			break
		}
		if time.Now().After(end) {
			p.Fatalf("the unit is not started again: %s", p.sh("picket why web"))
		}
	}
	if got := p.sh("systemctl show web -P NRestarts"); got != "0" {
		p.Errorf("systemd restarted the unit %s times by itself", got)
	}
	p.well()
	p.overhead()
}

// overhead compares what a start of the unit costs through picket with systemctl(1), on a unit like it. Under TCG the
// two are worth something beside each other only.
func (p *pid1) overhead() {
	p.Helper()
	b, err := p.get(p.m, "/v1/events?since=0")
	p.must(err)
	found := regexp.MustCompile(`acquired unit web.service in (\d+) ms`).FindAllSubmatch(b, -1)
	if len(found) < 2 {
		p.Fatalf("the events tell of %d starts of the unit, want two", len(found))
	}
	for _, m := range found {
		p.figure("a start of the unit by picket", time.Duration(atoi(p, string(m[1])))*time.Millisecond)
	}
	p.sh("sed /ExecStop/d /etc/systemd/system/web.service > /etc/systemd/system/raw.service; systemctl daemon-reload")
	for range 2 {
		began := time.Now()
		p.sh("systemctl start raw")
		p.figure("a start of a unit by systemctl", time.Since(began))
		p.sh("systemctl stop raw; systemctl kill -s KILL raw 2>/dev/null || true")
	}
}

// disks stands for what takes disks away at a shutdown. It notes whether the unit had stopped by then.
const disks = `[Unit]
DefaultDependencies=no
Conflicts=shutdown.target
Before=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=/bin/sh -c 'cat /var/log/web-stopped > /var/log/disks-stopped; true'
`

// reexecs: systemd is executed anew, as its upgrades do it, again and again. Nothing is restarted, moved or fenced.
func (p *pid1) reexecs() {
	was := p.now()
	for range 5 {
		p.sh("systemctl daemon-reexec; sleep 1")
	}
	if is := p.now(); is.pid != was.pid || is.epoch != was.epoch || is.boot != was.boot || is.web != was.web {
		p.Errorf("before %+v, after systemd was executed anew %+v: want the same", was, is)
	}
	p.calm("systemctl daemon-reexec", was.began)
}

// reboots: the machine is shut down in order. picket is stopped first and stops what it runs, the unit after the
// address; systemd, which has a stop of the unit queued behind picket's, does not keep it waiting. The watchdog stands
// still, and nobody needs to prove anything.
func (p *pid1) reboots() {
	p.sh("rm -f /var/log/web-stopped")
	write(p, p.ctx, p.m, "/etc/systemd/system/blk-availability.service", disks, 0o644)
	p.sh("systemctl daemon-reload && systemctl start blk-availability")
	was, before, began := p.now(), len(p.m.Console()), check.Now()
	p.sh("systemctl --no-block reboot")
	if _, err := p.m.AwaitBoot(p.ctx, was.boot); err != nil {
		p.Fatal(err)
	}
	p.figure("systemctl reboot: until the machine was reset", time.Duration(p.m.Died(began)-began))
	p.anew(was)
	if got := p.sh("cat /var/log/web-stopped"); got != "0" {
		p.Errorf("the group's address was there when the unit stopped (%s): systemd stopped it, not picket", got)
	}
	if got := p.sh("cat /var/log/disks-stopped"); got != "0" {
		p.Error("the disks went before the unit that uses them had stopped")
	}
	// The journal goes to the console, which outlives the machine.
	said := p.m.Console()[before:]
	for _, want := range []string{"shutting down gracefully", "released address 192.168.60.200/24", "released unit web.service", "left the cluster cleanly", "Restarting system"} {
		i := strings.Index(said, want)
		if i < 0 {
			p.Fatalf("the console does not say %q after what came before it:\n%s", want, p.m.Console()[before:])
		}
		said = said[i:]
	}
	p.unclosed()
	p.guarded()
}

// anew waits until the group runs on the new boot, under another epoch. Until the new daemon has announced itself
// status shows what the log said last.
func (p *pid1) anew(was lifeOf) {
	p.Helper()
	p.wait("web runs on the new boot", func(s cluster.Status) bool {
		return strings.HasPrefix(s.NodeNamed("node1").BootID, p.m.Boot()) && s.Group("web").State == "running" && s.Group("web").Epoch > was.epoch
	})
}

// dies: killed, and not started again, for an operator stopped the unit at that moment. pid 1 keeps the descriptor, so
// the kernel sees no close and says nothing; nobody feeds, and it resets the machine. With an older systemd the
// descriptor is closed with the unit, and the kernel says so.
func (p *pid1) dies() {
	was, began := p.now(), check.Now()
	p.sh("kill -9 %s; systemctl stop picket", was.pid)
	if _, err := p.m.AwaitBoot(p.ctx, was.boot); err != nil {
		p.Fatal(err)
	}
	p.figure("kill -9 for good: the watchdog resets the machine after", time.Duration(p.m.Died(began)-began))
	if !p.keeps {
		p.closes++
	}
	p.unclosed()
	if !strings.Contains(p.m.Console(), struck) {
		p.Errorf("the kernel does not say %q", struck)
	}
	p.anew(was)
	if got := p.sh("systemctl show web -P ActiveState"); got != "active" {
		p.Errorf("the unit is %s", got)
	}
	p.guarded()
}
