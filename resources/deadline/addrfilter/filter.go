// Package addrfilter makes the kernel stop answering for an IP address at a deadline, without help from the process
// that set the deadline. An eBPF program on every interface compares the boot-time clock with the times in a map.
//
// A Filter belongs to the network namespace in which Open was called, and must be used from that namespace.
package addrfilter

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"
)

// A Block drops the packets of Addr from the time From on. After Until, it drops only those that this machine sends from Addr,
// or translates so that they come from it. The times are readings of CLOCK_BOOTTIME in the calling process.
type Block struct {
	Addr        netip.Addr
	From, Until time.Duration
}

var errClosed = errors.New("the address filter is closed")

// A Filter controls the programs and their map. It is safe for concurrent use.
type Filter struct {
	table      *table
	incomplete error

	// mu is held while waiting for the kernel's network configuration lock, so Set and Clear must not take it.
	mu    sync.Mutex
	hooks []*hook // nil after Close
}

// Open loads and tests the programs, and attaches them to every interface. The blocks of an earlier process in this
// network namespace remain in effect, even if Open fails. They are retired if the machine no longer has their addresses. The
// error explains to an administrator why the filter is unavailable.
//
// Open waits for the network configuration lock, and for two RCU grace periods per interface that has no program yet.
func Open(ctx context.Context) (*Filter, error) {
	if err := checkSupport(); err != nil {
		return nil, err
	}
	t, err := openTable()
	if err != nil {
		return nil, explain(err)
	}
	f := &Filter{table: t}
	if err := f.install(ctx); err != nil {
		_ = f.Close()
		return nil, explain(err)
	}
	return f, nil
}

func (f *Filter) install(ctx context.Context) error {
	for _, d := range directions {
		h, err := loadHook(d, f.table.kernel)
		if err != nil {
			return err
		}
		f.hooks = append(f.hooks, h)
	}
	if err := f.selfTest(); err != nil {
		return fmt.Errorf("the eBPF program failed its self-test: %w", err)
	}
	f.incomplete = explain(eachInterface(ctx, f.Cover))
	return nil
}

// Incomplete returns the reason why Open could not cover every interface, or nil. Watch keeps trying.
func (f *Filter) Incomplete() error { return f.incomplete }

// Set adds or replaces the blocks, each one atomically, in one system call. It never lowers the Until of an address, and
// never waits for the network configuration lock. After an error, some of the blocks may have been set.
func (f *Filter) Set(blocks []Block) error { return f.table.set(blocks) }

// Clear removes the blocks of those addresses that have one. It never waits for the network configuration lock.
func (f *Filter) Clear(addrs []netip.Addr) error { return f.table.clear(addrs) }

// Cover makes sure that the programs are the first ones on an interface. It waits for the network configuration lock.
func (f *Filter) Cover(ifindex int) error {
	return f.eachHook(func(h *hook) error { return h.attachFirst(ifindex) })
}

// Close releases the file descriptors. The programs and their blocks stay in the kernel.
func (f *Filter) Close() error {
	err := f.table.close()
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(err, f.closeHooks())
}

// Remove detaches the programs from every interface, which ends all blocks, and closes the filter.
func (f *Filter) Remove(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hooks == nil {
		return errClosed
	}
	f.ClearRetired()
	f.table.tendRetired()
	// An interface that has moved to another namespace keeps its programs, and with them the map.
	return errors.Join(f.table.clearAll(), eachInterface(ctx, detachAll), f.closeHooks(), f.table.close())
}

func (f *Filter) eachHook(do func(*hook) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hooks == nil {
		return errClosed
	}
	var first error
	for _, h := range f.hooks {
		if err := do(h); first == nil {
			first = err
		}
	}
	return first
}

func (f *Filter) closeHooks() error {
	var err error
	for _, h := range f.hooks {
		err = errors.Join(err, h.close())
	}
	f.hooks = nil
	return err
}
