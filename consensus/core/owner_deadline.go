package core

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// EnableAddressFilter asks the caller to install the packet filter that enforces address deadlines, or to adopt that of an
// earlier process. AddressFilterState events with the same ID answer it. If ID is 0, the caller removes the filter instead.
type EnableAddressFilter struct{ ID uint64 }

// AddressFilterState reports the state of the filter, and each later change.
type AddressFilterState struct {
	ID uint64
	// Open is true if the filter accepts SetAddressDeadlines.
	Open bool
	// Problem is empty if the filter is open and covers every interface.
	Problem string
}

// SetAddressDeadlines makes the kernel stop answering for the addresses in Block at the time From on this node's clock, and
// lifts the deadlines of the addresses in Clear. After Until, the machine may forward another node's packets for a blocked address.
// The caller must complete the action before the next one, and must end the process if it fails.
type SetAddressDeadlines struct {
	Block       []netip.Addr
	From, Until time.Duration
	Clear       []netip.Addr
	// Retire lists blocked addresses that the machine has given up. It must not send translated packets from
	// them either, until they are blocked or cleared again, or until an action sets ClearRetired.
	Retire       []netip.Addr
	ClearRetired bool
}

// SuspendAddressDeadline asks the node to disarm its address deadline for the given time, so that a reload has the whole
// lifetime of the addresses. A time of 0 ends a suspension.
type SuspendAddressDeadline struct{ For time.Duration }

func (EnableAddressFilter) action()   {}
func (SetAddressDeadlines) action()   {}
func (AddressFilterState) event()     {}
func (SuspendAddressDeadline) event() {}

// addressDeadline keeps the kernel's deadlines at least as strict as anything that the log records, or may yet record, about
// this process (rule 29).
type addressDeadline struct {
	*shared
	owner   *owner
	reports *reportQueue
	// filter has the ID of the newest request, or 0 if the filter is not enabled.
	filter         AddressFilterState
	declared       state.AddressDeadline // the newest declaration, which the log may not have yet
	enforced       time.Duration         // the deadline in effect, or 0
	declaredBy     uint64                // the generation to which declared belongs
	mustAdopt      bool                  // an inherited filter has not been opened yet
	suspendedUntil time.Duration
	leaseStart     time.Duration
	hasLease       bool
	// addrs holds the expiring addresses that may be configured on this machine. stopped lists those that are gone, but
	// whose deadlines could not be lifted yet.
	addrs   map[netip.Addr]*guardedAddress
	stopped []netip.Addr
	written deadlineInputs
	// hasRetired is set if the filter may have retired addresses. rejoinedAt is since when this node has been in the cluster with
	// them, or 0.
	hasRetired bool
	rejoinedAt time.Duration
	// beneficial caches Config.BenefitsFromAddressDeadline for the configuration with the given revision.
	beneficial bool
	revision   uint64
}

// guardedAddress is an expiring address from the beginning of its start until its stop is verified.
type guardedAddress struct {
	group    *localGroup
	lifetime time.Duration
	startSeq uint64 // the start that has not returned yet, or 0
	stopSeq  uint64 // the request that is stopping the address, or 0
}

// deadlineInputs holds everything whose change requires that all deadlines are written again.
type deadlineInputs struct {
	filter, gen          uint64
	leaseStart, enforced time.Duration
}

func newAddressDeadline(o *owner, r *reportQueue) *addressDeadline {
	d := &addressDeadline{shared: o.shared, owner: o, reports: r, mustAdopt: o.opt.InheritsAddressFilter, addrs: map[netip.Addr]*guardedAddress{}}
	for _, l := range o.sortedGroups() {
		for _, r := range slices.Concat(l.dropped, l.held) {
			if r.IsExpiringAddress() && d.opt.FiltersAddresses {
				d.addrs[r.IP.Prefix.Addr()] = &guardedAddress{group: l, lifetime: r.IP.Lifetime}
			}
		}
	}
	return d
}

func (d *addressDeadline) handleFilterState(e AddressFilterState) {
	if e.ID != d.filter.ID {
		return
	}
	if d.filter = e; !e.Open {
		return
	}
	if stopped := slices.DeleteFunc(d.stopped, func(a netip.Addr) bool { return d.addrs[a] != nil }); len(stopped) > 0 {
		d.emit(SetAddressDeadlines{Retire: stopped})
	}
	d.hasRetired = d.hasRetired || d.mustAdopt
	d.stopped, d.mustAdopt = nil, false
}

// inEffect returns the deadline that this node enforces, or 0.
func (d *addressDeadline) inEffect() time.Duration { return d.enforced }

func (d *addressDeadline) suspend(span time.Duration) { d.suspendedUntil = d.now + span }

// step brings the kernel up to date, and only then declares a new deadline. One declaration is in flight at a time.
// leaseStart is the send time of the newest granted renewal whose preceding entries this node has applied.
func (d *addressDeadline) step(leaseStart time.Duration, hasLease bool) {
	d.leaseStart, d.hasLease = leaseStart, hasLease
	if !d.opt.FiltersAddresses {
		return
	}
	d.enableOrRemoveFilter()
	d.clearRetiredAfterRejoining()
	n := d.st.Node(d.opt.Self)
	if d.inc.Gen == 0 || n == nil || n.Up != d.inc {
		return // Until the announcement, the declaration of the previous process applies.
	}
	if d.declaredBy != d.inc.Gen {
		d.declaredBy, d.declared = d.inc.Gen, state.AddressDeadline{}
	}
	next := d.declared
	if n.AddressDeadline.Seq == d.declared.Seq && d.stage == lifeUp {
		next.After, next.Problem = d.desired()
	}
	if enforced := lease.EnforcedDeadline(n.AddressDeadline.After, next.After); enforced != d.enforced {
		d.enforced = enforced
		d.owner.applyTiming()
		d.wakeNow()
	}
	d.writeDeadlines()
	if next != d.declared {
		next.Seq++
		d.declared = next
		d.reports.drop("deadline")
		d.reports.enqueue("deadline", state.NodeDeadline{Inc: d.inc, Deadline: next})
	}
}

// isWanted reports whether the cluster configuration calls for a deadline on this node.
func (d *addressDeadline) isWanted() bool {
	if d.revision != d.st.Revision {
		d.revision, d.beneficial = d.st.Revision, d.st.Config.BenefitsFromAddressDeadline(d.opt.Self)
	}
	return d.beneficial && d.timing.EffectiveAddressDeadline() > 0
}

// desired returns what this node should declare now.
func (d *addressDeadline) desired() (after time.Duration, problem string) {
	switch {
	case !d.isWanted():
		return 0, ""
	case !d.filter.Open || d.filter.Problem != "":
		return 0, d.filter.Problem
	case !d.reachedOrWakeAt(d.suspendedUntil), !d.hasLease && (len(d.addrs) > 0 || d.owner.hasMovableServiceDeadline()):
		return 0, "" // Without a lease, the deadline of an inherited address would already have passed.
	}
	return d.timing.EffectiveAddressDeadline(), ""
}

// enableOrRemoveFilter keeps the filter installed only while it is of use. An inherited filter is opened at once, even without
// quorum, so that the blocks of stopped addresses can be lifted.
func (d *addressDeadline) enableOrRemoveFilter() {
	finished := d.stage >= lifeLeaving && !d.owner.mayBeRunning()
	switch {
	case d.filter.ID == 0:
		if d.mustAdopt || !finished && d.inc.Gen != 0 && d.isWanted() {
			d.filter = AddressFilterState{ID: d.nextID()}
			d.emit(EnableAddressFilter{d.filter.ID})
		}
	case d.mustAdopt:
	case finished || d.inc.Gen != 0 && d.enforced == 0 && !d.isWanted() && !d.hasLapsedAddress():
		d.filter = AddressFilterState{}
		d.emit(EnableAddressFilter{})
	}
}

// mayMoveDeadline reports whether no node can be counting on the present deadlines of the group's addresses.
func (d *addressDeadline) mayMoveDeadline(l *localGroup) bool {
	g := d.st.Group(l.name)
	return g != nil && g.Owner == d.inc && g.Epoch == l.epoch && g.LapseAt == 0
}

func (d *addressDeadline) hasLapsedAddress() bool {
	for _, a := range d.addrs {
		if !d.mayMoveDeadline(a.group) {
			return true
		}
	}
	return false
}

// writeDeadlines moves the deadlines after a lease grant or a change of the enforced deadline.
func (d *addressDeadline) writeDeadlines() {
	if !d.filter.Open {
		return
	}
	in := deadlineInputs{filter: d.filter.ID, gen: d.inc.Gen, enforced: d.enforced}
	if d.enforced > 0 || d.isWanted() {
		in.leaseStart = d.leaseStart
	}
	if in == d.written {
		return
	}
	d.written = in
	list := make([]netip.Addr, 0, len(d.addrs))
	var lifetime time.Duration
	for addr, a := range d.addrs {
		if d.mayMoveDeadline(a.group) {
			list, lifetime = append(list, addr), max(lifetime, a.lifetime)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare) // The actions of the core must not depend on the order of a map.
	for _, addr := range list {
		d.recordDeadline(d.addrs[addr].group)
	}
	if len(list) > 0 {
		d.emitDeadline(list, d.currentDeadline(), lifetime)
	}
}

// currentDeadline returns the time until which the newest lease grant lets addresses answer, or 0 if no deadline is enforced.
func (d *addressDeadline) currentDeadline() time.Duration {
	if d.enforced == 0 {
		return 0
	}
	return d.leaseStart + d.enforced
}

// recordDeadline notes the group's new deadline, and logs the interruption if that ends one.
func (d *addressDeadline) recordDeadline(l *localGroup) {
	at := d.currentDeadline()
	if l.deadline != 0 && l.deadline < d.now && (at == 0 || at > d.now) && l.runner.Phase() == resources.PhaseRunning {
		d.owner.journalExpiredAddresses(l, d.now-l.deadline)
	}
	if at == 0 || at > d.now || l.deadline == 0 || at < l.deadline {
		l.deadline = at
	}
}

func (d *addressDeadline) emitDeadline(list []netip.Addr, at, lifetime time.Duration) {
	switch {
	case at != 0:
	case !d.isWanted():
		d.emit(SetAddressDeadlines{Clear: list})
		return
	case !d.hasLease:
		return // The deadlines of the previous process apply.
	default: // The deadline is suspended, but the end of the lifetime alone would not stop translated packets.
		at = d.leaseStart + lease.SilenceAfter(lifetime, 0)
	}
	d.emit(SetAddressDeadlines{Block: list, From: at, Until: d.now + lease.ExpiryWait(lifetime)})
}

// beforeRun must be called before each Run action. It gives an address its deadline before the address is added.
func (d *addressDeadline) beforeRun(l *localGroup, r *state.ResourceConfig, req *resources.Request) {
	if !d.opt.FiltersAddresses || r.IP == nil {
		return
	}
	addr := r.IP.Prefix.Addr()
	switch a := d.addrs[addr]; {
	case !r.IsExpiringAddress():
		if req.Op == resources.OpStart && a == nil && d.hasRetired && d.filter.Open {
			d.emit(SetAddressDeadlines{Clear: []netip.Addr{addr}})
		}
	case req.Op == resources.OpStop && a == nil && l.state == localStray && d.opt.InheritsAddressFilter:
		d.addrs[addr] = &guardedAddress{group: l, stopSeq: req.Seq}
	case req.Op == resources.OpStop && a != nil && a.group == l && a.startSeq == 0:
		a.stopSeq = req.Seq
	case req.Op == resources.OpStart:
		d.addrs[addr] = &guardedAddress{group: l, lifetime: r.IP.Lifetime, startSeq: req.Seq}
		at := d.now
		if d.mayMoveDeadline(l) {
			at = d.currentDeadline()
		}
		if l.deadline = at; d.filter.Open || d.enforced > 0 {
			d.emitDeadline([]netip.Addr{addr}, at, r.IP.Lifetime)
		}
	}
}

// afterRun forgets an address whose stop has succeeded, unless an abandoned start could still add it.
func (d *addressDeadline) afterRun(l *localGroup, res *resources.Result) {
	if len(d.addrs) == 0 || res.Op == resources.OpMonitor {
		return
	}
	for _, list := range [][]state.ResourceConfig{l.held, l.dropped} {
		for i := range list {
			if list[i].ID != res.Resource || list[i].IP == nil {
				continue
			}
			addr := list[i].IP.Prefix.Addr()
			switch a := d.addrs[addr]; {
			case a == nil || a.group != l:
			case a.startSeq == res.Seq:
				a.startSeq = 0
			case a.stopSeq == res.Seq && res.Err == "":
				d.forget(addr)
				l.deadline = 0 // The next lease grant sets it again if the group has other addresses.
			}
		}
	}
}

// forget retires an address even after a planned stop, because the connections that the machine has translated outlive the address.
func (d *addressDeadline) forget(addr netip.Addr) {
	delete(d.addrs, addr)
	switch {
	case d.filter.Open:
		d.hasRetired, d.rejoinedAt = true, 0
		d.emit(SetAddressDeadlines{Retire: []netip.Addr{addr}})
	case d.mustAdopt && !slices.Contains(d.stopped, addr):
		d.stopped = append(d.stopped, addr)
	}
}

// retirementAfterRejoining is how long addresses stay retired on a node that is back in the cluster. The clients that were cut off with
// it send their packets here until they receive the new owner's announcement, which is repeated every 10 s by default.
const retirementAfterRejoining = 20 * time.Second

func (d *addressDeadline) clearRetiredAfterRejoining() {
	if !d.hasRetired || !d.filter.Open || d.leader == "" || d.inc.Gen == 0 {
		d.rejoinedAt = 0
		return
	}
	d.rejoinedAt = cmp.Or(d.rejoinedAt, d.now)
	if d.reachedOrWakeAt(d.rejoinedAt + retirementAfterRejoining) {
		d.hasRetired = false
		d.emit(SetAddressDeadlines{ClearRetired: true})
	}
}
