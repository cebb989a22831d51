package machine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/internal/addrfilter"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
)

// AddressDeadlines operates the kernel's address filter for the core. It implements driver.AddressFilter.
type AddressDeadlines struct {
	log     *slog.Logger
	report  func(core.Event)
	request atomic.Uint64 // the ID of the newest core.EnableAddressFilter
	wake    chan struct{}

	mu      sync.Mutex
	filter  *addrfilter.Filter  // nil unless it is open
	guarded map[netip.Addr]bool // the addresses to which this process has given a deadline
}

// NewAddressDeadlines returns an AddressDeadlines that passes the state of the filter to report.
func NewAddressDeadlines(log *slog.Logger, report func(core.Event)) *AddressDeadlines {
	return &AddressDeadlines{log: log, report: report, wake: make(chan struct{}, 1)}
}

// Enable has Run install or remove the filter, both of which can wait for the kernel's network configuration lock.
func (d *AddressDeadlines) Enable(a core.EnableAddressFilter) {
	d.request.Store(a.ID)
	cluster.Wake(d.wake)
}

// Run carries out the requests of Enable until ctx is done. On a nil receiver it returns immediately.
func (d *AddressDeadlines) Run(ctx context.Context) error {
	for d != nil && ctx.Err() == nil {
		if id := d.request.Load(); id != 0 {
			d.serve(ctx, id)
		} else {
			d.awaitOtherRequest(ctx, id)
		}
	}
	return nil
}

func (d *AddressDeadlines) awaitOtherRequest(ctx context.Context, id uint64) {
	for d.request.Load() == id && ctx.Err() == nil {
		select {
		case <-d.wake:
		case <-ctx.Done():
		}
	}
}

// serve keeps the filter attached for as long as the request stands. The filter stays in the kernel unless the core has asked
// for its removal, because other nodes rely on it after this process has ended.
func (d *AddressDeadlines) serve(ctx context.Context, id uint64) {
	f, err := addrfilter.Open()
	report := func(problem error) {
		e := core.AddressFilterState{ID: id, Open: err == nil}
		if problem != nil {
			e.Problem = problem.Error()
		}
		d.report(e)
	}
	if err != nil {
		report(err)
		d.awaitOtherRequest(ctx, id)
		return
	}
	d.mu.Lock()
	d.filter, d.guarded = f, map[netip.Addr]bool{}
	d.mu.Unlock()
	report(nil)

	watchCtx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { f.Watch(watchCtx, report) })
	d.awaitOtherRequest(ctx, id)
	cancel()
	watcher.Wait()
	if d.request.Load() == id {
		return // The event loop may use the filter until Close.
	}
	if err := d.takeFilter().Remove(); err != nil {
		d.log.Warn("failed to remove the packet filter that enforces the address deadline", "code", reason.VIPUpdateFailed, "err", err)
	}
}

func (d *AddressDeadlines) takeFilter() *addrfilter.Filter {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.filter
	d.filter, d.guarded = nil, nil
	return f
}

// Close releases this process's references to the filter. Run and the event loop must have ended.
func (d *AddressDeadlines) Close() error {
	if f := d.takeFilter(); f != nil {
		return f.Close()
	}
	return nil
}

// Set writes deadlines to the kernel.
func (d *AddressDeadlines) Set(a core.SetAddressDeadlines) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.filter == nil {
		return errors.New("cannot update the address deadline, because its packet filter is not installed")
	}
	blocks := make([]addrfilter.Block, len(a.Block))
	for i, addr := range a.Block {
		blocks[i], d.guarded[addr] = addrfilter.Block{Addr: addr, From: a.From, Until: a.Until}, true
	}
	for _, addr := range a.Clear {
		delete(d.guarded, addr)
	}
	if err := errors.Join(d.filter.Clear(a.Clear), d.filter.Set(blocks)); err != nil {
		return fmt.Errorf("cannot update the address deadline: %w", err)
	}
	return nil
}

// mayUseInterface reports whether the address's deadline, if it has one, applies on the given interface, which may be new.
// A lasting failure makes the core disarm the deadline, so the result does not stay false.
func (d *AddressDeadlines) mayUseInterface(addr netip.Addr, ifindex int) bool {
	d.mu.Lock()
	f, guarded := d.filter, d.guarded[addr]
	d.mu.Unlock()
	return !guarded || f.Cover(ifindex) == nil
}
