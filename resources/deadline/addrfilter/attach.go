package addrfilter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/bounded"
)

// A direction is one of the two attachment points of an interface or a cgroup.
type direction struct {
	name    string // identifies the program to other versions of picket, so it must never change
	point   ebpf.AttachType
	program func(mapFD int) asm.Instructions
}

var directions = []direction{
	{"picket_addr_in", ebpf.AttachTCXIngress, ingressProgram},
	{"picket_addr_out", ebpf.AttachTCXEgress, egressProgram},
}

// listAttempts limits how often a list is read again because it changed while it was being read.
const listAttempts = 10

// A hook has two copies of the program for a direction. The kernel neither moves an attached program nor attaches it
// twice, so regaining the first position without a gap takes the other copy.
type hook struct {
	direction
	copies [2]*ebpf.Program
	ids    [2]ebpf.ProgramID
}

func loadHook(d direction, m *ebpf.Map) (*hook, error) {
	h := &hook{direction: d}
	for i := range h.copies {
		var info *ebpf.ProgramInfo
		p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: d.name, Type: ebpf.SchedCLS, Instructions: d.program(m.FD())})
		if err == nil {
			h.copies[i] = p
			info, err = p.Info()
		}
		if err != nil {
			_ = h.close()
			return nil, fmt.Errorf("cannot load the eBPF program: %w", err)
		}
		h.ids[i], _ = info.ID()
	}
	return h, nil
}

func (h *hook) close() error { return errors.Join(h.copies[0].Close(), h.copies[1].Close()) }

// attachFirst makes the program the first one on the interface, and only then detaches picket's other programs.
func (h *hook) attachFirst(ifindex int) error {
	ids, err := h.attached(ifindex)
	if err != nil || len(ids) > 0 && slices.Contains(h.ids[:], ids[0]) {
		return err
	}
	opts := link.RawAttachProgramOptions{Target: ifindex, Attach: h.point, Program: h.copies[0], Anchor: link.Head()}
	if slices.Contains(ids, h.ids[0]) {
		opts.Program = h.copies[1]
		if slices.Contains(ids, h.ids[1]) { // an earlier call failed halfway
			if err := h.detach(ifindex, h.ids[1:]); err != nil {
				return err
			}
			ids = slices.DeleteFunc(ids, func(id ebpf.ProgramID) bool { return id == h.ids[1] })
		}
	}
	// Replacing the program of an earlier process takes no RCU grace period, which keeps a reload quick.
	replaced := false
	err = h.eachOwn(ids[:min(1, len(ids))], func(old *ebpf.Program, _ *ebpf.ProgramInfo) error {
		replaced, opts.Anchor = true, link.ReplaceProgram(old)
		return link.RawAttachProgram(opts)
	})
	if err == nil && !replaced {
		err = link.RawAttachProgram(opts)
	}
	if err != nil {
		return fmt.Errorf("cannot attach the eBPF program: %w", err)
	}
	return h.detach(ifindex, ids)
}

// attached returns the programs on the interface, in the order in which they run.
func (d direction) attached(ifindex int) ([]ebpf.ProgramID, error) {
	for attempt := 1; ; attempt++ {
		result, err := link.QueryPrograms(link.QueryOptions{Target: ifindex, Attach: d.point})
		if errors.Is(err, unix.ENOSPC) && attempt < listAttempts {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot list the eBPF programs: %w", err)
		}
		ids := make([]ebpf.ProgramID, len(result.Programs))
		for i, p := range result.Programs {
			ids[i] = p.ID
		}
		return ids, nil
	}
}

// detach detaches those of the programs that are picket's and are still attached.
func (d direction) detach(ifindex int, ids []ebpf.ProgramID) error {
	return d.eachOwn(ids, func(p *ebpf.Program, _ *ebpf.ProgramInfo) error {
		err := link.RawDetachProgram(link.RawDetachProgramOptions{Target: ifindex, Attach: d.point, Program: p})
		if errors.Is(err, unix.ENOENT) {
			return nil
		}
		return err
	})
}

func detachAll(ifindex int) error {
	for _, d := range directions {
		ids, err := d.attached(ifindex)
		if err == nil {
			err = d.detach(ifindex, ids)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unpacedTime is how long eachInterface works without a pause. It suffices for a few new interfaces.
const unpacedTime = 200 * time.Millisecond

// eachInterface calls do for every interface, and returns the first error of an interface that still exists.
//
// Attaching or detaching a program holds the RTNL for an RCU grace period, and every other request then gets only one turn
// per period. That is too little to extend the lifetimes of many addresses, so a long series leaves the lock free half of the time.
// Canceling ctx only ends those pauses.
func eachInterface(ctx context.Context, do func(ifindex int) error) error {
	links, err := netlink.LinkList()
	for attempt := 1; errors.Is(err, netlink.ErrDumpInterrupted) && attempt < listAttempts; attempt++ {
		links, err = netlink.LinkList()
	}
	if err != nil {
		return fmt.Errorf("cannot list the network interfaces: %w", err)
	}
	var first error
	var busy time.Duration
	for _, l := range links {
		began := time.Now()
		if err := do(l.Attrs().Index); err != nil && first == nil && !errors.Is(err, unix.ENODEV) {
			first = fmt.Errorf("interface %s: %w", l.Attrs().Name, err)
		}
		took := time.Since(began)
		if busy += took; busy > unpacedTime && took > time.Millisecond {
			bounded.Sleep(ctx, min(took, unpacedTime))
		}
	}
	return first
}
