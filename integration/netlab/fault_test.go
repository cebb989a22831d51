//go:build integration

package netlab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/wait"
)

// udpReaches reports whether a datagram from one node reaches addr on another. If the datagram is expected,
// udpReaches waits for as long as the listener does, so that a slow machine cannot make it seem lost.
func udpReaches(t *testing.T, l *Lab, from, to, addr string, expected bool) bool {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan bool, 1)
	go func() {
		out, err := l.Run(ctx, to, "picket", "stub-hear", addr)
		done <- err == nil && strings.Contains(out.Stdout, "heard hello")
	}()
	wait.Until(t, 10*time.Second, "the listener is there", func() bool {
		return strings.Contains(mustRun(t, l, to, "ss", "-uln").Stdout, addr)
	})
	for range 3 {
		mustRun(t, l, from, "picket", "stub-send", addr)
	}
	if expected {
		return <-done
	}
	select {
	case ok := <-done:
		return ok
	case <-time.After(300 * time.Millisecond):
		return false
	}
}

// TestCutOneWay checks that a cut blocks only its link and direction, keeps the carrier and persists across a
// reboot, and that CutCarrier and Heal work.
func TestCutOneWay(t *testing.T) {
	l := startLab(t)
	const a, b = "192.168.60.11:4000", "192.168.60.12:4000"
	// Fill the neighbour caches first. Otherwise the cut would block ARP and so affect both directions.
	if !ping(t, l, "node1", "192.168.60.12") {
		t.Fatal("node1 cannot reach node2 before any fault is injected")
	}
	for _, c := range []struct {
		d              Direction
		sends, listens bool
	}{{Out, false, true}, {In, true, false}, {Both, false, false}} {
		must(t, l.Cut(t.Context(), "node1", LinkPublic, c.d))
		if got := udpReaches(t, l, "node1", "node2", b, c.sends); got != c.sends {
			t.Errorf("cut %s: node1 can send = %v, want the opposite", c.d, got)
		}
		if got := udpReaches(t, l, "node2", "node1", a, c.listens); got != c.listens {
			t.Errorf("cut %s: node1 can receive = %v, want the opposite", c.d, got)
		}
	}
	if !ping(t, l, "node1", "10.10.10.12") {
		t.Error("cutting eth0 also blocked eth1")
	}
	if out := mustRun(t, l, "node1", "cat", "/sys/class/net/eth0/carrier").Stdout; out != "1\n" {
		t.Errorf("carrier after a cut = %q, want 1", out)
	}
	must(t, l.SetPower(t.Context(), "node1", false))
	must(t, l.SetPower(t.Context(), "node1", true))
	if ping(t, l, "node1", "192.168.60.12") {
		t.Error("a reboot removed the cut")
	}
	must(t, l.Heal(t.Context(), "node1", LinkPublic))
	if cuts := nodeStatus(t, l, "node1").Cuts; len(cuts) != 0 {
		t.Errorf("cuts after Heal = %+v, want none", cuts)
	}
	// The kernel retries a failed neighbour lookup only after a second.
	wait.Until(t, 10*time.Second, "heal heals", func() bool { return ping(t, l, "node1", "192.168.60.12") })
	must(t, l.CutCarrier(t.Context(), "node1", LinkHeartbeat))
	wait.Until(t, 10*time.Second, "the carrier goes", func() bool {
		return mustRun(t, l, "node1", "cat", "/sys/class/net/eth1/carrier").Stdout == "0\n"
	})
	must(t, l.Heal(t.Context(), "", ""))
	wait.Until(t, 10*time.Second, "the carrier comes back", func() bool { return ping(t, l, "node1", "10.10.10.12") })
	for _, bad := range [][2]string{{"node1", "eth7"}, {"nodeX", "eth0"}} {
		if err := l.Cut(t.Context(), bad[0], bad[1], Both); err == nil {
			t.Errorf("cut %v was accepted", bad)
		}
	}
}

// TestPowerOffEndsEveryProcess checks that powering off a node kills even orphaned processes and makes the node
// unreachable.
func TestPowerOffEndsEveryProcess(t *testing.T) {
	l := startLab(t)
	if out := mustRun(t, l, "node1", "picket", "stub-orphans"); out.Code != 0 {
		t.Fatal(out.Stderr)
	}
	mark := "orphan\x00stub-daemon"
	wait.Until(t, 10*time.Second, "the orphan runs", func() bool { return countHostProcesses(mark) == 1 })
	must(t, l.SetPower(t.Context(), "node1", false))
	// Do not poll: Power guarantees that every process has exited when it returns.
	if n := countHostProcesses(mark); n != 0 {
		t.Errorf("%d processes of a powered-off node are still running", n)
	}
	if ping(t, l, "node2", "192.168.60.11") {
		t.Error("a powered-off node answers pings")
	}
}

// countHostProcesses counts the processes on the host whose command line starts with cmdline.
func countHostProcesses(cmdline string) int {
	list, _ := os.ReadDir("/proc")
	n := 0
	for _, e := range list {
		b, err := os.ReadFile("/proc/" + e.Name() + "/cmdline")
		if err == nil && strings.HasPrefix(string(b), cmdline) {
			n++
		}
	}
	return n
}

// TestDaemonSignals checks pausing, resuming, killing, starting and stopping the daemon.
func TestDaemonSignals(t *testing.T) {
	l := startLab(t)
	ctx := t.Context()
	wait.Until(t, 10*time.Second, "the daemon runs", func() bool { return nodeStatus(t, l, "node1").Daemon == daemonRunning })
	wait.Until(t, 10*time.Second, "the daemon speaks", func() bool { b, err := os.ReadFile(nodeStatus(t, l, "node1").Log); return err == nil && len(b) > 0 })
	must(t, l.PauseDaemon(ctx, "node1"))
	n := nodeStatus(t, l, "node1")
	if n.Daemon != daemonPaused || processState(t, l, n.DaemonPID) != "T" {
		t.Errorf("node status = %+v, process state = %s; want a paused daemon in state T", n, processState(t, l, n.DaemonPID))
	}
	must(t, l.ResumeDaemon(ctx, "node1"))
	if n := nodeStatus(t, l, "node1"); n.Daemon != daemonRunning || processState(t, l, n.DaemonPID) == "T" {
		t.Errorf("resumed: %+v", n)
	}
	must(t, l.Kill(ctx, "node1"))
	if n := nodeStatus(t, l, "node1"); n.Daemon != daemonStopped {
		t.Errorf("killed: %+v", n)
	}
	if err := l.Kill(ctx, "node1"); err == nil || !strings.Contains(err.Error(), "start node1") {
		t.Errorf("Kill of a stopped daemon = %v, want an error that suggests start node1", err)
	}
	log := func() string {
		b, err := os.ReadFile(nodeStatus(t, l, "node1").Log)
		must(t, err)
		return string(b)
	}
	must(t, l.StartDaemon(ctx, "node1"))
	wait.Until(t, 10*time.Second, "the daemon handles signals", func() bool { return strings.Count(log(), "daemon up") == 2 })
	must(t, l.StopDaemon(ctx, "node1"))
	if got := log(); strings.Count(got, "daemon up") != 2 || strings.Count(got, "daemon down") != 1 {
		t.Errorf("daemon log = %q, want 2 starts and 1 stop", got)
	}
}

// TestStartAfterKill checks that the lab regards the daemon as stopped as soon as Kill returns, so that an
// immediate StartDaemon starts a new one.
func TestStartAfterKill(t *testing.T) {
	l := startLab(t)
	must(t, l.StartDaemon(t.Context(), "node1"))
	for starts := nodeStatus(t, l, "node1").Starts; starts < 100; starts++ {
		must(t, l.Kill(t.Context(), "node1"))
		must(t, l.StartDaemon(t.Context(), "node1"))
		if n := nodeStatus(t, l, "node1"); n.Starts != starts+1 {
			t.Fatalf("Starts was %d; status after a kill and a start = %+v, want one more start", starts, n)
		}
	}
}

func processState(t *testing.T, l *Lab, pid int) string {
	t.Helper()
	list, err := l.Processes(t.Context(), "node1")
	must(t, err)
	for _, p := range list {
		if p.PID == pid {
			return p.State
		}
	}
	return ""
}

func TestDaemonIsRestarted(t *testing.T) {
	l := startLab(t, func(o *Options) { o.RestartDaemon = 20 * time.Millisecond })
	wait.Until(t, 10*time.Second, "the daemon runs", func() bool { return nodeStatus(t, l, "node2").Daemon == daemonRunning })
	must(t, l.Kill(t.Context(), "node2"))
	wait.Until(t, 10*time.Second, "it runs again", func() bool { n := nodeStatus(t, l, "node2"); return n.Daemon == daemonRunning && n.Starts == 2 })
}

// TestRebootEndsOnlyTheNode checks that reboot(2) on a node restarts or halts that node, and that the power
// record shows it.
func TestRebootEndsOnlyTheNode(t *testing.T) {
	l := startLab(t)
	old := nodeStatus(t, l, "node2").Boot
	_, _ = l.Run(t.Context(), "node2", "picket", "stub-reboot") // the node goes down before it can reply
	wait.Until(t, 10*time.Second, "the node boots again", func() bool { n := nodeStatus(t, l, "node2"); return n.Power == "on" && n.Boot != old })
	_, _ = l.Run(t.Context(), "node2", "picket", "stub-reboot", "halt")
	wait.Until(t, 10*time.Second, "the node stays off", func() bool { return nodeStatus(t, l, "node2").Power == "off" })
	must(t, l.SetPower(t.Context(), "node2", true))
	h, err := l.History(t.Context())
	must(t, err)
	var kinds []string
	for _, r := range h.Records {
		if r.Stream == check.StreamPower && r.Node == "node2" {
			kinds = append(kinds, r.Kind+"/"+r.Source)
		}
	}
	if got := strings.Join(kinds, " "); got != "boot/lab reset/self boot/self halt/self boot/lab" {
		t.Errorf("power events = %s, want boot/lab reset/self boot/self halt/self boot/lab", got)
	}
}

func runIpmitool(t *testing.T, l *Lab, from string, target int, args ...string) (string, error) {
	t.Helper()
	argv := append([]string{"ipmitool", "-I", "lanplus", "-C", "17", "-N", "1", "-R", "1", "-H", Addr(target, LinkBMC).String(),
		"-U", BMCUser, "-f", fmt.Sprintf("/etc/picket/node%d.bmc", target+1)}, args...)
	out, err := l.Run(t.Context(), from, argv...)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("code %d: %s", out.Code, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout), err
}

// TestBMC checks with ipmitool that a node's BMC switches the node, obeys its faults, loses power with the node
// and keeps its event log.
func TestBMC(t *testing.T) {
	if _, err := findTool("ipmitool"); err != nil {
		t.Skip("needs ipmitool: not installed")
	}
	l := startLab(t)
	ctx := t.Context()
	status := func(want string) func() bool {
		return func() bool {
			s, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "status")
			return err == nil && s == "Chassis Power is "+want
		}
	}
	if !status("on")() {
		s, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "status")
		t.Fatalf("status: %q, %v", s, err)
	}
	old := nodeStatus(t, l, "node1").Boot
	if _, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "off"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, 10*time.Second, "off is read back", status("off"))
	if n := nodeStatus(t, l, "node1"); n.Power != "off" {
		t.Errorf("the BMC reports off, but the lab reports %s", n.Power)
	}
	if _, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "on"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, 10*time.Second, "the node boots", func() bool { n := nodeStatus(t, l, "node1"); return n.Power == "on" && n.Boot != old })

	must(t, l.SetBMCFaults(ctx, "node1", bmcsim.Faults{LieOK: true}))
	old = nodeStatus(t, l, "node1").Boot
	if _, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "off"); err != nil {
		t.Errorf("power off on a BMC that fakes success = %v, want nil", err)
	}
	if n := nodeStatus(t, l, "node1"); n.Boot != old {
		t.Error("a BMC that only fakes success executed the power command")
	}
	must(t, l.SetBMCFaults(ctx, "node1", bmcsim.Faults{}))

	must(t, l.FillEventLog(ctx, "node1", 3))
	must(t, l.UnplugPower(ctx, "node1"))
	if n := nodeStatus(t, l, "node1"); n.Power != "unplugged" || n.Faults != nil {
		t.Errorf("unplugged: %+v", n)
	}
	if s, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "status"); err == nil {
		t.Errorf("a BMC without power answered %q", s)
	}
	if err := l.SetPower(ctx, "node1", true); err == nil || !strings.Contains(err.Error(), "plug node1") {
		t.Errorf("power on with the power cable unplugged = %v, want an error that suggests plug node1", err)
	}
	must(t, l.PlugPower(ctx, "node1"))
	wait.Until(t, 10*time.Second, "node and BMC are back", func() bool { return nodeStatus(t, l, "node1").Power == "on" && status("on")() })
	if s, err := runIpmitool(t, l, "node2", 0, "sel", "list"); strings.Count(s, "Temperature") != 3 {
		t.Errorf("event log after the power cable was unplugged = %q, %v; want 3 temperature events", s, err)
	}
	must(t, l.ClearEventLog(ctx, "node1"))
	if s, err := runIpmitool(t, l, "node2", 0, "sel", "info"); !strings.Contains(s, "Entries          : 0") {
		t.Errorf("event log after clearing = %q, %v; want 0 entries", s, err)
	}
	must(t, l.Cut(ctx, "node1", LinkBMC, Both))
	if s, err := runIpmitool(t, l, "node2", 0, "chassis", "power", "status"); err == nil {
		t.Errorf("a BMC behind a cut cable answered %q", s)
	}
}

// TestObservers moves a VIP manually and checks that the checker accepts correct failovers and detects a split
// brain.
func TestObservers(t *testing.T) {
	for _, c := range []struct{ name, vip, length string }{
		{"IPv4", "192.168.60.200", "/24"},
		{"IPv6", "fd00:60::200", "/64"},
	} {
		t.Run(c.name, func(t *testing.T) { testObservers(t, netip.MustParseAddr(c.vip), c.length) })
	}
}

func testObservers(t *testing.T, vip netip.Addr, prefixLen string) {
	flags := []string{"dev", "eth0"}
	if vip.Is6() {
		flags = append(flags, "nodad")
	}
	l := startLab(t, func(o *Options) { o.VIPs = []netip.Addr{vip} })
	add := func(n string) {
		t.Helper()
		if out := mustRun(t, l, n, append([]string{"ip", "addr", "add", vip.String() + prefixLen}, flags...)...); out.Code != 0 {
			t.Fatal(out.Stderr)
		}
	}
	answered := func(want string) func() bool {
		return func() bool {
			h, err := l.History(t.Context())
			must(t, err)
			for i := len(h.Records) - 1; i >= 0; i-- {
				if r := h.Records[i]; r.Stream == check.StreamARP {
					return len(r.MACs) > 0 && h.MACs[r.MACs[0]] == want && lastSeenOn(h, want)
				}
			}
			return false
		}
	}
	add("node1")
	wait.Until(t, 10*time.Second, "node1 answers", answered("node1"))
	mustRun(t, l, "node1", "ip", "addr", "del", vip.String()+prefixLen, "dev", "eth0")
	add("node2")
	wait.Until(t, 10*time.Second, "node2 answers", answered("node2"))
	must(t, l.SetPower(t.Context(), "node2", false)) // node2 goes down while it holds the address
	add("node3")
	wait.Until(t, 10*time.Second, "node3 answers", answered("node3"))
	h, err := l.History(t.Context())
	must(t, err)
	if r := check.Run(h, check.Options{}); !r.OK() || r.MaxOwners != 1 || r.Failovers != 2 {
		var b strings.Builder
		_ = r.Write(&b)
		t.Errorf("the checker rejected a valid history (%d failovers):\n%s", r.Failovers, b.String())
	}
	add("node1") // split brain: node3 still has the address
	wait.Until(t, 10*time.Second, "two hosts answer one probe", func() bool {
		h, err = l.History(t.Context())
		must(t, err)
		return !check.Run(h, check.Options{}).OK()
	})
	wait.Until(t, 10*time.Second, "every oracle saw it", func() bool {
		h, err = l.History(t.Context())
		must(t, err)
		rules := make(map[string]bool)
		r := check.Run(h, check.Options{})
		for _, v := range r.Violations {
			rules[v.Rule] = true
		}
		return r.MaxOwners == 2 && rules[check.RuleTwoOwners] && rules[check.RuleTwoMACs] && rules[check.RuleLock]
	})
}

// TestOverlapIsSeenBetweenPolls checks that the owner's agent looks when its address appears on another node, although no poll is due.
func TestOverlapIsSeenBetweenPolls(t *testing.T) {
	const vip = "192.168.60.200"
	l := startLab(t, func(o *Options) { o.VIPs, o.EchoEvery = []netip.Addr{netip.MustParseAddr(vip)}, time.Hour })
	change := func(node, verb, kind string) (h check.History) {
		mustRun(t, l, node, "ip", "addr", verb, vip+"/24", "dev", "eth0")
		wait.Until(t, 10*time.Second, "the agent on "+node+" reports the change", func() bool {
			var err error
			h, err = l.History(t.Context())
			must(t, err)
			return slices.ContainsFunc(h.Records, func(r check.Record) bool { return r.Node == node && r.Kind == kind })
		})
		return h
	}
	// The kernel's changes to its IPv6 addresses would wake the agent too.
	mustRun(t, l, "node1", "sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
	change("node1", "add", check.KindLocked)
	time.Sleep(100 * time.Millisecond) // An agent reports an address at most every 50 ms.
	change("node2", "add", check.KindBusy)
	wait.Until(t, 10*time.Second, "the agent on node1 looks again", func() bool {
		h, err := l.History(t.Context())
		must(t, err)
		i := slices.IndexFunc(h.Records, func(r check.Record) bool { return r.Node == "node2" && r.Kind == check.KindAcquire })
		return slices.ContainsFunc(h.Records, func(r check.Record) bool {
			return r.Node == "node1" && r.Kind == check.KindWrite && r.From > h.Records[i].To
		})
	})
	r := check.Run(change("node1", "del", check.KindRelease), check.Options{})
	if !slices.ContainsFunc(r.Violations, func(v check.Violation) bool { return v.Rule == check.RuleTwoOwners }) {
		t.Errorf("the overlap is not reported: %s", r.Summary())
	}
}

// lastSeenOn reports whether the newest record of the address agents came from the named node.
func lastSeenOn(h check.History, name string) bool {
	for i := len(h.Records) - 1; i >= 0; i-- {
		if r := h.Records[i]; r.Stream == check.StreamWriter {
			return r.Node == name
		}
	}
	return false
}
