package sim

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// expiringAddresses tracks the addresses that a machine's kernel removes unless a lease grant extends them.
type expiringAddresses struct {
	extendUntil map[ids.Group]time.Duration // deadline for extensions under the newest lease grant, on the machine's clock
	lifetime    map[ids.Resource]time.Duration
	generation  map[ids.Resource]int // incremented by each extension, which cancels the earlier expiry timer
	expired     map[ids.Resource]*runningResource
	address     map[ids.Resource]netip.Addr
	blocks      map[netip.Addr]time.Duration // deadlines on the machine's clock; nil unless the filter is installed
	retired     map[netip.Addr]bool          // addresses that are gone, but from which the machine still sends nothing
}

func newExpiringAddresses() expiringAddresses {
	return expiringAddresses{map[ids.Group]time.Duration{}, map[ids.Resource]time.Duration{}, map[ids.Resource]int{},
		map[ids.Resource]*runningResource{}, map[ids.Resource]netip.Addr{}, nil, map[netip.Addr]bool{}}
}

// forget removes what is left of an earlier instance of a resource that had a lifetime.
func (a expiringAddresses) forget(r ids.Resource) {
	delete(a.lifetime, r)
	delete(a.address, r)
}

// maxKernelDelay is the longest time by which the kernel may be late in removing an expired address.
const maxKernelDelay = time.Second

// addAddressExpiry applies Options.Expiry to c. Except in the first configuration, it gives a lifetime to the
// resources of every group that consists only of addresses and reserved disks. With Options.NoFence, it also
// removes all fence devices.
func (w *World) addAddressExpiry(c *state.Config) {
	if !w.opt.Expiry {
		return
	}
	for i := range c.Nodes {
		if w.opt.NoFence {
			c.Nodes[i].Fence = nil
		}
	}
	if w.ledger.head.Index == 0 && !w.opt.Detach {
		return
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
			return r.IP == nil && (r.Filesystem == nil || !w.opt.Reserved) && (r.ID != dataResource || !w.opt.Detach)
		}) {
			continue
		}
		g.Resources = slices.Clone(g.Resources)
		for j := range g.Resources {
			r := &g.Resources[j]
			if r.ID == dataResource {
				r.ProofLife = c.Timing.AddressLifetime()
				continue
			}
			if r.IP == nil {
				fs := *r.Filesystem
				fs.Reserve, fs.ReserveLife = true, c.Timing.AddressLifetime()
				r.Filesystem = &fs
				continue
			}
			ip := *r.IP
			ip.Lifetime = c.Timing.AddressLifetime()
			r.IP = &ip
		}
	}
}

// reapplyConfigAfterUpgrade applies the base configuration again after the log format was raised, so that
// running addresses get their lifetimes.
func (w *World) reapplyConfigAfterUpgrade() {
	if w.opt.Expiry {
		w.after(w.randomDuration(0, 3*time.Second), func() { w.applyConfig(w.baseConfig()) })
	}
}

// inheritAddresses lets a new process extend the addresses in the record before it has adopted them.
func (p *process) inheritAddresses() {
	for _, e := range p.m.runRecord {
		for _, r := range e.InheritedAddresses() {
			if run := p.m.running[r.ID]; run != nil {
				run.inheritedBy = p
			}
		}
	}
}

// extendAddresses extends the addresses of the given groups, as the daemon does for a new lease grant. The
// extension happens at a random moment before the deadline. It never happens afterward, because the kernel
// would cancel the request of the real process at the deadline.
func (p *process) extendAddresses(a core.ExtendAddresses) {
	m, w := p.m, p.m.w
	for _, g := range a.Groups {
		m.addrs.extendUntil[g] = a.Until
	}
	d := w.randomDuration(0, 3*time.Millisecond)
	if w.opt.Latest || w.chance(20) {
		d = max(0, a.Until-time.Millisecond-m.clock())
	}
	p.after(d, func() {
		for _, r := range m.runningResources() {
			if run := m.running[r]; (run.startedBy == p || run.inheritedBy == p) && slices.Contains(a.Groups, run.group) {
				m.extendAddress(r, run, a.Until)
			}
		}
		for _, r := range slices.Sorted(maps.Keys(m.addrs.expired)) {
			if run := m.addrs.expired[r]; run.startedBy == p && slices.Contains(a.Groups, run.group) {
				m.extendAddress(r, run, a.Until)
			}
		}
	})
}

// extendAddress restarts the lifetime of an address, and restores the address if it had expired. It returns
// false and does nothing if the deadline until has passed. A resource without a lifetime needs no extension.
func (m *machine) extendAddress(r ids.Resource, run *runningResource, until time.Duration) bool {
	w, life := m.w, m.addrs.lifetime[r]
	if life == 0 {
		return true
	}
	if m.clock() >= until {
		return false
	}
	if m.running[r] == nil {
		w.tracef("%s: %s is back", m.name, r)
	}
	for _, o := range w.machines {
		if o != m && o.isOn() && o.running[r] != nil && !o.running[r].overslept && !o.isBlocked(r) {
			w.violationf("TWO OWNERS: %s runs on %s and is extended on %s", r, o.name, m.name)
		}
	}
	m.running[r] = run
	delete(m.addrs.expired, r)
	m.addrs.generation[r]++
	generation, boot := m.addrs.generation[r], m.boot
	late := w.randomDuration(0, maxKernelDelay)
	if w.opt.Latest || w.chance(20) {
		late = maxKernelDelay
	}
	span := life + late
	var expire func()
	expire = func() {
		switch {
		case m.boot != boot || m.addrs.generation[r] != generation || m.running[r] != run:
		case m.power == hibernated: // The kernel does not count the time in hibernation against the lifetime.
			run.overslept = true
			rest := w.now - m.frozenAt
			m.deferredEvents = append(m.deferredEvents, func() { w.after(rest, expire) })
		case m.isOn():
			w.tracef("%s: %s has expired", m.name, r)
			w.stats.Lapsed++
			m.addrs.expired[r] = run
			delete(m.running, r)
		}
	}
	run.overslept = false
	w.after(span-time.Duration(int64(span)/1_000_000*m.rawPPM), expire)
	return true
}

// reserveDisk simulates the persistent reservation of a shared disk during a start. The disk accepts the new
// owner's key and rejects the previous owner from then on. The start fails if a later key holds the disk, or
// if the resource does not use reservations and another node has one. reserveDisk returns the reason for a
// failure, or an empty string.
func (p *process) reserveDisk(a core.Run) string {
	w, disk := p.m.w, diskNumber(a.Resource)
	if disk == 0 {
		return ""
	}
	key := w.reservations[disk]
	switch {
	case !a.Resource.ReservesDisk() && key.epoch != 0 && key.node != p.m.name:
		return "the disk refuses what is not registered"
	case !a.Resource.ReservesDisk():
		return ""
	case key.epoch > p.diskKey(a):
		return "a later owner has the disk"
	}
	w.reservations[disk] = reservationHolder{p.m.name, p.diskKey(a)}
	for _, m := range w.machines {
		for _, r := range m.runningResources() {
			if run := m.running[r]; m != p.m && m.isOn() && run.disk == disk && run.reserved {
				w.tracef("%s: the disk refuses %s from now on", m.name, r)
				w.stats.ShutOut++
				delete(m.running, r)
			}
		}
	}
	return ""
}

// reservationHolder identifies the owner whose key is registered on a disk.
type reservationHolder struct {
	node  ids.Node
	epoch ids.Epoch
}

// startIfExtensionPermitted calls do and returns its result if a lease grant permits an extension now.
func (p *process) startIfExtensionPermitted(a core.Run, do func() string) (why string, isPermitted bool) {
	until := p.m.addrs.extendUntil[a.Request.Group]
	if p.m.clock() >= until {
		return "", false
	}
	if a.Resource.IP != nil {
		p.m.addrs.lifetime[a.Resource.ID] = a.Resource.RenewalLifetime()
		p.m.addrs.address[a.Resource.ID] = a.Resource.IP.Prefix.Addr()
	}
	why = do()
	if run := p.m.running[a.Resource.ID]; why == "" && run != nil {
		p.m.extendAddress(a.Resource.ID, run, until)
	}
	return why, true
}

// startWithinExtensionWindow delays the start of an expiring resource until a lease grant permits an extension.
// It then calls do and passes the result to done. If the start times out first, done receives an error text.
// As in resources/ip, a cancellation ends the wait.
func (op *operation) startWithinExtensionWindow(do func() string, done func(string)) {
	p, a := op.p, op.run
	end := p.m.clock() + a.Request.Timeout
	var try func()
	try = func() {
		if op.finished {
			return
		}
		why, isPermitted := p.startIfExtensionPermitted(a, do)
		switch {
		case isPermitted:
			done(why)
		case p.m.clock() >= end:
			done("no grant came in time")
		default:
			p.after(2*time.Millisecond, try)
		}
	}
	try()
}

// ownedResource identifies a resource under one grant.
type ownedResource struct {
	id    ids.Resource
	epoch ids.Epoch
}

// checkLapsed checks a Lapsed entry, which ends an ownership without a report from the owner. No resource of
// the group may still run there, except a blocked address, a reserved disk, a service that may run twice, or a database
// whose acknowledgements are checked instead.
func (w *World) checkLapsed(old state.State, index uint64, name ids.Group) {
	w.stats.ByExpiry++
	g := old.Group(name)
	w.recordDatabaseLapse(g)
	for _, r := range slices.Concat(g.Held, g.Dropped) {
		if r.MayRunTwice || r.CoveringDisks() != nil {
			w.mayOutlive[ownedResource{r.ID, g.Epoch}] = true
		}
	}
	m := w.machine(g.Owner.Node)
	if !m.isOn() || m.boot != g.Owner.Boot {
		return
	}
	w.checkNoKnownEscape(m, &old, g)
	for _, r := range m.runningResources() {
		if w.mayOutlive[ownedResource{r, m.running[r].epoch}] {
			continue
		}
		if m.running[r].group == name && m.isBlocked(r) {
			w.stats.ByDeadline++
			continue
		}
		if m.running[r].group == name && m.running[r].epoch <= g.Epoch && !m.running[r].reserved && !w.isFormerPrimary(r, m.running[r].epoch) {
			w.violationf("[%d] the addresses of %s count as expired on %s, and %s is there", index, name, m.name, r)
		}
	}
}
