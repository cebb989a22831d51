package vmlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// Machine is one computer of the lab: a QEMU process with a kernel of its own while its power is on. Its
// disk, its BMC and its place on the switch stay when the power is off.
type Machine struct {
	Name  string
	Index int
	lab   *Lab
	dir   string
	log   *slog.Logger

	mu   sync.Mutex
	life *life // nil while the power is off
	bmc  *exec.Cmd

	saidMu sync.Mutex // of its own: the hardware speaks while it is switched
	said   []Event
	clocks []clock
}

// Event is something that happened to a machine's hardware, on the harness clock (check.Now): what QEMU says (RESET,
// WATCHDOG, SHUTDOWN, STOP, RESUME), and EventOff. Each is written down after it happened, never before.
type Event struct {
	T    int64
	Name string
}

// EventOff says that QEMU was reaped: nothing of the machine is left.
const EventOff = "OFF"

// Events returns what happened to the hardware at or after a time, oldest first.
func (m *Machine) Events(since int64) (out []Event) {
	m.saidMu.Lock()
	defer m.saidMu.Unlock()
	for _, e := range m.said {
		if e.T >= since {
			out = append(out, e)
		}
	}
	return out
}

func (m *Machine) event(name string) {
	m.saidMu.Lock()
	defer m.saidMu.Unlock()
	e := Event{check.Now(), name}
	m.said = append(m.said, e)
	if kind := map[string]string{"RESET": check.KindReset, EventOff: check.KindOff}[name]; kind != "" {
		m.lab.rec.Add(check.Record{T: e.T, Stream: check.StreamPower, Kind: kind, Node: m.Name})
	}
}

// life is one stretch of power.
type life struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when QEMU was reaped
	qmp  *qmp
	port net.Conn

	mu    sync.Mutex
	next  uint64
	wait  map[uint64]chan proto.Response
	boots []string      // boot ids, in order: a reset begins another one
	greet chan struct{} // closed at the next greeting
}

// On reports whether the machine has power.
func (m *Machine) On() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.life != nil
}

// PowerOn starts the machine; on a running one it does nothing. The kernel boots afterwards: see AwaitBoot.
func (m *Machine) PowerOn() error { return m.powerOn() }

// powerOn starts QEMU with more arguments.
func (m *Machine) powerOn(more ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.life != nil {
		return nil
	}
	console, err := os.OpenFile(filepath.Join(m.dir, "console"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer console.Close()
	l := &life{done: make(chan struct{}), wait: map[uint64]chan proto.Response{}, greet: make(chan struct{})}
	l.cmd = exec.Command("qemu-system-x86_64", append(m.args(), more...)...)
	l.cmd.Stdout, l.cmd.Stderr = console, console
	for _, s := range []string{"qmp", "port"} {
		_ = os.Remove(filepath.Join(m.dir, s))
	}
	if err := l.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", m.Name, err)
	}
	go func() {
		_ = l.cmd.Wait()
		m.event(EventOff)
		close(l.done)
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.life == l {
			m.life = nil
			m.log.Info("the machine is off")
		}
	}()
	if err := m.connect(l); err != nil {
		_ = l.cmd.Process.Kill()
		return fmt.Errorf("start %s: %w (its console: %s)", m.Name, err, filepath.Join(m.dir, "console"))
	}
	m.life = l
	m.log.Info("the machine has power")
	return nil
}

// args is QEMU's command line: a bare q35 under TCG, which runs everywhere.
func (m *Machine) args() []string {
	k := m.lab.kernel
	var addrs []string
	a := []string{"-name", m.Name, "-machine", "q35", "-accel", "tcg,thread=multi", "-cpu", "max", "-m", "384", "-smp", "1", "-nodefaults", "-no-user-config",
		"-display", "none", "-serial", "stdio", "-uuid", UUID(m.Index), "-kernel", k.Image, "-initrd", m.lab.initramfs,
		"-qmp", "unix:" + filepath.Join(m.dir, "qmp") + ",server=on,wait=off",
		"-device", "virtio-rng-pci", "-device", "virtio-serial-pci", "-device", "i6300esb",
		"-chardev", "socket,id=port,server=on,wait=off,path=" + filepath.Join(m.dir, "port"),
		"-device", "virtserialport,chardev=port,name=" + proto.PortName,
		"-drive", "if=none,id=own,format=raw,cache=unsafe,file=" + filepath.Join(m.dir, "disk"), "-device", "virtio-blk-pci,drive=own,serial=own",
		"-drive", "if=none,id=shared,format=raw,cache=none,file.locking=off,file=" + m.lab.shared, "-device", "virtio-blk-pci,drive=shared,share-rw=on,serial=shared"}
	var root string
	if m.lab.root != "" { // what it writes there is gone with its power
		a = append(a, "-drive", "if=none,id=root,format=raw,snapshot=on,file="+m.lab.root, "-device", "virtio-blk-pci,drive=root,serial=root")
		root = " systemd.show_status=0 " + proto.ArgRoot + "=" + proto.RootDisk
	}
	if m.lab.spare {
		a = append(a, "-drive", "if=none,id=spare,format=raw,cache=unsafe,file="+filepath.Join(m.dir, "spare"), "-device", "virtio-blk-pci,drive=spare,serial=spare")
	}
	if m.lab.inBand {
		a = append(a, m.inBandArgs()...)
	}
	for _, n := range nets {
		mac := MAC(m.Index, n)
		a = append(a, "-netdev", fmt.Sprintf("tap,id=%s,ifname=%s,script=no,downscript=no", n, tap(m.Name, n)), "-device", fmt.Sprintf("virtio-net-pci,netdev=%s,mac=%s,romfile=", n, mac))
		addrs = append(addrs, fmt.Sprintf("%s=%s=%s/24", n, mac, Addr(m.Index, n)))
	}
	return append(a, "-append", strings.Join([]string{"console=ttyS0 loglevel=5 panic=-1 tsc=reliable no_timer_check mitigations=off nokaslr",
		fmt.Sprintf("tsc_early_khz=%d", m.lab.khz),
		proto.ArgName + "=" + m.Name + m.lab.domain, proto.ArgModules + "=" + m.lab.modules, proto.ArgAddr + "=" + strings.Join(addrs, ",") + root}, " "))
}

// PowerOff takes the power away and returns when the machine is gone, with everything it might still do.
func (m *Machine) PowerOff() error {
	m.mu.Lock()
	l := m.life
	m.mu.Unlock()
	if l == nil {
		return nil
	}
	_ = l.cmd.Process.Kill()
	select {
	case <-l.done:
	case <-time.After(10 * time.Second):
		return fmt.Errorf("QEMU of %s is not gone 10 s after it was killed", m.Name)
	}
	l.close()
	m.mu.Lock()
	if m.life == l {
		m.life = nil
		m.log.Info("the machine is off")
	}
	m.mu.Unlock()
	return nil
}

// Reset presses the reset button: the same power, another boot.
func (m *Machine) Reset() error { return m.Monitor("system_reset") }

// Pause stops the machine as a hypervisor does, clocks and all; Resume lets it go on.
func (m *Machine) Pause() error { return m.Monitor("stop") }

// Resume lets a paused machine go on.
func (m *Machine) Resume() error { return m.Monitor("cont") }

// Monitor gives QEMU one command without arguments (the QEMU Machine Protocol, qemu-qmp-ref(7)).
func (m *Machine) Monitor(command string) error {
	l, err := m.running()
	if err != nil {
		return err
	}
	return l.qmp.command(command, nil)
}

// Plug pulls the plug of one of the machine's cards, or puts it in: its kernel sees the carrier go or come (QMP,
// set_link). The card of a machine that is switched on later is plugged in.
func (m *Machine) Plug(net string, in bool) error {
	l, err := m.running()
	if err != nil {
		return err
	}
	return l.qmp.command("set_link", map[string]any{"name": net, "up": in})
}

// LoseSpare has every request to the spare disk fail, until the machine is switched off.
func (m *Machine) LoseSpare() error {
	l, err := m.running()
	if err != nil {
		return err
	}
	return l.qmp.command("human-monitor-command", map[string]any{"command-line": "drive_del spare"})
}

func (m *Machine) running() (*life, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.life == nil {
		return nil, fmt.Errorf("%s has no power", m.Name)
	}
	return m.life, nil
}

// connect reaches the two sockets that QEMU makes when it starts.
func (m *Machine) connect(l *life) error {
	dial := func(name string) (net.Conn, error) {
		for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			c, err := net.Dial("unix", filepath.Join(m.dir, name))
			if err == nil {
				return c, nil
			}
			select {
			case <-l.done:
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
	if l.qmp, err = newQMP(c, func(event string) {
		if event != "NIC_RX_FILTER_CHANGED" { // every time a machine sets an address up
			m.event(event)
			m.log.Info("the machine's hardware says", "event", event)
		}
	}); err != nil {
		return err
	}
	if l.port, err = dial("port"); err != nil {
		return err
	}
	go l.listen(m)
	return nil
}

// listen takes in what the machine says.
func (l *life) listen(m *Machine) {
	log := m.log
	dec := json.NewDecoder(l.port)
	for {
		var a proto.Response
		if err := dec.Decode(&a); err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				log.Warn("the control channel", "err", err)
			}
			l.close()
			return
		}
		l.mu.Lock()
		if a.ID == 0 {
			log.Info("the machine has booted", "boot", a.Boot)
			l.boots = append(l.boots, a.Boot)
			m.lab.rec.Add(check.Record{Stream: check.StreamPower, Kind: check.KindBoot, Node: m.Name, Boot: a.Boot})
			close(l.greet)
			l.greet = make(chan struct{})
			for id, c := range l.wait { // orders to an earlier boot have no answer
				close(c)
				delete(l.wait, id)
			}
		} else if c := l.wait[a.ID]; c != nil {
			c <- a
			delete(l.wait, a.ID)
		}
		l.mu.Unlock()
	}
}

func (l *life) close() {
	_ = l.port.Close()
	l.qmp.close()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, c := range l.wait {
		close(c)
		delete(l.wait, id)
	}
}

// Boot returns the boot id of the newest boot that greeted, or "".
func (m *Machine) Boot() string {
	l, err := m.running()
	if err != nil {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.boots) == 0 {
		return ""
	}
	return l.boots[len(l.boots)-1]
}

// AwaitBoot waits until a boot other than old has greeted, and returns its boot id.
func (m *Machine) AwaitBoot(ctx context.Context, old string) (string, error) {
	for {
		if b := m.Boot(); b != "" && b != old {
			return b, nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("%s did not boot: %w (its console: %s)", m.Name, ctx.Err(), filepath.Join(m.dir, "console"))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Exec runs a program in the machine, whatever its networks do.
func (m *Machine) Exec(ctx context.Context, argv ...string) (proto.Response, error) {
	return m.Do(ctx, proto.Request{Argv: argv})
}

// Do gives the machine one order and waits for the answer.
func (m *Machine) Do(ctx context.Context, o proto.Request) (proto.Response, error) {
	l, err := m.running()
	if err != nil {
		return proto.Response{}, err
	}
	c := make(chan proto.Response, 1)
	l.mu.Lock()
	l.next++
	o.ID = l.next
	l.wait[o.ID] = c
	b, err := json.Marshal(o)
	if err == nil {
		_, err = l.port.Write(append(b, '\n'))
	}
	l.mu.Unlock()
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

// Console returns what the machine's kernel and the guest have said so far.
func (m *Machine) Console() string {
	b, err := os.ReadFile(filepath.Join(m.dir, "console"))
	if err != nil {
		return err.Error()
	}
	return string(b)
}
