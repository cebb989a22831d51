package addrfilter

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// Never is the deadline of a CgroupFilter that drops nothing.
const Never time.Duration = math.MaxInt64

// cgroupMapName identifies the map to other versions of picket, so neither the name nor the layout must ever change.
const cgroupMapName = "picket_service"

// The results of a cgroup program.
const (
	cgroupDrop = 0
	cgroupPass = 1
	// cgroupDiscard drops an outgoing packet as a full queue would. After cgroupDrop, sendto(2) fails with EPERM, which some
	// programs treat as fatal. It is not for TCP, which would retry without backoff, and give up after 8 s (tcp_send_probe0).
	cgroupDiscard = 2
)

// The offsets of the deadlines in the map's value.
const outgoingOffset, incomingOffset = 0, 8

var cgroupDirections = []direction{
	{"picket_svc_in", ebpf.AttachCGroupInetIngress, cgroupProgram(incomingOffset, cgroupDrop)},
	{"picket_svc_out", ebpf.AttachCGroupInetEgress, cgroupProgram(outgoingOffset, cgroupDiscard)},
}

// Offsets in struct __sk_buff and struct bpf_sock.
const skbSocket, socketType = 168, 8

func cgroupProgram(deadlineOffset int16, lateDatagram int32) func(mapFD int) asm.Instructions {
	return func(mapFD int) asm.Instructions {
		return asm.Instructions{
			asm.Mov.Reg(regPacket, asm.R1),
			asm.FnKtimeGetBootNs.Call(),
			asm.LoadMapValue(asm.R1, mapFD, 0),
			asm.LoadMem(asm.R1, asm.R1, deadlineOffset, asm.DWord),
			asm.JGE.Reg(asm.R0, asm.R1, "late"),
			asm.Mov.Imm(asm.R0, cgroupPass), asm.Return(),

			asm.LoadMem(asm.R1, regPacket, skbSocket, asm.DWord).WithSymbol("late"),
			asm.JEq.Imm(asm.R1, 0, "drop"),
			asm.FnSkFullsock.Call(),
			asm.JEq.Imm(asm.R0, 0, "drop"),
			asm.LoadMem(asm.R0, asm.R0, socketType, asm.Word),
			asm.JNE.Imm(asm.R0, unix.SOCK_DGRAM, "drop"),
			asm.Mov.Imm(asm.R0, lateDatagram), asm.Return(),
			asm.Mov.Imm(asm.R0, cgroupDrop).WithSymbol("drop"), asm.Return(),
		}
	}
}

// A CgroupFilter drops, from a deadline on, the IP packets of every socket that was created in a cgroup or below it. The kernel keeps
// the filter for as long as the cgroup or one of those sockets exists. Close must not overlap with SetDeadline or Deadline.
type CgroupFilter struct {
	dir    string
	cgroup os.FileInfo
	kernel *ebpf.Map
	memory []byte // the map's value, which has a deadline for each direction
	clock  clock
}

// AdoptCgroupFilter returns the filter of the cgroup with the given directory, or nil if there is no such cgroup or it has no filter.
func AdoptCgroupFilter(dir string) (*CgroupFilter, error) {
	f, err := openCgroupFilter(dir, false)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return f, explain(err)
}

// AttachCgroupFilter returns the filter of a cgroup. If there is none, it attaches one whose deadline is Never. The error explains to an
// administrator why that is impossible.
func AttachCgroupFilter(dir string) (*CgroupFilter, error) {
	if err := CheckCgroupSupport(); err != nil {
		return nil, err
	}
	f, err := openCgroupFilter(dir, true)
	return f, explain(err)
}

func openCgroupFilter(dir string, create bool) (*CgroupFilter, error) {
	cgroup, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer cgroup.Close()
	info, err := cgroup.Stat()
	if err != nil {
		return nil, err
	}
	m, missing, err := findCgroupPrograms(cgroup)
	if err != nil || m == nil && !create {
		return nil, err
	}
	f, err := newCgroupFilter(m)
	if err != nil {
		return nil, err
	}
	f.dir, f.cgroup = dir, info
	for _, d := range missing {
		if err := f.attach(cgroup, d); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

// findCgroupPrograms returns the map of picket's programs on a cgroup, or nil, and the directions that have no such program.
func findCgroupPrograms(cgroup *os.File) (m *ebpf.Map, missing []direction, err error) {
	for _, d := range cgroupDirections {
		found := false
		ids, err := d.attached(int(cgroup.Fd()))
		if err == nil {
			err = d.eachOwn(ids, func(_ *ebpf.Program, info *ebpf.ProgramInfo) (err error) {
				found = true
				if m == nil {
					m, err = programMap(info, cgroupMapName)
				}
				return err
			})
		}
		if err != nil {
			return nil, nil, errors.Join(err, m.Close())
		}
		if !found {
			missing = append(missing, d)
		}
	}
	return m, missing, nil
}

// newCgroupFilter takes over m, or creates a map if m is nil. The map is shared memory, so that a deadline changes atomically, and
// without a system call that could fail.
func newCgroupFilter(m *ebpf.Map) (*CgroupFilter, error) {
	c, err := readClock()
	if err == nil && m == nil {
		m, err = ebpf.NewMap(&ebpf.MapSpec{Name: cgroupMapName, Type: ebpf.Array, Flags: unix.BPF_F_MMAPABLE, MaxEntries: 1, KeySize: 4, ValueSize: 16,
			Contents: []ebpf.MapKV{{Key: uint32(0), Value: [2]int64{int64(Never), int64(Never)}}}})
	}
	var memory []byte
	if err == nil {
		memory, err = unix.Mmap(m.FD(), 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot open the eBPF map: %w", err), m.Close())
	}
	return &CgroupFilter{kernel: m, memory: memory, clock: c}, nil
}

func (f *CgroupFilter) load(d direction) (*ebpf.Program, error) {
	return ebpf.NewProgram(&ebpf.ProgramSpec{Name: d.name, Type: ebpf.CGroupSKB, AttachType: d.point, Instructions: d.program(f.kernel.FD())})
}

// attach uses BPF_F_ALLOW_MULTI, so that the program of a cgroup further down runs in addition to this one, and not instead.
func (f *CgroupFilter) attach(cgroup *os.File, d direction) error {
	p, err := f.load(d)
	if err == nil {
		defer p.Close()
		err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: int(cgroup.Fd()), Attach: d.point, Program: p, Flags: unix.BPF_F_ALLOW_MULTI})
	}
	if err != nil {
		return fmt.Errorf("cannot attach the eBPF program to %s: %w", f.dir, err)
	}
	return nil
}

func (f *CgroupFilter) value(offset int) *atomic.Int64 {
	return (*atomic.Int64)(unsafe.Pointer(&f.memory[offset]))
}

// SetDeadline sets the deadline to a reading of CLOCK_BOOTTIME in the calling process, or to Never.
func (f *CgroupFilter) SetDeadline(at time.Duration) {
	if at != Never {
		at = f.clock.toKernel(at)
	}
	f.value(incomingOffset).Store(int64(at))
	f.value(outgoingOffset).Store(int64(at))
}

// AdmitIncoming lifts the deadline for incoming packets only. A closed socket still sends nothing that it has queued, but the
// kernel resets its connection when the client sends more.
func (f *CgroupFilter) AdmitIncoming() { f.value(incomingOffset).Store(int64(Never)) }

// Deadline returns the deadline that this process or an earlier one has set.
func (f *CgroupFilter) Deadline() time.Duration {
	at := time.Duration(f.value(outgoingOffset).Load())
	if at == Never {
		return at
	}
	return at + f.clock.offset
}

// IsCgroupGone reports whether the cgroup has been removed. A new cgroup with the same name does not have the filter.
func (f *CgroupFilter) IsCgroupGone() bool {
	now, err := os.Stat(f.dir)
	return errors.Is(err, os.ErrNotExist) || err == nil && !os.SameFile(now, f.cgroup)
}

// IsAttached reports whether the cgroup still has both programs.
func (f *CgroupFilter) IsAttached() (bool, error) {
	if f.IsCgroupGone() {
		return false, nil
	}
	cgroup, err := os.Open(f.dir)
	if err != nil {
		return false, err
	}
	defer cgroup.Close()
	m, missing, err := findCgroupPrograms(cgroup)
	return len(missing) == 0, errors.Join(err, m.Close())
}

// Close releases this process's references. The filter and its deadline stay in the kernel.
func (f *CgroupFilter) Close() error { return errors.Join(unix.Munmap(f.memory), f.kernel.Close()) }

// hasCgroupSupport caches only a success, because the cause of a failure may be temporary.
var hasCgroupSupport atomic.Bool

// CheckCgroupSupport returns an explanation if this process cannot use a CgroupFilter. It changes nothing.
func CheckCgroupSupport() error {
	if hasCgroupSupport.Load() {
		return nil
	}
	var name unix.Utsname
	_ = unix.Uname(&name)
	release := unix.ByteSliceToString(name.Release[:])
	own, _ := os.ReadFile("/proc/self/cgroup")
	if err := checkHierarchies(release, string(own)); err != nil {
		return err
	}
	err := testCgroupProgram()
	switch c := readConfinement(); {
	case err == nil:
		hasCgroupSupport.Store(true)
	case errors.Is(err, unix.EPERM) || c.userNamespace || !c.capable:
		return c.explain(unix.EPERM)
	case errors.Is(err, ebpf.ErrNotSupported) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS):
		return fmt.Errorf("this kernel (%s) cannot apply a deadline to a cgroup: install Linux 5.8 or later, built with CONFIG_CGROUP_BPF", release)
	}
	return explain(err)
}

// checkHierarchies checks that sockets belong to a cgroup v2, given the kernel's release and the contents of /proc/self/cgroup. Before
// Linux 5.15, the first use of the controllers net_cls or net_prio silently moves all new sockets to the root cgroup.
func checkHierarchies(release, own string) error {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor)
	hasNetControllers := strings.Contains(own, ":net_cls") || strings.Contains(own, ":net_prio")
	if !strings.Contains("\n"+own, "\n0::") || hasNetControllers && (major < 5 || major == 5 && minor < 15) {
		return errors.New("this machine uses cgroup v1: boot it with systemd.unified_cgroup_hierarchy=1")
	}
	return nil
}

// testCgroupProgram runs the program before and after a deadline, for the same reason as Filter.selfTest.
func testCgroupProgram() error {
	f, err := newCgroupFilter(nil)
	if err != nil {
		return err
	}
	defer f.Close()
	p, err := f.load(cgroupDirections[1])
	if err != nil {
		return err
	}
	defer p.Close()
	for left, want := range map[time.Duration]uint32{time.Hour: cgroupPass, 0: cgroupDrop} {
		f.SetDeadline(deadline.Now() + left)
		got, err := p.Run(&ebpf.RunOptions{Data: make([]byte, 64)})
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("the eBPF program returned %d instead of %d, so its clock may differ from the daemon's", got, want)
		}
	}
	return nil
}
