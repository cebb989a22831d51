package vmlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
	"github.com/picket-ha/picket/internal/bounded"
)

// A Machine is one virtual machine of the lab. It has a QEMU process while it is powered on. Its disks, its BMC
// and its switch ports persist while it is off.
type Machine struct {
	Name  string
	Index int
	lab   *Lab
	dir   string
	log   *slog.Logger

	mu   sync.Mutex
	proc *qemuProcess // nil while the power is off
	bmc  *exec.Cmd

	// eventsMu guards events and clocks. It is separate from mu because QEMU emits events while mu is held to
	// power the machine on.
	eventsMu sync.Mutex
	events   []Event
	clocks   []clockOffset

	prober *portProber // nil without Options.ProbePorts
}

// An Event is something that happened to a machine's hardware. Name is EventOff or a QEMU event, such as RESET,
// WATCHDOG, SHUTDOWN, STOP or RESUME. T is a time on the harness clock (check.Now), and is never earlier than
// the actual event.
type Event struct {
	T    int64
	Name string
}

// EventOff means that the QEMU process has been reaped, so the machine can no longer do anything.
const EventOff = "OFF"

// HardwareEvents returns the hardware events at or after a harness time, oldest first.
func (m *Machine) HardwareEvents(since int64) (out []Event) {
	m.eventsMu.Lock()
	defer m.eventsMu.Unlock()
	for _, e := range m.events {
		if e.T >= since {
			out = append(out, e)
		}
	}
	return out
}

func (m *Machine) recordEvent(name string) {
	m.eventsMu.Lock()
	defer m.eventsMu.Unlock()
	e := Event{check.Now(), name}
	m.events = append(m.events, e)
	if kind := map[string]string{"RESET": check.KindReset, EventOff: check.KindOff}[name]; kind != "" {
		m.lab.rec.Add(check.Record{T: e.T, Stream: check.StreamPower, Kind: kind, Node: m.Name})
	}
}

// A qemuProcess represents a machine from power-on to power-off, which may span several boots.
type qemuProcess struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when QEMU has been reaped
	qmp  *qmpClient
	port net.Conn

	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]chan proto.Response
	boots   []string // boot IDs, oldest first; each reset adds one
}

// IsOn reports whether the machine has power.
func (m *Machine) IsOn() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.proc != nil
}

// PowerOn starts the machine, or does nothing if it is running. It returns before the kernel has booted; see
// AwaitBoot.
func (m *Machine) PowerOn() error { return m.startQEMU() }

// startQEMU is like PowerOn, but passes additional arguments to QEMU.
func (m *Machine) startQEMU(extraArgs ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.proc != nil {
		return nil
	}
	console, err := os.OpenFile(filepath.Join(m.dir, "console"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer console.Close()
	p := &qemuProcess{done: make(chan struct{}), pending: map[uint64]chan proto.Response{}}
	p.cmd = exec.Command("qemu-system-x86_64", append(m.qemuArgs(), extraArgs...)...)
	p.cmd.Stdout, p.cmd.Stderr = console, console
	for _, s := range []string{"qmp", "port"} {
		_ = os.Remove(filepath.Join(m.dir, s))
	}
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", m.Name, err)
	}
	go func() {
		_ = p.cmd.Wait()
		m.recordEvent(EventOff)
		close(p.done)
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.proc == p {
			m.proc = nil
			m.log.Info("the machine is off")
		}
	}()
	if err := m.connectToQEMU(p); err != nil {
		_ = p.cmd.Process.Kill()
		return fmt.Errorf("start %s: %w (its console: %s)", m.Name, err, filepath.Join(m.dir, "console"))
	}
	m.proc = p
	m.log.Info("the machine has power")
	return nil
}

// qemuArgs returns QEMU's command line. It describes a minimal q35 machine.
func (m *Machine) qemuArgs() []string {
	k := m.lab.kernel
	var addrs []string
	cpu, layout := "max", "nokaslr"
	if m.lab.lean {
		cpu, layout = "qemu64", "nokaslr norandmaps init_on_alloc=0"
	}
	a := []string{"-name", m.Name, "-machine", "q35", "-cpu", cpu, "-m", strconv.Itoa(m.lab.memoryMB), "-smp", "1", "-nodefaults", "-no-user-config",
		"-display", "none", "-serial", "stdio", "-uuid", UUID(m.Index), "-kernel", k.Image, "-initrd", m.lab.initramfs,
		"-qmp", "unix:" + filepath.Join(m.dir, "qmp") + ",server=on,wait=off",
		"-device", "virtio-rng-pci", "-device", "virtio-serial-pci", "-device", "i6300esb",
		"-chardev", "socket,id=port,server=on,wait=off,path=" + filepath.Join(m.dir, "port"),
		"-device", "virtserialport,chardev=port,name=" + proto.PortName,
		"-drive", "if=none,id=own,format=raw,cache=unsafe,file=" + filepath.Join(m.dir, "disk"), "-device", "virtio-blk-pci,drive=own,serial=own",
		"-drive", "if=none,id=shared,format=raw,cache=none,file.locking=off,file=" + m.lab.sharedDisk, "-device", "virtio-blk-pci,drive=shared,share-rw=on,serial=shared"}
	a = append(a, acceleratorArgs()...)
	var root string
	if m.lab.rootImage != "" { // Writes to the root image are discarded at power-off.
		a = append(a, "-drive", "if=none,id=root,format=raw,snapshot=on,file="+m.lab.rootImage, "-device", "virtio-blk-pci,drive=root,serial=root")
		root = " systemd.show_status=0 " + proto.ArgRoot + "=" + proto.RootDisk
	}
	if m.lab.spare {
		a = append(a, "-drive", "if=none,id=spare,format=raw,cache=unsafe,file="+filepath.Join(m.dir, "spare"), "-device", "virtio-blk-pci,drive=spare,serial=spare")
	}
	if m.lab.inBand {
		a = append(a, m.kcsQEMUArgs()...)
	}
	for _, n := range networks {
		mac := MAC(m.Index, n)
		a = append(a, "-netdev", fmt.Sprintf("tap,id=%s,ifname=%s,script=no,downscript=no", n, tapName(m.Name, n)), "-device", fmt.Sprintf("virtio-net-pci,netdev=%s,mac=%s,romfile=", n, mac))
		addrs = append(addrs, fmt.Sprintf("%s=%s=%s/24", n, mac, Addr(m.Index, n)))
	}
	return append(a, "-append", strings.Join([]string{"console=ttyS0 loglevel=5 panic=-1 tsc=reliable no_timer_check mitigations=off", layout,
		fmt.Sprintf("tsc_early_khz=%d", m.lab.tscRateKHz),
		proto.ArgName + "=" + m.Name + m.lab.domain, proto.ArgModules + "=" + m.lab.modules, proto.ArgAddr + "=" + strings.Join(addrs, ",") + root}, " "))
}

// PowerOff cuts the machine's power. It returns after QEMU has exited, so the machine can do nothing
// afterwards.
func (m *Machine) PowerOff() error {
	m.mu.Lock()
	p := m.proc
	m.mu.Unlock()
	if p == nil {
		return nil
	}
	_ = p.cmd.Process.Kill()
	select {
	case <-p.done:
	case <-time.After(10 * time.Second):
		return fmt.Errorf("QEMU of %s is not gone 10 s after it was killed", m.Name)
	}
	p.close()
	m.mu.Lock()
	if m.proc == p {
		m.proc = nil
		m.log.Info("the machine is off")
	}
	m.mu.Unlock()
	return nil
}

// Reset resets the machine, which boots again without losing power.
func (m *Machine) Reset() error { return m.RunQMP("system_reset") }

// Pause suspends the machine and its clocks, as a hypervisor does.
func (m *Machine) Pause() error { return m.RunQMP("stop") }

// Resume continues a paused machine.
func (m *Machine) Resume() error { return m.RunQMP("cont") }

// RunQMP sends QEMU a QEMU Machine Protocol command that has no arguments (see qemu-qmp-ref(7)).
func (m *Machine) RunQMP(command string) error {
	p, err := m.process()
	if err != nil {
		return err
	}
	return p.qmp.command(command, nil)
}

// SetCarrier simulates unplugging or plugging in the cable of one interface, so that the kernel sees the
// carrier change. Every interface has a carrier again after a power cycle.
func (m *Machine) SetCarrier(net string, up bool) error {
	p, err := m.process()
	if err != nil {
		return err
	}
	return p.qmp.command("set_link", map[string]any{"name": net, "up": up})
}

// FailSpareDisk makes every request to the spare disk fail until the machine is powered off.
func (m *Machine) FailSpareDisk() error {
	p, err := m.process()
	if err != nil {
		return err
	}
	return p.qmp.command("human-monitor-command", map[string]any{"command-line": "drive_del spare"})
}

func (m *Machine) process() (*qemuProcess, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.proc == nil {
		return nil, fmt.Errorf("%s has no power", m.Name)
	}
	return m.proc, nil
}

// connectToQEMU connects to the QMP socket and the control channel, which QEMU creates at startup.
func (m *Machine) connectToQEMU(p *qemuProcess) error {
	dial := func(name string) (net.Conn, error) {
		for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			c, err := net.Dial("unix", filepath.Join(m.dir, name))
			if err == nil {
				return c, nil
			}
			select {
			case <-p.done:
				return nil, errors.New("QEMU ended at once")
			default:
			}
			if time.Now().After(end) {
				return nil, err
			}
		}
	}
	c, err := dial("qmp")
	if err != nil {
		return err
	}
	if p.qmp, err = newQMPClient(c, func(event string) {
		if event != "NIC_RX_FILTER_CHANGED" { // QEMU emits this whenever the machine configures an address.
			m.recordEvent(event)
			m.log.Info("the machine's hardware says", "event", event)
		}
	}); err != nil {
		return err
	}
	if p.port, err = dial("port"); err != nil {
		return err
	}
	go p.readResponses(m)
	return nil
}

// readResponses dispatches responses and boot announcements from the control channel until it closes.
func (p *qemuProcess) readResponses(m *Machine) {
	log := m.log
	dec := json.NewDecoder(p.port)
	for {
		var a proto.Response
		if err := dec.Decode(&a); err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				log.Warn("the control channel", "err", err)
			}
			p.close()
			return
		}
		p.mu.Lock()
		if a.ID == 0 {
			log.Info("the machine has booted", "boot", a.Boot)
			p.boots = append(p.boots, a.Boot)
			m.lab.rec.Add(check.Record{Stream: check.StreamPower, Kind: check.KindBoot, Node: m.Name, Boot: a.Boot})
			for id, c := range p.pending { // Requests to an earlier boot will never be answered.
				close(c)
				delete(p.pending, id)
			}
		} else if c := p.pending[a.ID]; c != nil {
			c <- a
			delete(p.pending, a.ID)
		}
		p.mu.Unlock()
	}
}

func (p *qemuProcess) close() {
	_ = p.port.Close()
	p.qmp.close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, c := range p.pending {
		close(c)
		delete(p.pending, id)
	}
}

// BootID returns the ID of the latest boot that has announced itself, or "" if there is none or the machine is
// off.
func (m *Machine) BootID() string {
	p, err := m.process()
	if err != nil {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.boots) == 0 {
		return ""
	}
	return p.boots[len(p.boots)-1]
}

// AwaitBoot waits until a boot other than old has announced itself, and returns its ID.
func (m *Machine) AwaitBoot(ctx context.Context, old string) (string, error) {
	for {
		if b := m.BootID(); b != "" && b != old {
			return b, nil
		}
		if !bounded.Sleep(ctx, 50*time.Millisecond) {
			return "", fmt.Errorf("%s did not boot: %w (its console: %s)", m.Name, ctx.Err(), filepath.Join(m.dir, "console"))
		}
	}
}

// Exec runs a program in the machine. It works regardless of the state of the machine's networks.
func (m *Machine) Exec(ctx context.Context, argv ...string) (proto.Response, error) {
	return m.Do(ctx, proto.Request{Argv: argv})
}

// Do sends a request to the machine and waits for the response.
func (m *Machine) Do(ctx context.Context, req proto.Request) (proto.Response, error) {
	p, err := m.process()
	if err != nil {
		return proto.Response{}, err
	}
	c := make(chan proto.Response, 1)
	p.mu.Lock()
	p.lastID++
	req.ID = p.lastID
	p.pending[req.ID] = c
	b, err := json.Marshal(req)
	if err == nil {
		_, err = p.port.Write(append(b, '\n'))
	}
	p.mu.Unlock()
	if err != nil {
		return proto.Response{}, fmt.Errorf("give %s an order: %w", m.Name, err)
	}
	select {
	case a, ok := <-c:
		if !ok {
			return a, fmt.Errorf("%s went down before it answered", m.Name)
		}
		return a, nil
	case <-ctx.Done():
		return proto.Response{}, fmt.Errorf("%s does not answer: %w", m.Name, ctx.Err())
	}
}

// ConsoleOutput returns the machine's console output so far, across all boots.
func (m *Machine) ConsoleOutput() string {
	b, err := os.ReadFile(filepath.Join(m.dir, "console"))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// hardwareVirtualization matches the processor flags of Intel VT-x and AMD-V in /proc/cpuinfo.
var hardwareVirtualization = regexp.MustCompile(`(?m)^flags\s*:.* (vmx|svm)\b`)

// acceleratorArgs returns the options that make QEMU use KVM if it can, and TCG otherwise. Some hosts have a /dev/kvm without
// hardware support, which boots only special kernels.
var acceleratorArgs = sync.OnceValue(func() []string {
	tcg := []string{"-accel", "tcg,thread=multi"}
	if cpuinfo, _ := os.ReadFile("/proc/cpuinfo"); !hardwareVirtualization.Match(cpuinfo) || os.Getenv("PICKET_VM_TCG") != "" {
		return tcg
	}
	return append([]string{"-accel", "kvm"}, tcg...) // QEMU uses the first one that works.
})

// portProber probes one machine through its port on the public network, regardless of cuts.
type portProber struct {
	mu sync.Mutex
	check.DirectProber
}

func (m *Machine) openPortProber() error {
	socket, from, err := check.OpenProbeSocket(tapName(m.Name, Public))
	if err != nil {
		return err
	}
	to, err := net.ParseMAC(MAC(m.Index, Public))
	m.prober = &portProber{DirectProber: check.DirectProber{
		Socket:  socket,
		From:    check.Host{MAC: from, IPv4: netip.MustParseAddr("192.168.60.252")},
		To:      check.Host{MAC: to, IPv4: Addr(m.Index, Public)},
		Timeout: 5 * time.Second,
	}}
	return err
}

// Answers reports whether the machine answers ARP or ping for an IPv4 address. It requires Options.ProbePorts, and fails
// if the machine does not even answer for its permanent address.
func (m *Machine) Answers(vip string) (bool, error) {
	m.prober.mu.Lock()
	defer m.prober.mu.Unlock()
	addr := netip.MustParseAddr(vip)
	answers, err := m.prober.Probe(addr)
	return answers[addr].Any(), err
}
