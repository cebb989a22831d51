//go:build vm

package vmlab

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// singleNodeConfig configures one node with a systemd unit, a virtual IP, and a watchdog that counts as fencing
// evidence.
const singleNodeConfig = `cluster: demo
timing: {profile: cautious}
single_node: accepted
watchdog_evidence: any
nodes:
  node1:
    fence:
      - watchdog: {}
groups:
  web:
    nodes: [node1]
    resources:
      - systemd: web.service
      - ip: 192.168.60.200/24
        interface: eth0
`

// A systemdTest tests a single-node cluster on a machine that runs Debian's systemd as PID 1.
type systemdTest struct {
	*scenario
	m *Machine
	// preservesFDs is true if systemd keeps stored descriptors when a unit stops or fails
	// (FileDescriptorStorePreserve, since systemd 254).
	preservesFDs bool
	// wantCloses is how often the running watchdog is expected to have been closed so far.
	wantCloses int
}

// TestSystemd checks the life cycle of picket.service, and of a unit that picket manages, under a real systemd.
// With the watchdog armed, the daemon is started, killed, reloaded, restarted, taken through a reboot, killed
// permanently and stopped.
func TestSystemd(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 12*time.Minute)
	defer cancel()
	if fixtures.err == nil && fixtures.distroErr != nil {
		t.Skip(fixtures.distroErr)
	}
	l := startLabWith(t, ctx, func(o *Options) { o.Names, o.Distro = []string{"node1"}, &fixtures.distro })
	major, _, _ := strings.Cut(fixtures.distro.Systemd, ".")
	p := &systemdTest{scenario: &scenario{testCluster: &testCluster{ctx: ctx, l: l}, name: "systemd", begin: check.Now()}, m: l.Machines[0], preservesFDs: atoi(t, major) >= 254}
	t.Logf("systemd %s of Debian %s; preserves file descriptors across a stop: %t", fixtures.distro.Systemd, fixtures.distro.Suite, p.preservesFDs)
	stall.LogStallsOnFailure(t)
	defer func() {
		if t.Failed() {
			a, err := p.m.Exec(ctx, "sh", "-c", "systemctl --no-pager --failed; systemctl status --no-pager -l -n 0 picket; journalctl --no-pager -o short-monotonic -u picket | tail -n 80")
			t.Logf("%v: %s%s", err, a.Out, a.Err)
		}
	}()
	p.T = t
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"boot", p.testBoot},
		{"picket init", p.testInit},
		{"units that must not be started", p.testRejectedUnits},
		{"the unit", p.testManagedUnit},
		{"kill -9", p.testKill},
		{"systemctl daemon-reexec", p.testReexec},
		{"systemctl reload", p.testReload},
		{"systemctl restart", p.testRestart},
		{"systemctl reboot", p.testReboot},
		{"kill -9 for good", p.testKillPermanently},
		{"systemctl stop", p.testStop},
	} {
		began := time.Now()
		step.run()
		if t.Failed() {
			t.Fatalf("the step %q failed", step.name)
		}
		t.Logf("%s: %v", step.name, time.Since(began).Round(100*time.Millisecond))
	}
}

// sh formats a shell command line, runs it in the machine and returns its trimmed output.
func (p *systemdTest) sh(format string, args ...any) string {
	p.Helper()
	a, err := p.m.Do(p.ctx, proto.Request{Argv: []string{"sh", "-c", fmt.Sprintf(format, args...)}, TimeoutMS: (2 * time.Minute).Milliseconds()})
	if err != nil || a.Exit != 0 {
		p.Fatalf("%s: %v, exit %d: %s%s", fmt.Sprintf(format, args...), err, a.Exit, a.Out, a.Err)
	}
	return strings.TrimSpace(string(a.Out))
}

// unitProperty returns a property of picket.service.
func (p *systemdTest) unitProperty(property string) string {
	p.Helper()
	return p.sh("systemctl show picket -P %s", property)
}

func (p *systemdTest) testBoot() {
	p.Helper()
	if got := p.sh("cat /proc/1/comm; systemctl is-system-running --wait || systemctl --failed --no-legend --plain"); got != "systemd\nrunning" {
		p.Fatalf("pid 1 says %q, want systemd, running", got)
	}
}

// testInit creates a cluster with picket init alone, and checks that the command installs, enables and starts
// the unit.
func (p *systemdTest) testInit() {
	p.Helper()
	a := runPicket(p.T, p.ctx, p.m, "init", "--name", "node1", "--cluster", "demo", "--link", "eth0="+Addr(0, Public).String(), "--link", "eth1="+Addr(0, Heartbeat).String())
	if a.Exit != 0 || !strings.Contains(string(a.Out), "picket.service is enabled and running") {
		p.Fatalf("picket init: exit %d: %s%s", a.Exit, a.Out, a.Err)
	}
	if got := p.unitProperty("Type") + " " + p.unitProperty("ActiveState") + " " + p.unitProperty("UnitFileState"); got != "notify active enabled" {
		p.Fatalf("picket.service is %s", got)
	}
	// The machine has a single emulated core, so a realtime daemon would starve systemd.
	p.sh("sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml && grep -q '^realtime: off' /etc/picket/node.yaml && systemctl restart picket")
	p.waitForStatus("a leader", func(s cluster.Status) bool { return s.Leader == "node1" && s.Quorum.OK })
	writeGuestFile(p.T, p.ctx, p.m, "/tmp/cluster.yaml", singleNodeConfig, 0o600)
}

// mustPicket runs a picket command, retrying while there is no leader. It fails the test if the command fails.
func (p *systemdTest) mustPicket(args ...string) {
	p.Helper()
	a := runPicket(p.T, p.ctx, p.m, args...)
	for end := time.Now().Add(formTimeout); a.Exit == 3 && time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		a = runPicket(p.T, p.ctx, p.m, args...)
	}
	if a.Exit != 0 {
		p.Fatalf("picket %v: exit %d: %s%s", args, a.Exit, a.Out, a.Err)
	}
}

func (p *systemdTest) waitForStatus(what string, cond func(cluster.Status) bool) cluster.Status {
	p.Helper()
	return p.awaitStatus(what, formTimeout, cond)
}

// waitRunning waits until the group is running.
func (p *systemdTest) waitRunning() cluster.Status {
	p.Helper()
	return p.waitForStatus("web runs on node1", func(s cluster.Status) bool {
		return s.Group("web").Owner == "node1" && s.Group("web").State == "running"
	})
}

// checkWatchdogArmed waits until status reports a watchdog bound and the kernel reports the watchdog as active.
// It then checks the bound, and that systemd holds one descriptor of the device. It queries the kernel because
// arming the watchdog is not recorded in the Raft log again unless something else changes too.
func (p *systemdTest) checkWatchdogArmed() {
	p.Helper()
	var st struct {
		Nodes []struct {
			Watchdog *struct {
				Held     bool   `json:"held"`
				BoundSum string `json:"bound_sum"`
			} `json:"watchdog"`
		} `json:"nodes"`
	}
	var b []byte
	for end := time.Now().Add(formTimeout); ; time.Sleep(pollInterval) {
		var err error
		if b, err = p.get(p.m, "/v1/status"); err == nil {
			p.must(json.Unmarshal(b, &st))
			if w := st.Nodes[0].Watchdog; w != nil && w.BoundSum != "" && p.sh("cat /sys/class/watchdog/watchdog0/state") == "active" {
				break
			}
		}
		if time.Now().After(end) {
			p.Fatalf("the watchdog is not armed and held as it should be: %s", b)
		}
	}
	const terms = "(3 x " // The factor is 3 whether or not PID 1 keeps the descriptor.
	if sum := st.Nodes[0].Watchdog.BoundSum; !strings.Contains(sum, terms) {
		p.Errorf("the bound is %s, want %s...", sum, terms)
	}
	if got := p.unitProperty("NFileDescriptorStore") + " " + p.sh("ls -l /proc/1/fd | grep -c /dev/watchdog || true"); got != "1 1" {
		p.Errorf("descriptors in systemd's store, and of pid 1 on the watchdog: %s, want 1 1", got)
	}
}

// A daemonSnapshot holds the identifiers that a step either must change or must preserve.
type daemonSnapshot struct {
	pid, incarnation, boot string
	epoch                  uint64
	webPID                 string // the main process of the managed unit
	takenAt                int64
}

func (p *systemdTest) snapshot() daemonSnapshot {
	p.Helper()
	st := p.waitRunning()
	return daemonSnapshot{p.unitProperty("MainPID"), fmt.Sprint(st.NodeNamed("node1").Incarnation), p.m.BootID(), st.Group("web").Epoch, p.sh("systemctl show web -P MainPID"), check.Now()}
}

// testKill kills the daemon, and checks that systemd restarts it immediately. The new daemon must get the
// watchdog descriptor back and adopt the running group under the same epoch. The client must see no outage, and
// the kernel must not see the watchdog being closed.
func (p *systemdTest) testKill() {
	was := p.snapshot()
	restarts := atoi(p.T, p.unitProperty("NRestarts"))
	p.sh("kill -9 %s", was.pid)
	p.waitForStatus("the daemon is back", func(s cluster.Status) bool {
		return fmt.Sprint(s.NodeNamed("node1").Incarnation) != was.incarnation && s.Group("web").State == "running"
	})
	got := p.snapshot()
	if got.pid == was.pid || got.epoch != was.epoch || got.boot != was.boot || got.webPID != was.webPID {
		p.Errorf("before the kill %+v, after it %+v: another daemon, the same epoch, boot and process of the unit", was, got)
	}
	if n := atoi(p.T, p.unitProperty("NRestarts")); n != restarts+1 {
		p.Errorf("systemd restarted it %d times, want once", n-restarts)
	}
	p.checkWatchdogCloses()
	p.checkWatchdogArmed()
	p.measureRestart()
	p.checkNoOutage("kill -9 under systemd", was.takenAt)
}

// measureRestart records the time from the daemon's death until it was ready again, during which nothing fed
// the watchdog. It uses the machine's own clock.
func (p *systemdTest) measureRestart() {
	p.Helper()
	ready, err := strconv.ParseInt(p.unitProperty("ActiveEnterTimestampMonotonic"), 10, 64)
	death, err2 := strconv.ParseInt(p.unitProperty("ActiveExitTimestampMonotonic"), 10, 64)
	if err != nil || err2 != nil || ready <= death {
		p.Fatalf("systemd's times: dead at %d, ready at %d: %v, %v", death, ready, err, err2)
	}
	p.recordMeasurement("from the death of the daemon to READY", time.Duration(ready-death)*time.Microsecond)
}

// checkWatchdogCloses checks that the kernel has seen the running watchdog closed exactly wantCloses times.
func (p *systemdTest) checkWatchdogCloses() {
	p.Helper()
	if n := strings.Count(p.m.ConsoleOutput(), uncleanCloseMessage); n != p.wantCloses {
		p.Errorf("the kernel says %d times %q, want %d: the last descriptor was closed", n, uncleanCloseMessage, p.wantCloses)
	}
}

// testReload checks that a reload replaces the program in place, and preserves the process ID, the epoch and
// the watchdog descriptor.
func (p *systemdTest) testReload() {
	was := p.snapshot()
	p.sh("systemctl reload picket")
	p.waitForStatus("the daemon is replaced", func(s cluster.Status) bool {
		return fmt.Sprint(s.NodeNamed("node1").Incarnation) != was.incarnation && s.Group("web").State == "running"
	})
	if got := p.snapshot(); got.pid != was.pid || got.epoch != was.epoch || got.boot != was.boot || got.webPID != was.webPID {
		p.Errorf("before the reload %+v, after it %+v: the same daemon, epoch, boot and process of the unit", was, got)
	}
	p.checkWatchdogCloses()
	p.checkWatchdogArmed()
	p.checkNoOutage("reload under systemd", was.takenAt)
}

// testRestart checks a clean stop and start. The group is stopped in between, so it must run under a new epoch.
func (p *systemdTest) testRestart() {
	was := p.snapshot()
	p.sh("systemctl restart picket")
	p.waitForStatus("the group runs again", func(s cluster.Status) bool {
		return s.Group("web").Epoch > was.epoch && s.Group("web").State == "running"
	})
	if got := p.snapshot(); got.pid == was.pid || got.boot != was.boot {
		p.Errorf("before the restart %+v, after it %+v", was, got)
	}
	p.checkWatchdogCloses()
	p.checkWatchdogArmed()
}

// testStop checks that a clean stop releases the resources, empties the file descriptor store and stops the
// watchdog.
func (p *systemdTest) testStop() {
	p.sh("systemctl start picket")
	p.waitRunning()
	boot := p.m.BootID()
	p.sh("systemctl stop picket")
	if got := p.unitProperty("ActiveState") + " " + p.unitProperty("Result") + " " + p.unitProperty("NFileDescriptorStore"); got != "inactive success 0" {
		p.Errorf("after the stop: %s, want inactive success 0", got)
	}
	if got := p.sh("cat /sys/class/watchdog/watchdog0/state; ls -l /proc/1/fd | grep -c /dev/watchdog || true; ip addr show dev eth0 | grep -c %s || true; systemctl show web -P ActiveState; cat /sys/fs/cgroup/system.slice/web.service/cgroup.procs 2>/dev/null | grep -c . || true", vip); got != "inactive\n0\n0\ninactive\n0" {
		p.Errorf("after the stop the watchdog, pid 1's descriptors of it, the address, the unit, its processes: %q", got)
	}
	p.checkWatchdogCloses()
	if p.m.BootID() != boot {
		p.Error("the machine was reset")
	}
}
