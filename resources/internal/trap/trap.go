// Package trap makes the kernel suspend a process of a server at the moment at which it calls a function with a certain string constant.
// It uses an eBPF program on a uprobe, so the server needs no change and no restart.
package trap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/cilium/ebpf/ringbuf"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// A Call describes what to trap: a call of an exported function, whose first argument is a string constant of the same executable.
type Call struct{ Function, Argument string }

// A Trap sends SIGSTOP to each process of a server that makes a Call. It outlasts a crash of this process, unless the eBPF file system
// is unavailable.
type Trap struct {
	server        Server
	name          string
	until, events *ebpf.Map
	reader        *ringbuf.Reader
	probe         link.Link
}

// Set sets a trap, and then removes any earlier one with the same name. It calls caught, on another goroutine, for each process that the
// trap has suspended.
func Set(name string, s Server, c Call, caught func(pid int)) (*Trap, error) {
	t := &Trap{server: s, name: name}
	if err := t.attach(c); err != nil {
		t.release()
		return nil, explain(err)
	}
	go func() {
		for r, err := t.reader.Read(); err == nil; r, err = t.reader.Read() {
			caught(int(binary.NativeEndian.Uint32(r.RawSample)))
		}
	}()
	Remove(name)
	if mountPinDir() == nil {
		_ = t.probe.Pin(filepath.Join(pinDir, name)) // Linux before 5.15 cannot pin it.
	}
	return t, nil
}

func (t *Trap) attach(c Call) error {
	at, err := t.server.locate(c)
	if err != nil {
		return err
	}
	t.until, err = ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Array, MaxEntries: 1, KeySize: 4, ValueSize: 8,
		Contents: []ebpf.MapKV{{Key: uint32(0), Value: int64(math.MaxInt64)}}})
	if err != nil {
		return err
	}
	if t.events, err = ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.RingBuf, MaxEntries: eventsSize}); err != nil {
		return err
	}
	if t.reader, err = ringbuf.NewReader(t.events); err != nil {
		return err
	}
	code, err := program(t.server, at.argument, t.until.FD(), t.events.FD())
	if err != nil {
		return err
	}
	executable, err := link.OpenExecutable(t.server.executable())
	if err != nil {
		return err
	}
	for _, m := range attachMethods {
		var p *ebpf.Program
		if p, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: "picket_trap", Type: ebpf.Kprobe, AttachType: m.point, Instructions: code}); err != nil {
			continue
		}
		probe, attachErr := m.attach(executable, p, at.function)
		_ = p.Close()
		if err = attachErr; err == nil {
			t.probe = probe
			break
		}
	}
	return err
}

// eventsSize has room for 16,384 events, and is a multiple of every page size.
const eventsSize = 256 << 10

// attachMethods lists the kernel's interfaces in the order of preference. The first one needs Linux 6.6, but no system call other than bpf(2).
var attachMethods = []struct {
	point  ebpf.AttachType
	attach func(e *link.Executable, p *ebpf.Program, offset uint64) (link.Link, error)
}{
	{ebpf.AttachTraceUprobeMulti, func(e *link.Executable, p *ebpf.Program, offset uint64) (link.Link, error) {
		return e.UprobeMulti(nil, p, &link.UprobeMultiOptions{Addresses: []uint64{offset}})
	}},
	{ebpf.AttachNone, func(e *link.Executable, p *ebpf.Program, offset uint64) (link.Link, error) {
		return e.Uprobe("picket_trap", p, &link.UprobeOptions{Address: offset})
	}},
}

func explain(err error) error {
	switch {
	case errors.Is(err, unix.EPERM): // The library's own text blames RLIMIT_MEMLOCK.
		return errors.New("the daemon is not permitted to attach an eBPF program to a uprobe")
	case errors.Is(err, ebpf.ErrNotSupported), errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOSYS):
		return fmt.Errorf("this kernel cannot attach the eBPF program to a uprobe: %w", err)
	}
	return err
}

// Close leaves the trap set for the given time, in which another process can replace it. Nothing resumes what it catches until then.
func (t *Trap) Close(linger time.Duration) {
	offset, err := deadline.ClockOffset()
	if err != nil || t.until.Put(uint32(0), int64(deadline.Now()-offset+linger)) != nil || linger == 0 {
		Remove(t.name)
	}
	t.release()
}

func (t *Trap) release() {
	if t.probe != nil {
		_ = t.probe.Close()
	}
	if t.reader != nil {
		_ = t.reader.Close()
	}
	_, _ = t.until.Close(), t.events.Close()
}

// Remove removes a trap that has been closed, or whose process has exited.
func Remove(name string) { _ = os.Remove(filepath.Join(pinDir, name)) }

// pinDir holds the references that keep traps set without a process.
const pinDir = "/sys/fs/bpf/picket"

// mountPinDir creates pinDir. Under systemd, its file system is already mounted.
func mountPinDir() error {
	var fs unix.Statfs_t
	err := unix.Statfs(filepath.Dir(pinDir), &fs)
	if err == nil && uint32(fs.Type) != unix.BPF_FS_MAGIC {
		err = unix.Mount("bpf", filepath.Dir(pinDir), "bpf", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=700")
	}
	if err != nil {
		return err
	}
	return os.MkdirAll(pinDir, 0o700)
}

// firstArgumentOffsets holds the position of a function's first argument among the registers that a uprobe's program receives.
var firstArgumentOffsets = map[string]int16{
	"amd64":   14 * 8, // di
	"arm64":   0,      // regs[0]
	"ppc64le": 3 * 8,  // gpr[3]
	"s390x":   5 * 8,  // gprs[2], after args and psw
}

// The variables on the program's stack: a struct bpf_pidns_info, and its second field.
const stackIDs, stackPID = -8, -4

// program returns the instructions of a trap. A uprobe fires in every process that runs the executable. Only those that the server has
// forked have the constant at the given address, unless the executable is not position-independent, so the cgroup must match too.
func program(s Server, argument uint64, untilFD, eventsFD int) (asm.Instructions, error) {
	offset, ok := firstArgumentOffsets[runtime.GOARCH]
	if !ok {
		return nil, fmt.Errorf("picket has no uprobe for %s", runtime.GOARCH)
	}
	code := asm.Instructions{
		asm.LoadMem(asm.R1, asm.R1, offset, asm.DWord),
		asm.LoadImm(asm.R2, int64(argument), asm.DWord),
		asm.JNE.Reg(asm.R1, asm.R2, "done"),
	}
	if s.cgroup != 0 {
		code = append(code,
			asm.FnGetCurrentCgroupId.Call(),
			asm.LoadImm(asm.R2, int64(s.cgroup), asm.DWord),
			asm.JNE.Reg(asm.R0, asm.R2, "done"),
		)
	}
	return append(code,
		asm.FnKtimeGetBootNs.Call(),
		asm.LoadMapValue(asm.R1, untilFD, 0),
		asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
		asm.JGE.Reg(asm.R0, asm.R1, "done"),

		// This fails for a process in another PID namespace.
		asm.LoadImm(asm.R1, int64(s.namespaceDevice), asm.DWord),
		asm.LoadImm(asm.R2, int64(s.namespace), asm.DWord),
		asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, stackIDs),
		asm.Mov.Imm(asm.R4, -stackIDs),
		asm.FnGetNsCurrentPidTgid.Call(),
		asm.JNE.Imm(asm.R0, 0, "done"),

		asm.Mov.Imm(asm.R1, int32(unix.SIGSTOP)),
		asm.FnSendSignal.Call(),

		asm.LoadMapPtr(asm.R1, eventsFD),
		asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, stackPID),
		asm.Mov.Imm(asm.R3, -stackPID),
		asm.Mov.Imm(asm.R4, 0),
		asm.FnRingbufOutput.Call(),

		asm.Mov.Imm(asm.R0, 0).WithSymbol("done"), asm.Return(),
	), nil
}
