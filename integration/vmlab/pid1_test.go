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

// soloFile is the cluster file of one machine: a unit, an address, and a watchdog that is taken as evidence.
const soloFile = `cluster: demo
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

// pid1 is a machine with Debian's systemd as pid 1, and a cluster of its own on it.
type pid1 struct {
	*story
	m *Machine
	// keeps: this systemd keeps descriptors over a stop and a failure (FileDescriptorStorePreserve, systemd 254).
	keeps bool
	// closes is how often the watchdog was closed while it ran, as is meant to be.
	closes int
}

// TestSystemd plays the life of picket.service, and of a unit that picket runs, under a real systemd: started by it,
// killed and stopped with the machine's watchdog armed; with make vm reloaded, restarted, with the machine shut down in
// order, and killed for good as well.
func TestSystemd(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 12*time.Minute)
	defer cancel()
	if shared.why == nil && shared.noDistro != nil {
		t.Skip(shared.noDistro)
	}
	l := startWith(t, ctx, func(o *Options) { o.Names, o.Distro = []string{"node1"}, &shared.distro })
	major, _, _ := strings.Cut(shared.distro.Systemd, ".")
	p := &pid1{story: &story{stage: &stage{ctx: ctx, l: l}, name: "systemd", begin: check.Now()}, m: l.Machines[0], keeps: atoi(t, major) >= 254}
	t.Logf("systemd %s of Debian %s; it keeps descriptors over a stop: %t", shared.distro.Systemd, shared.distro.Suite, p.keeps)
	stall.Report(t)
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
		{"boot", p.boots},
		{"picket init", p.founds},
		{"units that must not be started", p.refused},
		{"the unit", p.runsUnit},
		{"kill -9", p.killed},
		{"systemctl daemon-reexec", p.reexecs},
		{"systemctl reload", p.reloads},
		{"systemctl restart", p.restarts},
		{"systemctl reboot", p.reboots},
		{"kill -9 for good", p.dies},
		{"systemctl stop", p.stops},
	} {
		began := time.Now()
		step.run()
		if t.Failed() {
			t.Fatalf("the step %q failed", step.name)
		}
		t.Logf("%s: %v", step.name, time.Since(began).Round(100*time.Millisecond))
	}
}

// sh runs a line of shell in the machine.
func (p *pid1) sh(format string, args ...any) string {
	p.Helper()
	a, err := p.m.Do(p.ctx, proto.Request{Argv: []string{"sh", "-c", fmt.Sprintf(format, args...)}, TimeoutMS: (2 * time.Minute).Milliseconds()})
	if err != nil || a.Exit != 0 {
		p.Fatalf("%s: %v, exit %d: %s%s", fmt.Sprintf(format, args...), err, a.Exit, a.Out, a.Err)
	}
	return strings.TrimSpace(string(a.Out))
}

// unit is one property of picket.service.
func (p *pid1) unit(property string) string {
	p.Helper()
	return p.sh("systemctl show picket -P %s", property)
}

func (p *pid1) boots() {
	p.Helper()
	if got := p.sh("cat /proc/1/comm; systemctl is-system-running --wait || systemctl --failed --no-legend --plain"); got != "systemd\nrunning" {
		p.Fatalf("pid 1 says %q, want systemd, running", got)
	}
}

// founds makes a cluster as an administrator does, and nothing else: init installs, enables and starts the unit.
func (p *pid1) founds() {
	p.Helper()
	a := picket(p.T, p.ctx, p.m, "init", "--name", "node1", "--cluster", "demo", "--link", "eth0="+Addr(0, Public).String(), "--link", "eth1="+Addr(0, Heartbeat).String())
	if a.Exit != 0 || !strings.Contains(string(a.Out), "picket.service is enabled and running") {
		p.Fatalf("picket init: exit %d: %s%s", a.Exit, a.Out, a.Err)
	}
	if got := p.unit("Type") + " " + p.unit("ActiveState") + " " + p.unit("UnitFileState"); got != "notify active enabled" {
		p.Fatalf("picket.service is %s", got)
	}
	// One core under TCG is all that the machine has: a daemon in the realtime class would keep systemd waiting.
	p.sh("sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml && grep -q '^realtime: off' /etc/picket/node.yaml && systemctl restart picket")
	p.wait("a leader", func(s cluster.Status) bool { return s.Leader == "node1" && s.Quorum.OK })
	write(p.T, p.ctx, p.m, "/tmp/cluster.yaml", soloFile, 0o600)
}

// command runs picket, again while there is no leader.
func (p *pid1) command(args ...string) {
	p.Helper()
	a := picket(p.T, p.ctx, p.m, args...)
	for end := time.Now().Add(formLimit); a.Exit == 3 && time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		a = picket(p.T, p.ctx, p.m, args...)
	}
	if a.Exit != 0 {
		p.Fatalf("picket %v: exit %d: %s%s", args, a.Exit, a.Out, a.Err)
	}
}

func (p *pid1) wait(what string, is func(cluster.Status) bool) cluster.Status {
	p.Helper()
	return p.await(what, formLimit, is)
}

// well waits until the group runs.
func (p *pid1) well() cluster.Status {
	p.Helper()
	return p.wait("web runs on node1", func(s cluster.Status) bool {
		return s.Group("web").Owner == "node1" && s.Group("web").State == "running"
	})
}

// guarded waits until the kernel says that the watchdog runs and status that pid 1 holds it as well, where this systemd
// keeps it whatever happens, and compares with what systemd and the kernel say. (That it is armed is not told to the
// log anew where nothing else changes with it.)
func (p *pid1) guarded() {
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
	for end := time.Now().Add(formLimit); ; time.Sleep(pollEvery) {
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
	const terms = "(3 x " // whatever PID 1 keeps
	if sum := st.Nodes[0].Watchdog.BoundSum; !strings.Contains(sum, terms) {
		p.Errorf("the bound is %s, want %s...", sum, terms)
	}
	if got := p.unit("NFileDescriptorStore") + " " + p.sh("ls -l /proc/1/fd | grep -c /dev/watchdog || true"); got != "1 1" {
		p.Errorf("descriptors in systemd's store, and of pid 1 on the watchdog: %s, want 1 1", got)
	}
}

// life is what must change, or must not.
type lifeOf struct {
	pid, incarnation, boot string
	epoch                  uint64
	web                    string // the main process of the unit that the group runs
	began                  int64
}

func (p *pid1) now() lifeOf {
	p.Helper()
	st := p.well()
	return lifeOf{p.unit("MainPID"), fmt.Sprint(st.NodeNamed("node1").Incarnation), p.m.Boot(), st.Group("web").Epoch, p.sh("systemctl show web -P MainPID"), check.Now()}
}

// killed: the daemon is killed. systemd starts it again at once; it gets the watchdog's descriptor back, takes up the
// group that runs, under the same epoch, and the client notices nothing. The kernel saw no close.
func (p *pid1) killed() {
	was := p.now()
	restarts := atoi(p.T, p.unit("NRestarts"))
	p.sh("kill -9 %s", was.pid)
	p.wait("the daemon is back", func(s cluster.Status) bool {
		return fmt.Sprint(s.NodeNamed("node1").Incarnation) != was.incarnation && s.Group("web").State == "running"
	})
	is := p.now()
	if is.pid == was.pid || is.epoch != was.epoch || is.boot != was.boot || is.web != was.web {
		p.Errorf("before the kill %+v, after it %+v: another daemon, the same epoch, boot and process of the unit", was, is)
	}
	if n := atoi(p.T, p.unit("NRestarts")); n != restarts+1 {
		p.Errorf("systemd restarted it %d times, want once", n-restarts)
	}
	p.unclosed()
	p.guarded()
	p.back()
	p.calm("kill -9 under systemd", was.began)
}

// back measures, on the machine's own clock, how long nobody fed the watchdog: from the death of the daemon until it
// was there again.
func (p *pid1) back() {
	p.Helper()
	ready, err := strconv.ParseInt(p.unit("ActiveEnterTimestampMonotonic"), 10, 64)
	death, err2 := strconv.ParseInt(p.unit("ActiveExitTimestampMonotonic"), 10, 64)
	if err != nil || err2 != nil || ready <= death {
		p.Fatalf("systemd's times: dead at %d, ready at %d: %v, %v", death, ready, err, err2)
	}
	p.figure("from the death of the daemon to READY", time.Duration(ready-death)*time.Microsecond)
}

// unclosed demands that the kernel never saw the watchdog closed while it ran.
func (p *pid1) unclosed() {
	p.Helper()
	if n := strings.Count(p.m.Console(), notified); n != p.closes {
		p.Errorf("the kernel says %d times %q, want %d: the last descriptor was closed", n, notified, p.closes)
	}
}

// reloads: the program is replaced in place: the same process, epoch and descriptor.
func (p *pid1) reloads() {
	was := p.now()
	p.sh("systemctl reload picket")
	p.wait("the daemon is replaced", func(s cluster.Status) bool {
		return fmt.Sprint(s.NodeNamed("node1").Incarnation) != was.incarnation && s.Group("web").State == "running"
	})
	if is := p.now(); is.pid != was.pid || is.epoch != was.epoch || is.boot != was.boot || is.web != was.web {
		p.Errorf("before the reload %+v, after it %+v: the same daemon, epoch, boot and process of the unit", was, is)
	}
	p.unclosed()
	p.guarded()
	p.calm("reload under systemd", was.began)
}

// restarts: a clean stop and a start: the group was stopped, so it runs under another epoch.
func (p *pid1) restarts() {
	was := p.now()
	p.sh("systemctl restart picket")
	p.wait("the group runs again", func(s cluster.Status) bool {
		return s.Group("web").Epoch > was.epoch && s.Group("web").State == "running"
	})
	if is := p.now(); is.pid == was.pid || is.boot != was.boot {
		p.Errorf("before the restart %+v, after it %+v", was, is)
	}
	p.unclosed()
	p.guarded()
}

// stops: a clean stop leaves nothing: no address, no descriptor in the store, a watchdog that stands still.
func (p *pid1) stops() {
	p.sh("systemctl start picket")
	p.well()
	boot := p.m.Boot()
	p.sh("systemctl stop picket")
	if got := p.unit("ActiveState") + " " + p.unit("Result") + " " + p.unit("NFileDescriptorStore"); got != "inactive success 0" {
		p.Errorf("after the stop: %s, want inactive success 0", got)
	}
	if got := p.sh("cat /sys/class/watchdog/watchdog0/state; ls -l /proc/1/fd | grep -c /dev/watchdog || true; ip addr show dev eth0 | grep -c %s || true; systemctl show web -P ActiveState; cat /sys/fs/cgroup/system.slice/web.service/cgroup.procs 2>/dev/null | grep -c . || true", vip); got != "inactive\n0\n0\ninactive\n0" {
		p.Errorf("after the stop the watchdog, pid 1's descriptors of it, the address, the unit, its processes: %q", got)
	}
	p.unclosed()
	if p.m.Boot() != boot {
		p.Error("the machine was reset")
	}
}
