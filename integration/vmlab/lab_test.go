//go:build vm

package vmlab

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

const vip = "192.168.60.200"

// shared is set once by TestMain.
var shared struct {
	kernel        Kernel
	guest, picket string
	distro        Distro
	noDistro      error // why no machine has systemd
	agents        Distro
	noAgents      error // why no machine has OCF agents
	disks         Distro
	noDisks       error // why no machine reaches a storage server
	drbd          Distro
	noDRBD        error // why no machine has the tools of DRBD
	filers        Distro
	noFilers      error // why no machine serves NFS and SMB
	why           error // why there are no machines here
}

func TestMain(m *testing.M) { os.Exit(run(m)) }

// wantedSuite names the suite of Debian whose systemd is taken, such as bookworm; the newest unless given.
const wantedSuite = "PICKET_VM_SUITE"

func run(m *testing.M) int {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	cache = filepath.Join(cache, "picket-vmlab")
	if os.Getenv(insideEnv) == "" {
		// The kernel is fetched over this machine's network, which the lab does not see.
		_, _ = FindKernel(context.Background(), cache)
		_, _ = FindDistro(context.Background(), cache, os.Getenv(wantedSuite))
		for _, packages := range [][]string{agentPackages, diskPackages, drbdPackages, filerPackages} {
			_, _ = FindDistro(context.Background(), cache, os.Getenv(wantedSuite), packages...)
		}
	}
	if err := Inside(); err != nil {
		shared.why = err
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "picket-vmlab-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if shared.kernel, shared.why = FindKernel(context.Background(), cache); shared.why == nil {
		shared.why = build(dir)
	}
	shared.distro, shared.noDistro = FindDistro(context.Background(), cache, os.Getenv(wantedSuite))
	shared.agents, shared.noAgents = FindDistro(context.Background(), cache, os.Getenv(wantedSuite), agentPackages...)
	shared.disks, shared.noDisks = FindDistro(context.Background(), cache, os.Getenv(wantedSuite), diskPackages...)
	shared.drbd, shared.noDRBD = FindDistro(context.Background(), cache, os.Getenv(wantedSuite), drbdPackages...)
	shared.filers, shared.noFilers = FindDistro(context.Background(), cache, os.Getenv(wantedSuite), filerPackages...)
	if shared.why != nil && !errors.Is(shared.why, ErrUnavailable) {
		fmt.Fprintln(os.Stderr, shared.why)
		return 1
	}
	return m.Run()
}

// build makes the two programs that the machines run, afresh.
func build(dir string) error {
	for name, pkg := range map[string]string{"guest": "./guest", "picket": "../../cmd/picket"} {
		cmd := exec.Command("go", "build", "-o", filepath.Join(dir, name), pkg)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w: %s", name, err, out)
		}
	}
	shared.guest, shared.picket = filepath.Join(dir, "guest"), filepath.Join(dir, "picket")
	return nil
}

func start(t *testing.T, ctx context.Context) *Lab {
	t.Helper()
	return startWith(t, ctx, func(*Options) {})
}

// startWith starts a lab whose options are changed first.
func startWith(t *testing.T, ctx context.Context, change func(*Options)) *Lab {
	t.Helper()
	if shared.why != nil {
		t.Skip(shared.why)
	}
	o := Options{
		Dir:    t.TempDir(),
		Picket: shared.picket,
		Guest:  shared.guest,
		Kernel: shared.kernel,
		VIP:    netip.MustParseAddr(vip),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	}
	change(&o)
	l, err := Start(ctx, o)
	if errors.Is(err, ErrUnavailable) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, m := range l.Machines {
				t.Logf("console of %s:\n%s", m.Name, m.Console())
			}
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := l.AwaitBoots(ctx); err != nil {
		t.Fatal(err)
	}
	return l
}

// must runs a program in a machine and returns what it wrote.
func must(t testing.TB, ctx context.Context, m *Machine, argv ...string) string {
	t.Helper()
	a, err := m.Exec(ctx, argv...)
	if err != nil || a.Exit != 0 {
		t.Fatalf("%s: %v: %v, exit %d: %s%s", m.Name, argv, err, a.Exit, a.Out, a.Err)
	}
	return strings.TrimSpace(string(a.Out))
}

func atoi(t testing.TB, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestMachines shows what the stories rely on: each machine is itself, its networks, cords, BMC and reset
// button do what they are for, its own disk survives and the shared one is shared.
func TestMachines(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	l := start(t, ctx)
	one, two := l.Machines[0], l.Machines[1]
	if got := must(t, ctx, one, "cat", "/sys/class/dmi/id/product_uuid"); got != UUID(0) {
		t.Errorf("node1 says it is %s, want %s", got, UUID(0))
	}
	ping := func(to string) bool {
		t.Helper()
		a, err := two.Exec(ctx, "busybox", "ping", "-c", "1", "-W", "1", to)
		if err != nil {
			t.Fatal(err)
		}
		return a.Exit == 0
	}
	await := func(what string, is func() bool) {
		t.Helper()
		for end := time.Now().Add(20 * time.Second); !is(); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("not in 20 s: " + what)
			}
		}
	}
	eth0, eth1 := Addr(0, Public).String(), Addr(0, Heartbeat).String()
	await("node2 reaches node1 on both networks", func() bool { return ping(eth0) && ping(eth1) })
	if err := l.Cut("node1", Heartbeat, Out); err != nil {
		t.Fatal(err)
	}
	if ping(eth1) || !ping(eth0) {
		t.Error("the heartbeat cable of node1 is cut: it must not answer there, and answer on the other")
	}
	if err := l.Heal("node1", Heartbeat); err != nil {
		t.Fatal(err)
	}
	await("the cable is whole again", func() bool { return ping(eth1) })
	carrier := func() string { return must(t, ctx, one, "cat", "/sys/class/net/eth0/carrier") }
	for _, in := range []bool{false, true} {
		if err := one.Plug(Public, in); err != nil {
			t.Fatal(err)
		}
		await("node1 sees its plug", func() bool {
			return carrier() == map[bool]string{false: "0", true: "1"}[in] && ping(eth0) == in && ping(eth1)
		})
	}

	must(t, ctx, one, "sh", "-c", "echo kept > /etc/picket/kept; sync")
	must(t, ctx, one, "mount", "-t", "ext4", "/dev/vdb", "/webdata")
	must(t, ctx, one, "sh", "-c", "echo seen > /webdata/seen; sync")
	must(t, ctx, one, "umount", "/webdata")
	must(t, ctx, two, "mount", "-t", "ext4", "/dev/vdb", "/webdata")
	if got := must(t, ctx, two, "cat", "/webdata/seen"); got != "seen" {
		t.Errorf("the shared disk holds %q", got)
	}
	old := one.Boot()
	if err := one.Reset(); err != nil {
		t.Fatal(err)
	}
	boot, err := one.AwaitBoot(ctx, old)
	if err != nil {
		t.Fatal(err)
	}
	if got := must(t, ctx, one, "cat", "/etc/picket/kept"); got != "kept" {
		t.Errorf("after the reset the machine's own disk holds %q", got)
	}
	ipmi := func(args ...string) (string, error) {
		b, err := l.OnMgmt(ctx, append([]string{"ipmitool", "-I", "lanplus", "-H", BMCAddr(0).String(), "-U", BMCUser, "-P", BMCPassword, "-C", "3", "-N", "1", "-R", "1"}, args...)...)
		return strings.TrimSpace(string(b)), err
	}
	if out, err := ipmi("power", "off"); err != nil {
		t.Fatal(err, out)
	}
	if out, err := ipmi("power", "status"); err != nil || out != "Chassis Power is off" || one.On() {
		t.Errorf("%v: %q, and the machine is on: %t", err, out, one.On())
	}
	if out, err := ipmi("power", "on"); err != nil {
		t.Fatal(err, out)
	}
	if _, err := one.AwaitBoot(ctx, boot); err != nil {
		t.Fatal(err)
	}
	if err := one.PullCord(); err != nil {
		t.Fatal(err)
	}
	if out, err := ipmi("power", "status"); err == nil {
		t.Errorf("a BMC without power says %q", out)
	}
}
