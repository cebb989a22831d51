package addrfilter

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

const maxAddresses = 1 << 16

// key is an IPv6 or IPv4-mapped address. Other versions of picket adopt the map, so key and window must never change.
type key = [16]byte

// window is the map's value. Its times are on the kernel's clock, which has no time namespace offset.
type window struct {
	From, Until time.Duration
	Lock, Pad   uint32
}

// The layout of window, in bytes.
const (
	fromOffset  = 0
	untilOffset = 8
	lockOffset  = 16
	windowSize  = 24
)

// table is the map of blocks.
type table struct {
	kernel *ebpf.Map
	clock  clock

	mu    sync.Mutex
	until map[key]time.Duration // for every key that may be in the kernel's map; nil after close
	// ending holds the retired addresses whose blocks Watch is to remove.
	ending map[key]bool
	// hasNewRetired wakes Watch.
	hasNewRetired chan struct{}
}

// mapSpec describes the map. The kernel finds the spin lock through the type information.
func mapSpec(name string) *ebpf.MapSpec {
	u8, u32 := &btf.Int{Name: "u8", Size: 1}, &btf.Int{Name: "u32", Size: 4}
	s64 := &btf.Int{Name: "s64", Size: 8, Encoding: btf.Signed}
	lock := &btf.Struct{Name: "bpf_spin_lock", Size: 4, Members: []btf.Member{{Name: "val", Type: u32}}}
	return &ebpf.MapSpec{
		Name: name, Type: ebpf.Hash, Flags: unix.BPF_F_NO_PREALLOC,
		MaxEntries: maxAddresses, KeySize: 16, ValueSize: windowSize,
		Key: &btf.Array{Index: u32, Type: u8, Nelems: 16},
		Value: &btf.Struct{Name: "window", Size: windowSize, Members: []btf.Member{
			{Name: "from", Type: s64, Offset: 8 * fromOffset},
			{Name: "until", Type: s64, Offset: 8 * untilOffset},
			{Name: "lock", Type: lock, Offset: 8 * lockOffset},
		}},
	}
}

// openTable adopts the map of this network namespace, or creates it.
func openTable() (*table, error) {
	c, err := readClock()
	if err != nil {
		return nil, err
	}
	name, err := mapName()
	if err != nil {
		return nil, err
	}
	m, err := findMap(name)
	if err != nil {
		return nil, fmt.Errorf("cannot look for the eBPF map of an earlier daemon: %w", err)
	}
	if m == nil {
		if m, err = ebpf.NewMap(mapSpec(name)); err != nil {
			return nil, fmt.Errorf("cannot create the eBPF map: %w", err)
		}
	}
	t := &table{kernel: m, clock: c, until: map[key]time.Duration{}, hasNewRetired: make(chan struct{}, 1)}
	if err := t.load(); err != nil {
		_ = t.close()
		return nil, fmt.Errorf("cannot read the eBPF map: %w", err)
	}
	return t, nil
}

// load reads the existing blocks, and retires those of addresses that the machine no longer has.
func (t *table) load() error {
	var (
		k key
		w window
	)
	entries := t.kernel.Iterate()
	for entries.Next(&k, &w) {
		t.until[k] = w.Until
	}
	if err := entries.Err(); err != nil || len(t.until) == 0 {
		return err
	}
	present, err := localAddresses()
	if err != nil {
		return err
	}
	var gone []netip.Addr
	for k := range t.until {
		if !present[k] {
			gone = append(gone, netip.AddrFrom16(k))
		}
	}
	return t.retire(gone)
}

func localAddresses() (map[key]bool, error) {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	for attempt := 1; errors.Is(err, netlink.ErrDumpInterrupted) && attempt < listAttempts; attempt++ {
		list, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	}
	present := map[key]bool{}
	for _, a := range list {
		present[key(a.IP.To16())] = true
	}
	return present, err
}

func (t *table) set(blocks []Block) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.until == nil {
		return errClosed
	}
	if len(blocks) == 0 {
		return nil
	}
	keys, windows := make([]key, len(blocks)), make([]window, len(blocks))
	for i, b := range blocks {
		if !b.Addr.IsValid() || b.Addr.Unmap().IsUnspecified() {
			return fmt.Errorf("cannot set a deadline for the address %q", b.Addr)
		}
		k := b.Addr.As16()
		until := max(t.until[k], t.clock.toKernel(b.Until))
		t.until[k] = until
		keys[i], windows[i] = k, window{From: t.clock.toKernel(b.From), Until: until}
	}
	// UpdateLock changes an entry in place. Without it, a packet could miss an entry that is being replaced.
	if _, err := t.kernel.BatchUpdate(keys, windows, &ebpf.BatchOptions{ElemFlags: uint64(ebpf.UpdateLock)}); err != nil {
		return fmt.Errorf("cannot store address deadlines in the eBPF map: %w", err)
	}
	return nil
}

func (t *table) clear(addrs []netip.Addr) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.clearLocked(addrs)
}

func (t *table) clearLocked(addrs []netip.Addr) error {
	if t.until == nil {
		return errClosed
	}
	var keys []key
	for _, a := range addrs {
		if _, ok := t.until[a.As16()]; ok {
			keys = append(keys, a.As16())
		}
	}
	for len(keys) > 0 {
		done, err := t.kernel.BatchDelete(keys, nil)
		if errors.Is(err, ebpf.ErrKeyNotExist) {
			done++ // the batch stopped at the missing key
		} else if err != nil {
			return fmt.Errorf("cannot remove address deadlines from the eBPF map: %w", err)
		}
		for _, k := range keys[:done] {
			delete(t.until, k)
		}
		keys = keys[done:]
	}
	return nil
}

func (t *table) clearAll() error {
	t.mu.Lock()
	var addrs []netip.Addr
	for k := range t.until {
		addrs = append(addrs, netip.AddrFrom16(k))
	}
	t.mu.Unlock()
	return t.clear(addrs)
}

func (t *table) close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.until = nil
	return t.kernel.Close()
}

// clock converts this process's CLOCK_BOOTTIME to that of bpf_ktime_get_boot_ns, which ignores time namespaces.
type clock struct {
	offset time.Duration // how far the process's clock is ahead
}

func readClock() (clock, error) {
	offset, err := deadline.ClockOffset()
	return clock{offset}, err
}

// toKernel saturates instead of overflowing.
func (c clock) toKernel(t time.Duration) time.Duration {
	switch {
	case t < c.offset:
		return 0
	case c.offset < 0 && t > math.MaxInt64+c.offset:
		return math.MaxInt64
	}
	return t - c.offset
}
