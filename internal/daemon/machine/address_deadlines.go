package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources/deadline/addrfilter"
)

const (
	// coverMaxAge is how long an interface counts as covered without another query, which takes the network configuration lock.
	coverMaxAge = time.Second
	// A failure to open the filter is usually permanent, so the delay between attempts doubles up to maxOpenDelay.
	minOpenDelay, maxOpenDelay = 100 * time.Millisecond, 10 * time.Minute
	// adoptionPatience is how long a start waits for further attempts.
	adoptionPatience = time.Second
)

// AddressDeadlines operates the kernel's address filter for the core. It implements driver.AddressFilter.
type AddressDeadlines struct {
	log     *slog.Logger
	report  func(core.Event)
	marker  string // a file that holds the boot ID while the filter is installed
	boot    ids.Boot
	request atomic.Uint64 // the ID of the newest core.EnableAddressFilter
	wake    chan struct{}
	created time.Time

	mu        sync.Mutex
	inherited bool                // an earlier process has left a filter that this one has not opened yet
	openErr   error               // why the latest attempt to open it failed
	filter    *addrfilter.Filter  // nil unless it is open
	guarded   map[netip.Addr]bool // the addresses to which this process has given a deadline
	covered   map[int]bool        // the interfaces that were found to be covered since coveredAt
	coveredAt time.Time
}

// NewAddressDeadlines returns an AddressDeadlines that passes the state of the filter to report. The directory must survive a stop
// of the service.
func NewAddressDeadlines(dir string, boot ids.Boot, log *slog.Logger, report func(core.Event)) *AddressDeadlines {
	d := &AddressDeadlines{log: log, report: report, marker: filepath.Join(dir, "address-filter"), boot: boot, wake: make(chan struct{}, 1)}
	d.created = time.Now()
	installedIn, err := os.ReadFile(d.marker)
	d.inherited = err == nil && ids.Boot(installedIn) == boot
	return d
}

// IsInherited reports whether an earlier process of this boot has left the filter installed.
func (d *AddressDeadlines) IsInherited() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.inherited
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
	f := d.open(ctx, id)
	if f == nil {
		return
	}
	var unmarked error // Without the marker, the next process might never lift the blocks.
	if !d.IsInherited() {
		unmarked = os.WriteFile(d.marker, []byte(d.boot), 0o600)
	}
	d.mu.Lock()
	d.filter, d.guarded, d.inherited = f, map[netip.Addr]bool{}, false
	d.mu.Unlock()
	report := func(problem error) {
		e := core.AddressFilterState{ID: id, Open: true}
		if problem = cmp.Or(problem, unmarked); problem != nil {
			e.Problem = problem.Error()
		}
		d.report(e)
	}
	report(f.Incomplete())

	watchCtx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { f.Watch(watchCtx, report) })
	d.awaitOtherRequest(ctx, id)
	cancel()
	watcher.Wait()
	if d.request.Load() == id {
		return // The event loop may use the filter until Close.
	}
	if err := d.takeFilter().Remove(ctx); err != nil {
		d.log.Warn("failed to remove the packet filter that enforces the address deadline", "code", reason.VIPUpdateFailed, "err", err)
		return
	}
	_ = os.Remove(d.marker) // A stale marker makes the next process open and remove the filter again.
}

// open tries to open the filter for as long as the request stands, and returns nil if it does not succeed.
func (d *AddressDeadlines) open(ctx context.Context, id uint64) *addrfilter.Filter {
	for delay := minOpenDelay; ctx.Err() == nil && d.request.Load() == id; delay = min(2*delay, maxOpenDelay) {
		f, err := addrfilter.Open(ctx)
		if err == nil {
			return f
		}
		d.mu.Lock()
		d.openErr = err
		d.mu.Unlock()
		d.report(core.AddressFilterState{ID: id, Problem: err.Error()})
		pause, cancel := context.WithTimeout(ctx, delay)
		d.awaitOtherRequest(pause, id)
		cancel()
	}
	return nil
}

func (d *AddressDeadlines) takeFilter() *addrfilter.Filter {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.filter
	d.filter, d.guarded, d.coveredAt = nil, nil, time.Time{}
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
	for _, addr := range slices.Concat(a.Clear, a.Retire) {
		delete(d.guarded, addr)
	}
	err := errors.Join(d.filter.Clear(a.Clear), d.filter.Retire(a.Retire), d.filter.Set(blocks))
	if a.ClearRetired {
		d.filter.ClearRetired()
	}
	if err != nil {
		return fmt.Errorf("cannot update the address deadline: %w", err)
	}
	return nil
}

// mayUseInterface reports whether the address's deadline, if it has one, applies on the given interface, which may be new.
// A lasting failure makes the core disarm the deadline.
func (d *AddressDeadlines) mayUseInterface(addr netip.Addr, ifindex int) bool {
	d.mu.Lock()
	if time.Since(d.coveredAt) > coverMaxAge {
		d.covered, d.coveredAt = map[int]bool{}, time.Now()
	}
	f, uncertain := d.filter, d.guarded[addr] && !d.covered[ifindex]
	d.mu.Unlock()
	if !uncertain {
		return true
	}
	err := f.Cover(ifindex)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.covered[ifindex] = err == nil
	return err == nil
}

// adoptionError returns why this process cannot control an inherited filter, or nil.
func (d *AddressDeadlines) adoptionError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.inherited {
		return nil
	}
	return d.openErr
}

// awaitAdoption waits until this process controls an inherited filter, which could otherwise block an address that it starts.
func (d *AddressDeadlines) awaitAdoption(ctx context.Context) error {
	for began := time.Now(); ; {
		d.mu.Lock()
		inherited, err := d.inherited, d.openErr
		d.mu.Unlock()
		if !inherited {
			return nil
		}
		if err != nil && time.Since(began) > adoptionPatience || ctx.Err() != nil {
			return fmt.Errorf("the packet filter of an earlier picket daemon may block this address until this node is rebooted, "+
				"and cannot be opened: %w", cmp.Or(err, ctx.Err()))
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// InaccessibleFilters reports the groups on this node that are blocked by a packet filter which the daemon has inherited and cannot
// open. In maintenance mode, no failed start or health check reveals that outage. Both filters are nil in a shadow cluster.
func InaccessibleFilters(s state.State, self ids.Node, addresses *AddressDeadlines, services *ServiceDeadlines) (out []plan.Condition) {
	if addresses == nil {
		return nil
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Owner.Node != self {
			continue
		}
		for _, r := range g.Held {
			var err error
			if r.IsExpiringAddress() {
				err = addresses.adoptionError()
			} else if r.HasServiceDeadline() {
				err = services.adoptionError(r.ID)
			}
			if err != nil {
				why := reason.New(reason.FilterInaccessible, "group", string(g.Name), "node", string(self), "resource", string(r.ID),
					"why", flattenError(err).Error(), "age", time.Since(addresses.created).Round(time.Second).String())
				out = append(out, plan.Condition{Subject: string(g.Name), Reason: why})
				break
			}
		}
	}
	return out
}
