// Package vmlab is a cluster of machines with kernels of their own on one computer: QEMU under TCG, Debian's
// kernel, two networks between the machines and a third to their BMCs (ipmi_sim of OpenIPMI), which really
// switch the machines' power; a private disk each and one that all can reach. What a namespace cannot
// show, this does: a watchdog that resets, a kernel that hangs, a machine that a hypervisor pauses.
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
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// The networks of a machine; the names are those of its NICs.
const (
	Public    = "eth0"  // 192.168.60.0/24
	Heartbeat = "eth1"  // 10.10.10.0/24
	Mgmt      = "mgmt0" // 10.20.30.0/24, with the BMCs at .101 and up
)

var networks = []string{Public, Heartbeat, Mgmt}

// SpareDisk is the empty disk of a machine that has no Distro.
const SpareDisk = "/dev/vdc"

// Credentials of every BMC.
const (
	BMCUser     = "admin"
	BMCPassword = "secret"
)

// Observers on the public network.
const (
	clientAddr   = "192.168.60.250"
	observerAddr = "192.168.60.251"
)

// Addr is the address of the i-th machine (from 0) on a network.
func Addr(i int, net string) netip.Addr {
	base := map[string][4]byte{Public: {192, 168, 60, 11}, Heartbeat: {10, 10, 10, 11}, Mgmt: {10, 20, 30, 11}}[net]
	base[3] += byte(i)
	return netip.AddrFrom4(base)
}

// BMCAddr is the address of the i-th machine's BMC.
func BMCAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 20, 30, byte(101 + i)}) }

// UUID is the i-th machine's DMI product uuid and its BMC's GUID.
func UUID(i int) string { return fmt.Sprintf("5f3c1a2e-7b40-4c55-9d10-00000000000%d", i+1) }

// MAC is the address of a NIC of the i-th machine.
func MAC(i int, net string) string {
	for n, name := range networks {
		if name == net {
			return fmt.Sprintf("52:54:00:60:%02x:%02x", i+1, n)
		}
	}
	return ""
}

// Options describes a lab.
type Options struct {
	Dir     string   // must be empty or absent
	Names   []string // of the machines; node1, node2, node3 unless given
	Picket  string   // the static picket binary
	Guest   string   // the static binary of integration/vmlab/guest
	Kernel  Kernel
	Modules []string          // of the kernel, besides those that every machine needs
	Files   map[string]string // besides, by their paths in the machine: where this computer has them
	Distro  *Distro           // its systemd is pid 1 of every machine; nil: the guest is
	Domain  string            // what host names have after the name of the machine, such as .example
	Spare   bool              // each machine has an empty disk besides, SpareDisk
	InBand  bool              // each machine has /dev/ipmi0 to its own BMC
	VIP     netip.Addr        // the service address that the observers watch
	Logger  *slog.Logger
}

// Lab is a running lab.
type Lab struct {
	Machines []*Machine
	Dir      string

	kernel        Kernel
	initramfs     string
	modules       string
	sharedDisk    string
	rootImage     string // the image of the Distro, "" for none
	spare         bool
	inBand        bool
	domain        string
	executable    string
	tscRateKHz    uint64 // of the time stamp counter, 0: unknown
	bestBenchmark time.Duration
	log           *slog.Logger
	rec           *check.Recorder
	network       *virtualNetwork
	adminHost     *netHost // made when it is first needed
	stop          context.CancelFunc
	wg            sync.WaitGroup
	mu            sync.Mutex
	cuts          map[string]string // machine-net -> direction
}

// baseModules of every machine: what QEMU gives it, its disks, its watchdogs.
var baseModules = []string{"virtio_pci", "virtio_net", "virtio_blk", "virtio_console", "virtio_rng", "crc32c_generic", "ext4", "softdog", "button"}

// optionalModules lies in every machine and is not loaded: the driver of the watchdog that QEMU gives each machine.
var optionalModules = []string{"i6300esb"}

// Start lays the cables and gives every machine power. The calling process must live Inside.
func Start(ctx context.Context, o Options) (_ *Lab, err error) {
	if os.Getenv(insideEnv) == "" {
		return nil, errors.New("vmlab: TestMain did not call Inside: machines must not touch the host's network")
	}
	if len(o.Names) == 0 {
		o.Names = []string{"node1", "node2", "node3"}
	}
	for _, t := range []string{"qemu-system-x86_64", "ipmi_sim", "busybox", "mkfs.ext4", "e2fsck", "debugfs", "ip", "nft"} {
		if _, err := exec.LookPath(t); err != nil {
			return nil, fmt.Errorf("%w: %s is missing", ErrUnavailable, t)
		}
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	l := &Lab{
		Dir:        o.Dir,
		spare:      o.Spare,
		inBand:     o.InBand,
		domain:     o.Domain,
		kernel:     o.Kernel,
		executable: self,
		log:        o.Logger,
		sharedDisk: filepath.Join(o.Dir, "shared"),
		initramfs:  filepath.Join(o.Dir, "initramfs"),
		cuts:       map[string]string{},
		tscRateKHz: tscKHz(),
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	if err := l.prepareShared(ctx, o); err != nil {
		return nil, err
	}
	for i, n := range o.Names {
		m := &Machine{Name: n, Index: i, lab: l, dir: filepath.Join(o.Dir, n), log: o.Logger.With("machine", n)}
		if err := l.installMachine(ctx, m); err != nil {
			return nil, fmt.Errorf("make %s: %w", n, err)
		}
		l.Machines = append(l.Machines, m)
	}
	if err := l.startObservers(o.VIP); err != nil {
		return nil, err
	}
	for _, m := range l.Machines {
		if err := m.PowerOn(); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// prepareShared makes what the machines share: their root, the shared disk, the switch.
func (l *Lab) prepareShared(ctx context.Context, o Options) error {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return err
	}
	var err error
	if l.rec, err = check.NewRecorder(filepath.Join(o.Dir, "seen")); err != nil {
		return err
	}
	if o.InBand {
		o.Modules = slices.Concat(o.Modules, inBandModules)
	}
	paths, err := o.Kernel.resolveModules(slices.Concat(baseModules, o.Modules))
	if err != nil {
		return err
	}
	optional, err := o.Kernel.resolveModules(optionalModules)
	if err != nil {
		return err
	}
	var names []string
	for _, p := range paths {
		names = append(names, filepath.Base(p))
	}
	l.modules = strings.Join(names, ",")
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		return err
	}
	if err := writeInitramfs(l.initramfs, o.Guest, o.Picket, busybox, union(paths, optional), o.Files); err != nil {
		return err
	}
	empty := filepath.Join(o.Dir, "empty")
	if err := errors.Join(os.MkdirAll(empty, 0o755), os.WriteFile(filepath.Join(empty, proto.RecordFile), nil, 0o644)); err != nil {
		return err
	}
	if err := makeDisk(ctx, l.sharedDisk, 64<<20, "shared", "-d", empty); err != nil {
		return err
	}
	if o.Distro != nil {
		l.rootImage = filepath.Join(o.Dir, "root")
		if err := makeDisk(ctx, l.rootImage, 384<<20, "root", "-d", o.Distro.Tree); err != nil {
			return err
		}
	}
	l.network, err = newVirtualNetwork(l.log)
	return err
}

func union(a, b []string) []string {
	out := slices.Clone(a)
	for _, x := range b {
		if !slices.Contains(out, x) {
			out = append(out, x)
		}
	}
	return out
}

// makeDisk makes a raw disk with ext4 on it.
func makeDisk(ctx context.Context, path string, size int64, label string, mkfsArgs ...string) error {
	f, err := os.Create(path)
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close())
	}
	if err != nil {
		return fmt.Errorf("make the disk %s: %w", label, err)
	}
	if out, err := exec.CommandContext(ctx, "mkfs.ext4", append(mkfsArgs, "-q", "-F", "-L", label, "-E", "lazy_itable_init=0", path)...).CombinedOutput(); err != nil {
		return fmt.Errorf("make the disk %s: %w: %s", label, err, lastLine(out))
	}
	return nil
}

// installMachine gives a machine its disk, its cables and its BMC.
func (l *Lab) installMachine(ctx context.Context, m *Machine) error {
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return err
	}
	if err := makeDisk(ctx, filepath.Join(m.dir, "disk"), 96<<20, m.Name); err != nil {
		return err
	}
	if l.spare {
		path := filepath.Join(m.dir, "spare")
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 24<<20)); err != nil {
			return err
		}
	}
	for _, n := range networks {
		if err := l.network.addTap(tapName(m.Name, n), bridgeName(n)); err != nil {
			return err
		}
	}
	if err := m.serveChassis(); err != nil {
		return err
	}
	return m.startBMC()
}

// startBMC starts the machine's BMC in a namespace of its own, so that a pulled cord leaves nothing there
// that could answer.
func (m *Machine) startBMC() error {
	host, err := m.lab.network.addHost(m.Name+"-bmc", bridgeName(Mgmt), BMCAddr(m.Index).String())
	if err != nil {
		return err
	}
	// The same at each start, or machines would go on sending to the one before.
	mac := fmt.Sprintf("52:54:00:60:%02x:ff", m.Index+1)
	if err := host.runInNamespace(func() error { return m.lab.network.runIP("link set eth0 address " + mac) }); err != nil {
		return err
	}
	guid := strings.ReplaceAll(UUID(m.Index), "-", "")
	conf := fmt.Sprintf(`name "%s"
set_working_mc 0x20
startlan 1
  addr %s 623
  priv_limit admin
  allowed_auths_callback md5
  allowed_auths_user md5
  allowed_auths_operator md5
  allowed_auths_admin md5
  guid %s
endlan
chassis_control "%s"
user 1 false "" "" user 10 md5
user 2 true "%s" "%s" admin 10 md5
`, m.Name, BMCAddr(m.Index), guid, filepath.Join(m.dir, "chassis.sh"), BMCUser, BMCPassword)
	if m.lab.inBand {
		conf += "serial 15 127.0.0.1 " + inBandPort + " codec VM\n"
	}
	emu := "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02 persist_sdr\nsel_enable 0x20 1000 0x0a\nmc_enable 0x20\n"
	bmc := filepath.Join(m.dir, "bmc")
	if err := errors.Join(os.MkdirAll(bmc+".state", 0o700), os.WriteFile(bmc+".conf", []byte(conf), 0o600), os.WriteFile(bmc+".emu", []byte(emu), 0o600)); err != nil {
		return err
	}
	out, err := os.OpenFile(bmc+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command("ipmi_sim", "-n", "-c", bmc+".conf", "-f", bmc+".emu", "-s", bmc+".state")
	cmd.Stdout, cmd.Stderr = out, out
	if err := host.runInNamespace(cmd.Start); err != nil {
		return fmt.Errorf("start the BMC of %s: %w", m.Name, err)
	}
	m.mu.Lock()
	m.bmc = cmd
	m.mu.Unlock()
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited) }()
	if m.lab.inBand {
		go m.proxyKCS(host, exited)
	}
	return nil
}

// UnplugBMC takes the power from the machine's BMC alone: it does not answer any more.
func (m *Machine) UnplugBMC() {
	m.mu.Lock()
	bmc := m.bmc
	m.bmc = nil
	m.mu.Unlock()
	if bmc != nil {
		_ = bmc.Process.Kill()
		m.lab.network.removeHost(m.Name + "-bmc")
	}
}

// PlugBMC undoes UnplugBMC.
func (m *Machine) PlugBMC() error {
	m.mu.Lock()
	unplugged := m.bmc == nil
	m.mu.Unlock()
	if !unplugged {
		return nil
	}
	return m.startBMC()
}

// UnplugPower takes the power from the machine and its BMC in one moment: nothing answers any more.
func (m *Machine) UnplugPower() error {
	m.UnplugBMC()
	m.lab.recordPowerAction(m.Name, "cord")
	return m.PowerOff()
}

// PlugPower gives machine and BMC power again.
func (m *Machine) PlugPower() error {
	if err := m.PlugBMC(); err != nil {
		return err
	}
	return m.PowerOn()
}

// RunOnMgmt runs a program of this computer on a host of the management network.
func (l *Lab) RunOnMgmt(ctx context.Context, argv ...string) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.adminHost == nil {
		var err error
		if l.adminHost, err = l.network.addHost("admin", bridgeName(Mgmt), "10.20.30.250"); err != nil {
			return nil, err
		}
	}
	var out []byte
	err := l.adminHost.runInNamespace(func() (err error) {
		out, err = exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
		return err
	})
	return out, err
}

// recordPowerAction writes down what happened to a machine's power, for the checker.
func (l *Lab) recordPowerAction(machine, what string) {
	l.rec.Add(check.Record{Stream: check.StreamBMC, Kind: what, Node: machine, Text: what})
}

// startObservers lets a client and an ARP prober, each on a host of its own, watch the service address.
func (l *Lab) startObservers(vip netip.Addr) error {
	ctx, cancel := context.WithCancel(context.Background())
	l.stop = cancel
	if !vip.IsValid() {
		return nil
	}
	client, err := l.network.addHost("client", bridgeName(Public), clientAddr)
	if err != nil {
		return err
	}
	observer, err := l.network.addHost("observer", bridgeName(Public), observerAddr)
	if err != nil {
		return err
	}
	var echo *check.EchoProber
	if err := client.runInNamespace(func() (err error) { echo, err = check.NewEchoProber(vip, 1, l.rec); return err }); err != nil {
		return err
	}
	var arp *check.NeighbourProber
	err = observer.runInNamespace(func() (err error) {
		arp, err = check.NewNeighbourProber("eth0", netip.MustParseAddr(observerAddr), vip, l.rec)
		return err
	})
	if err != nil {
		return err
	}
	run := func(what string, f func() error) {
		l.wg.Add(1)
		go func() {
			defer l.wg.Done()
			if err := f(); err != nil {
				l.log.Error("an observer stopped recording", "observer", what, "err", err)
			}
		}()
	}
	run("client", func() error { return echo.Run(ctx, echoInterval) })
	run("arp", func() error { return arp.Run(ctx, arpInterval) })
	for _, m := range l.Machines {
		run(m.Name, func() error { l.watchMachine(ctx, m, vip.String()); return nil })
	}
	return nil
}

// History returns what the observers have written down so far.
func (l *Lab) History() (check.History, error) {
	if err := l.rec.Flush(); err != nil {
		return check.History{}, err
	}
	return check.Load(filepath.Join(l.Dir, "seen"))
}

// Machine returns a machine by name, or nil.
func (l *Lab) Machine(name string) *Machine {
	for _, m := range l.Machines {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// Direction of a cut, as the machine sees it.
const (
	Both = "both"
	In   = "in"  // the machine hears nothing
	Out  = "out" // nobody hears the machine
)

// Cut drops what crosses one cable, in the switch: the machine keeps its carrier and cannot heal it.
func (l *Lab) Cut(machine, net, direction string) error {
	return l.setCut(machine, net, direction)
}

// Heal undoes Cut.
func (l *Lab) Heal(machine, net string) error { return l.setCut(machine, net, "") }

func (l *Lab) setCut(machine, net, direction string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cuts[tapName(machine, net)] = direction
	var dropFrom, dropTo []string
	for t, d := range l.cuts {
		if d == Both || d == Out {
			dropFrom = append(dropFrom, t)
		}
		if d == Both || d == In {
			dropTo = append(dropTo, t)
		}
	}
	return l.network.setDroppedPorts(dropFrom, dropTo)
}

// Close takes everything down.
func (l *Lab) Close() error {
	var errs []error
	for _, m := range l.Machines {
		errs = append(errs, m.UnplugPower())
	}
	if l.stop != nil {
		l.stop()
	}
	l.wg.Wait()
	if l.rec != nil {
		errs = append(errs, l.rec.Close())
	}
	if l.network != nil {
		errs = append(errs, l.network.close())
	}
	return errors.Join(errs...)
}

// AwaitBoots waits until every machine has booted.
func (l *Lab) AwaitBoots(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for _, m := range l.Machines {
		if _, err := m.AwaitBoot(ctx, ""); err != nil {
			return err
		}
	}
	return nil
}
