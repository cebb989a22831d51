// Package vmlab runs a cluster of virtual machines on one host, for behavior that namespaces cannot reproduce:
// a watchdog reset, a kernel hang or a pause by the hypervisor.
//
// The machines run Debian's kernel in QEMU, under KVM or TCG (software emulation). Two networks connect them to each
// other, and a third connects them to their BMCs, which are instances of OpenIPMI's ipmi_sim and really control
// the machines' power. Each machine has a private disk, and all machines share another disk.
package vmlab

import (
	"cmp"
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

// The networks of the lab. Each is named after the machines' interface on it.
const (
	Public    = "eth0"  // 192.168.60.0/24
	Heartbeat = "eth1"  // 10.10.10.0/24
	Mgmt      = "mgmt0" // 10.20.30.0/24; the BMCs start at .101
)

var networks = []string{Public, Heartbeat, Mgmt}

// SpareDisk is the device of the empty disk that Options.Spare adds, in a machine without a Distro.
const SpareDisk = "/dev/vdc"

// The credentials of every BMC.
const (
	BMCUser     = "admin"
	BMCPassword = "secret"
)

// The addresses of the observers on the public network.
const (
	clientAddr   = "192.168.60.250"
	observerAddr = "192.168.60.251"
)

// Addr returns the address of the machine with index i on a network. The first machine has index 0.
func Addr(i int, net string) netip.Addr {
	base := map[string][4]byte{Public: {192, 168, 60, 11}, Heartbeat: {10, 10, 10, 11}, Mgmt: {10, 20, 30, 11}}[net]
	base[3] += byte(i)
	return netip.AddrFrom4(base)
}

// BMCAddr returns the address of the BMC of the machine with index i.
func BMCAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 20, 30, byte(101 + i)}) }

// UUID returns the DMI product UUID of the machine with index i, which is also the GUID of its BMC.
func UUID(i int) string { return fmt.Sprintf("5f3c1a2e-7b40-4c55-9d10-00000000000%d", i+1) }

// MAC returns the hardware address of the machine with index i on a network.
func MAC(i int, net string) string {
	for n, name := range networks {
		if name == net {
			return fmt.Sprintf("52:54:00:60:%02x:%02x", i+1, n)
		}
	}
	return ""
}

// Options configures a lab.
type Options struct {
	Dir     string   // working directory; must be empty or absent
	Names   []string // machine names; node1, node2 and node3 by default
	Picket  string   // path of a static picket binary
	Guest   string   // path of a static binary of integration/vmlab/guest
	Kernel  Kernel
	Modules []string          // additional kernel modules to load
	Files   map[string]string // additional files; maps a path in the machine to a path on the host
	Distro  *Distro           // the system to boot; if nil, the guest program stays PID 1
	Domain  string            // suffix of the host names, such as .example
	Spare   bool              // gives each machine an additional empty disk, SpareDisk
	InBand  bool              // connects each machine to its BMC through /dev/ipmi0
	VIP     netip.Addr        // the virtual IP that the observers watch, if any
	Logger  *slog.Logger
	// ProbePorts enables Machine.Answers. The observers then disregard a listed VIP while it is shown to be silent.
	ProbePorts bool
	// MemoryMB is the memory of each machine, 384 by default.
	MemoryMB int
	// Lean gives the machines a basic processor and fixed addresses for their programs, so that TCG has less to emulate and translate.
	Lean bool
}

// A Lab is a running set of machines with their networks, BMCs and observers.
type Lab struct {
	Machines []*Machine
	Dir      string

	kernel     Kernel
	initramfs  string
	modules    string
	sharedDisk string
	rootImage  string // disk image of the Distro, or ""
	spare      bool
	lean       bool
	inBand     bool
	memoryMB   int
	domain     string
	executable string
	tscRateKHz uint64 // 0 if unknown
	log        *slog.Logger
	rec        *check.Recorder
	network    *virtualNetwork
	adminHost  *netHost // created on first use
	stop       context.CancelFunc
	wg         sync.WaitGroup
	mu         sync.Mutex
	cuts       map[string]string // maps a switch port to the direction of its cut
}

// baseModules are loaded in every machine. They support QEMU's devices, the disks and the software watchdog.
var baseModules = []string{"virtio_pci", "virtio_net", "virtio_blk", "virtio_console", "virtio_rng", "crc32c_generic", "ext4", "softdog", "button"}

// optionalModules are copied to every machine but not loaded. i6300esb drives the hardware watchdog that QEMU
// emulates.
var optionalModules = []string{"i6300esb"}

// Start creates the networks and machines, and powers the machines on. The process must have called
// ReexecInNamespaces.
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
		lean:       o.Lean,
		inBand:     o.InBand,
		memoryMB:   cmp.Or(o.MemoryMB, 384),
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
	if err := l.prepareCommonResources(ctx, o); err != nil {
		return nil, err
	}
	for i, n := range o.Names {
		m := &Machine{Name: n, Index: i, lab: l, dir: filepath.Join(o.Dir, n), log: o.Logger.With("machine", n)}
		if err := l.createMachineHardware(ctx, m); err != nil {
			return nil, fmt.Errorf("make %s: %w", n, err)
		}
		l.Machines = append(l.Machines, m)
		if o.ProbePorts {
			if err := m.openPortProber(); err != nil {
				return nil, err
			}
		}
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

// prepareCommonResources creates what all machines share: the recorder, the root images, the shared disk and the
// network.
func (l *Lab) prepareCommonResources(ctx context.Context, o Options) error {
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
		if err := makeDisk(ctx, l.rootImage, 640<<20, "root", "-d", o.Distro.Tree); err != nil {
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

// makeDisk creates a raw disk image with an ext4 file system.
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

// createMachineHardware creates a machine's disks, switch ports and BMC.
func (l *Lab) createMachineHardware(ctx context.Context, m *Machine) error {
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

// RunOnMgmt runs a host program in a namespace on the management network, and returns its combined output.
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

// recordPowerAction records an action on a machine's power for the checker.
func (l *Lab) recordPowerAction(machine, what string) {
	l.rec.Add(check.Record{Stream: check.StreamBMC, Kind: what, Node: machine, Text: what})
}

// startObservers starts a client and an ARP prober for vip, each in its own namespace, and starts polling the
// machines. It starts nothing if vip is the zero address.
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
		run(m.Name, func() error { l.pollMachineOwnership(ctx, m, vip.String()); return nil })
	}
	return nil
}

// History returns everything that the observers have recorded so far.
func (l *Lab) History() (check.History, error) {
	if err := l.rec.Flush(); err != nil {
		return check.History{}, err
	}
	return check.Load(filepath.Join(l.Dir, "seen"))
}

// Machine returns the machine with the given name, or nil.
func (l *Lab) Machine(name string) *Machine {
	for _, m := range l.Machines {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// The directions of a cut, from the machine's point of view.
const (
	Both = "both"
	In   = "in"  // the machine receives nothing
	Out  = "out" // the machine's packets are dropped
)

// Cut makes the switch drop the packets on one link of a machine. The machine keeps its carrier and cannot undo
// the cut.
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

// Close stops all machines, BMCs and observers, and removes the networks.
func (l *Lab) Close() error {
	var errs []error
	for _, m := range l.Machines {
		errs = append(errs, m.UnplugPower())
	}
	if l.stop != nil {
		l.stop()
	}
	l.wg.Wait()
	for _, m := range l.Machines {
		if m.prober != nil {
			errs = append(errs, m.prober.Socket.Close())
		}
	}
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

// The benchmark is a shell loop that all three machines run at the same time. TCG translates every instruction,
// so on a slow or busy host the daemons cannot meet any of their timeouts, and a test of the cluster would be
// meaningless. Tests are skipped if the benchmark takes longer than benchmarkLimit.
const (
	benchmarkIterations = 40_000
	// An idle two-core host takes 1.8 s, and the scenarios still pass at 3.8 s.
	benchmarkLimit = 4500 * time.Millisecond
	// benchmarkTimeout is long, because a round during which the host stalls is a measurement, not an error.
	benchmarkTimeout = 5 * time.Minute
)

// Benchmark runs a fixed workload on all machines concurrently and returns how long it took. Call it before
// picket runs on them.
func (l *Lab) Benchmark(ctx context.Context) (time.Duration, error) {
	errs := make(chan error, len(l.Machines))
	var wg sync.WaitGroup
	began := time.Now()
	for _, m := range l.Machines {
		wg.Go(func() {
			loop := fmt.Sprintf("i=0; while [ $i -lt %d ]; do i=$((i+1)); done", benchmarkIterations)
			a, err := m.Do(ctx, proto.Request{Argv: []string{"sh", "-c", loop}, TimeoutMS: benchmarkTimeout.Milliseconds()})
			if err == nil && a.Exit != 0 {
				err = fmt.Errorf("%s: count: exit %d: %s", m.Name, a.Exit, a.Err)
			}
			errs <- err
		})
	}
	wg.Wait()
	took := time.Since(began)
	for range l.Machines {
		if err := <-errs; err != nil {
			return took, err
		}
	}
	return took, nil
}
