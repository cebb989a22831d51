//go:build vm

package vmlab

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// The Debian suites whose kernels have and lack the tcx hook.
const (
	suiteWithTCX    = "trixie"   // Linux 6.12
	suiteWithoutTCX = "bookworm" // Linux 6.1
)

// longLifetime gives addresses a lifetime of a minute, so that a test can tell it from the deadline without a stopwatch.
const longLifetime = "{profile: cautious, retry: 55s, lease: 90s}"

func expiryConfig(timing string, nodes ...string) string {
	return "cluster: demo\nquarantine: off\ntiming: " + timing + "\nheartbeat: {interval: 500ms, warn: 2s, dead: 4s}\n" +
		"nodes: {" + strings.Join(nodes, ": {}, ") + ": {}}\ngroups:\n  web:\n    nodes: [" + strings.Join(nodes, ", ") + "]\n" +
		"    proof: expiry\n    resources:\n      - ip: " + vip + "/24\n        interface: eth0\n"
}

// startDeadlineLab starts a lab with the kernel of a suite. It passes change a distribution that has network tools.
func startDeadlineLab(t *testing.T, suite string, change func(*Options, Distro)) *scenario {
	ctx, cancel := context.WithTimeout(context.Background(), 12*time.Minute)
	t.Cleanup(cancel)
	l := startLabWith(t, ctx, func(o *Options) {
		distro, err := FindOrFetchDistro(ctx, fixtures.cache, os.Getenv(suiteEnv), networkPackages...)
		if err == nil {
			o.Kernel, err = FindOrFetchSuiteKernel(ctx, fixtures.cache, suite)
		}
		if err != nil {
			t.Skip(err)
		}
		t.Logf("Linux %s", o.Kernel.Version)
		o.ProbePorts = true
		change(o, distro)
	})
	return &scenario{T: t, testCluster: &testCluster{ctx: ctx, l: l}, begin: check.Now()}
}

func (s *scenario) answers(node string) bool {
	s.Helper()
	answers, err := s.node(node).Answers(vip)
	for end := time.Now().Add(commandTimeout); err != nil && time.Now().Before(end); time.Sleep(pollInterval) {
		answers, err = s.node(node).Answers(vip) // a network manager may have removed the permanent address for a moment
	}
	s.must(err)
	return answers
}

func (s *scenario) awaitAnswers(node string, want bool) {
	s.Helper()
	for end := time.Now().Add(formTimeout); s.answers(node) != want; time.Sleep(echoInterval) {
		if time.Now().After(end) {
			s.Fatalf("%s answers for the virtual IP: %t, want %t", node, !want, want)
		}
	}
}

func (s *scenario) listsVIP(node string) bool {
	s.Helper()
	a, err := s.node(node).Do(s.ctx, proto.Request{Look: true})
	s.must(err)
	return slices.Contains(a.Sight.Addrs, vip)
}

// assertBlocked checks that the node is silent although it still has the address.
func (s *scenario) assertBlocked(node, when string) {
	s.Helper()
	if answers, listed := s.answers(node), s.listsVIP(node); answers || !listed {
		s.Fatalf("%s: %s answers for the virtual IP: %t; lists it: %t", when, node, answers, listed)
	}
}

// awaitArmed waits until every node has armed its deadline and the group runs, and returns the owner.
func (s *scenario) awaitArmed() string {
	s.Helper()
	owner := s.awaitStatus("every deadline is armed", formTimeout, func(st cluster.Status) bool {
		return st.Group("web").State == "running" &&
			!slices.ContainsFunc(st.Nodes, func(n cluster.Node) bool { return n.State != "online" || !n.AddressDeadline.Armed })
	}).Group("web").Owner
	s.awaitAnswers(owner, true)
	return owner
}

// awaitTakeover waits until another node answers. It does not query the daemons, one of which would not respond.
func (s *scenario) awaitTakeover(from string) {
	s.Helper()
	for end := time.Now().Add(formTimeout / 2); time.Now().Before(end); time.Sleep(echoInterval) {
		if slices.ContainsFunc(s.l.Machines, func(m *Machine) bool { return m.Name != from && s.answers(m.Name) }) {
			return
		}
	}
	s.Fatalf("no node took over from %s", from)
}

// TestAddressFilter runs the tests of the eBPF programs on Debian's kernel, whose verifier may differ from the host's.
func TestAddressFilter(t *testing.T) {
	s := startDeadlineLab(t, suiteWithTCX, func(o *Options, distro Distro) {
		binary := filepath.Join(t.TempDir(), "test")
		buildGuestTests(t, binary, "integration", "../../resources/deadline/addrfilter")
		o.Names, o.VIP, o.Files = []string{"node1"}, netip.Addr{}, map[string]string{"bin/addrfilter.test": binary}
		o.Modules = []string{"veth", "tun", "nf_tables", "sch_ingress", "nft_chain_nat", "nft_nat", "nft_fib_inet", "nf_conntrack_netlink"}
		for _, program := range []string{"usr/bin/ip", "usr/sbin/tc", "usr/sbin/nft", "usr/bin/unshare", "usr/bin/setpriv"} {
			files, err := distro.ProgramFiles(program)
			if err != nil {
				t.Fatal(err)
			}
			maps.Copy(o.Files, files)
		}
	})
	a, err := s.node("node1").Do(s.ctx, proto.Request{Argv: []string{"/bin/addrfilter.test", "-test.v"}, TimeoutMS: formTimeout.Milliseconds()})
	t.Logf("%s%s", a.Out, a.Err)
	if err != nil || a.Exit != 0 || matches(a.Out, "--- SKIP") {
		t.Fatalf("a test failed or was skipped: exit %d, %v", a.Exit, err)
	}
}

// TestAddressDeadline fails over from a frozen daemon, and then shows the documented limit of a paused machine.
func TestAddressDeadline(t *testing.T) {
	s := startDeadlineLab(t, suiteWithTCX, func(*Options, Distro) {})
	defer s.logOnFailure()
	formClusterWith(t, s.ctx, s.l, expiryConfig(longLifetime, "node1", "node2", "node3"))
	old := s.awaitArmed()
	t.Logf("%+v", s.status().NodeNamed(old).AddressDeadline)

	frozen := check.Now()
	mustExec(t, s.ctx, s.node(old), "sh", "-c", "touch /run/no-picket; killall -STOP picket")
	s.awaitTakeover(old)
	s.assertBlocked(old, "after the failover")
	mustExec(t, s.ctx, s.node(old), "sh", "-c", "killall -CONT picket; rm /run/no-picket")
	s.awaitArmed()
	s.measureOutage("frozen daemon", frozen)
	s.checkSafety()

	// QEMU stops the machine's clocks, so the rest of the deadline runs after the pause.
	for _, isolated := range []bool{false, true} {
		old = s.awaitArmed()
		s.must(s.node(old).Pause())
		if isolated {
			s.must(s.l.Cut(old, Public, Both))
			s.must(s.l.Cut(old, Heartbeat, Both))
		}
		s.awaitTakeover(old)
		s.must(s.node(old).Resume())
		resumed := time.Now()
		s.awaitAnswers(old, false)
		t.Logf("after a pause, the former owner answered for %v (isolated: %t)", time.Since(resumed).Round(10*time.Millisecond), isolated)
	}
	s.assertBlocked(old, "after the pause")
}

// TestAddressDeadlineFallback checks that a kernel without tcx fails over by the lifetime, and that doctor reports the reason.
func TestAddressDeadlineFallback(t *testing.T) {
	s := startDeadlineLab(t, suiteWithoutTCX, func(*Options, Distro) {})
	defer s.logOnFailure()
	formClusterWith(t, s.ctx, s.l, expiryConfig("{profile: cautious}", "node1", "node2", "node3"))
	s.assertDoctorExplains("install Linux 6.6 or later")
	s.awaitAnswers("node1", true)
	mustExec(t, s.ctx, s.node("node1"), "sh", "-c", "touch /run/no-picket; killall -KILL picket")
	s.awaitTakeover("node1")
	if s.listsVIP("node1") {
		t.Error("the failover did not wait for the lifetime")
	}
	s.checkSafety()
}

// assertDoctorExplains checks that node1 has no deadline, for the given reason.
func (s *scenario) assertDoctorExplains(why string) {
	s.Helper()
	st := s.awaitStatus("status says: "+why, commandTimeout, func(st cluster.Status) bool {
		d := st.NodeNamed("node1").AddressDeadline
		return !d.Armed && strings.Contains(d.Why, why)
	})
	s.Log(st.NodeNamed("node1").AddressDeadline.Why)
	out := string(runPicket(s.T, s.ctx, s.node("node1"), "doctor").Out)
	if !strings.Contains(strings.Join(strings.Fields(out), " "), why) {
		s.Errorf("doctor does not say %q:\n%s", why, out)
	}
}

// TestAddressDeadlineUnderSystemd freezes a daemon that runs in picket.service, and then restarts the firewall and the
// network managers.
func TestAddressDeadlineUnderSystemd(t *testing.T) {
	s := startDeadlineLab(t, suiteWithTCX, func(o *Options, distro Distro) {
		o.Names, o.Distro, o.Modules = []string{"node1"}, &distro, []string{"nf_tables"}
	})
	p := &systemdTest{scenario: s, m: s.node("node1")}
	p.testBoot()
	p.testInit()
	const dropIn = "/etc/systemd/system/picket.service.d/test.conf"
	own := Addr(0, Public).String() + "/24"
	for path, text := range map[string]string{
		"/tmp/cluster.yaml":                 "single_node: accepted\n" + expiryConfig(longLifetime, "node1"),
		dropIn:                              "[Service]\nSystemCallFilter=~bpf\n",
		"/etc/systemd/network/eth0.network": "[Match]\nName=eth0\n[Network]\nAddress=" + own + "\nIPv6AcceptRA=no\n",
		"/etc/NetworkManager/NetworkManager.conf": "[main]\nplugins=keyfile\ndns=none\nauth-polkit=false\n" +
			"[keyfile]\nunmanaged-devices=*,except:interface-name:eth0\n",
		"/etc/NetworkManager/system-connections/public.nmconnection": "[connection]\nid=public\ntype=ethernet\ninterface-name=eth0\n" +
			"[ipv4]\nmethod=manual\naddress1=" + own + "\n[ipv6]\nmethod=ignore\n",
	} {
		mode := uint32(0o644)
		if strings.HasSuffix(path, ".nmconnection") {
			mode = 0o600
		}
		p.sh("mkdir -p %s", filepath.Dir(path))
		writeGuestFile(t, s.ctx, p.m, path, text, mode)
	}
	p.sh("systemctl daemon-reload && systemctl restart picket")
	p.mustPicket("apply", "/tmp/cluster.yaml")
	p.waitRunning()
	s.assertDoctorExplains("a seccomp filter denies the bpf system call")

	// systemd must not replace the frozen daemon.
	writeGuestFile(t, s.ctx, p.m, dropIn, "[Service]\nWatchdogSec=0\nRestart=no\n", 0o644)
	p.sh("systemctl daemon-reload && systemctl restart picket")
	p.sh("mount -o remount,ro /sys") // The machine has no udev, and this tells the network managers not to wait for it.
	for _, c := range []struct{ unit, reconfigure string }{
		{"nftables", "systemctl reload nftables && nft flush ruleset"},
		{"systemd-networkd", "networkctl reconfigure eth0 && /usr/lib/systemd/systemd-networkd-wait-online -i eth0 --timeout 30"},
		{"NetworkManager", "nmcli --wait 30 connection up public"},
	} {
		p.sh("systemctl start %s", c.unit)
		s.awaitArmed()
		p.sh("systemctl kill --kill-whom=main -s STOP picket")
		s.awaitAnswers("node1", false)
		for _, command := range []string{"systemctl restart " + c.unit, c.reconfigure, "systemctl kill --kill-whom=main -s KILL picket || true"} {
			p.sh("%s", command)
			if !s.listsVIP("node1") { // Silence would prove nothing.
				t.Logf("the address is gone after %q, and is added again", command)
				p.sh("ip address add %s/24 dev eth0 valid_lft 60 preferred_lft 60", vip)
			}
			s.assertBlocked("node1", command)
		}
		p.sh("systemctl stop '%s.*' && systemctl restart picket", c.unit)
	}
	s.awaitArmed()
	// A restarted daemon may start the address before it has lifted its predecessor's block.
	if failures := p.sh("journalctl -u picket | grep 'failed to start' || true"); failures != "" {
		t.Errorf("a start failed:\n%s", failures)
	}
}
