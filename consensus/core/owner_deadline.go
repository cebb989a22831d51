package core

import (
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

// SetAddressDeadlines makes the kernel drop the packets of the addresses in Block between the times From and Until on this
// node's clock, in place of any earlier period, and lifts the deadlines of the addresses in Clear. The caller must complete
// it before the next action, and must end the process if it fails.
type SetAddressDeadlines struct {
	Block       []netip.Addr
	From, Until time.Duration
	Clear       []netip.Addr
}

// SuspendAddressDeadline asks the node to disarm its address deadline for the given time, so that a reload has the whole
// lifetime of the addresses. A time of 0 ends a suspension.
type SuspendAddressDeadline struct{ For time.Duration }

func (EnableAddressFilter) action()   {}
func (SetAddressDeadlines) action()   {}
func (AddressFilterState) event()     {}
func (SuspendAddressDeadline) event() {}

// blockOverhang is how long an address stays blocked after its lifetime, unless its stop is verified earlier. It covers a
// kernel that is late in removing the address, which the next owner's probe cannot detect through the filter. The block must
// end eventually, because a machine whose daemon is gone may have to forward packets to the next owner.
const blockOverhang = time.Minute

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
	suspendedUntil time.Duration
	leaseStart     time.Duration
	hasLease       bool
	// addrs holds the expiring addresses that may be configured on this machine. stopped lists those that are gone, but
	// whose deadlines could not be lifted yet.
	addrs       map[netip.Addr]*guardedAddress
	stopped     []netip.Addr
	written     deadlineInputs
	prolongedAt time.Duration
	// beneficial caches Config.BenefitsFromAddressDeadline for the configuration with the given revision.
	beneficial bool
	revision   uint64
}

// guardedAddress is an expiring address from the beginning of its start until its stop is verified.
type guardedAddress struct {
	group    *localGroup
	lifetime time.Duration
	stopSeq  uint64 // the request that is stopping the address, or 0
}

// deadlineInputs holds everything whose change requires that all deadlines are written again.
type deadlineInputs struct {
	filter, gen          uint64
	leaseStart, enforced time.Duration
}

func newAddressDeadline(o *owner, r *reportQueue) *addressDeadline {
	d := &addressDeadline{shared: o.shared, owner: o, reports: r, addrs: map[netip.Addr]*guardedAddress{}}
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
	if e.ID == d.filter.ID {
		d.filter = e
	}
}

// inEffect returns the deadline that this node enforces, or 0.
func (d *addressDeadline) inEffect() time.Duration { return d.enforced }

func (d *addressDeadline) suspend(span time.Duration) { d.suspendedUntil = d.now + span }

// step brings the kernel up to date, and only then declares a new deadline. One declaration is in flight at a time.
// leaseStart is the send time of the newest granted renewal whose preceding entries this node has applied.
func (d *addressDeadline) step(leaseStart time.Duration, hasLease bool) {
	d.leaseStart, d.hasLease = leaseStart, hasLease
	if !d.opt.FiltersAddresses || !d.st.FormatEnabled(9) {
		return
	}
	d.enableOrRemoveFilter()
	n := d.st.Node(d.opt.Self)
	if d.inc.Gen == 0 || n == nil || n.Up != d.inc {
		return // Until the announcement, the declaration of the previous process applies.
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
	d.prolongBlocks()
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
	case !d.reachedOrWakeAt(d.suspendedUntil), len(d.addrs) > 0 && !d.hasLease:
		return 0, "" // Without a lease, the deadline of an inherited address would already have passed.
	}
	return d.timing.EffectiveAddressDeadline(), ""
}

// enableOrRemoveFilter keeps the filter installed only while it is of use. A process that has inherited addresses asks for
// it before its announcement, because their deadlines are running.
func (d *addressDeadline) enableOrRemoveFilter() {
	finished := d.stage >= lifeLeaving && !d.owner.mayBeRunning()
	switch {
	case d.filter.ID == 0:
		if !finished && d.isWanted() && (d.inc.Gen != 0 || len(d.addrs) > 0) {
			d.filter = AddressFilterState{ID: d.nextID()}
			d.emit(EnableAddressFilter{d.filter.ID})
		}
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

// writeDeadlines lifts the deadlines of stopped addresses, and moves the others after a lease grant or a change of the
// enforced deadline.
func (d *addressDeadline) writeDeadlines() {
	if !d.filter.Open {
		return
	}
	if stopped := slices.DeleteFunc(d.stopped, func(a netip.Addr) bool { return d.addrs[a] != nil }); len(stopped) > 0 {
		d.emit(SetAddressDeadlines{Clear: stopped})
	}
	d.stopped = nil
	in := deadlineInputs{filter: d.filter.ID, gen: d.inc.Gen, enforced: d.enforced}
	if d.enforced > 0 {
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
			d.recordDeadline(a.group)
		}
	}
	if len(list) > 0 {
		slices.SortFunc(list, netip.Addr.Compare)
		d.emitDeadline(list, d.currentDeadline(), lifetime)
	}
}

// prolongBlocks keeps an address blocked whose deadline has passed and whose stop hangs or fails.
func (d *addressDeadline) prolongBlocks() {
	if !d.filter.Open || len(d.addrs) == 0 || !d.elapsedOrWake(d.prolongedAt, blockOverhang/4) {
		return
	}
	d.prolongedAt = d.now
	var list []netip.Addr
	for addr, a := range d.addrs {
		if d.enforced > 0 && d.currentDeadline() <= d.now || !d.mayMoveDeadline(a.group) {
			list = append(list, addr)
		}
	}
	if len(list) > 0 {
		slices.SortFunc(list, netip.Addr.Compare)
		d.emitDeadline(list, d.now, 0)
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
		l.extendedAt = 0 // The end of the lifetime is part of the same interruption.
	}
	if at == 0 || at > d.now || l.deadline == 0 || at < l.deadline {
		l.deadline = at
	}
}

func (d *addressDeadline) emitDeadline(list []netip.Addr, at, lifetime time.Duration) {
	if at == 0 {
		d.emit(SetAddressDeadlines{Clear: list})
		return
	}
	d.emit(SetAddressDeadlines{Block: list, From: at, Until: d.now + lease.ExpiryWait(lifetime) + blockOverhang})
}

// beforeRun must be called before each Run action. It gives an address its deadline before the address is added.
func (d *addressDeadline) beforeRun(l *localGroup, r *state.ResourceConfig, req *resources.Request) {
	if !d.opt.FiltersAddresses || !r.IsExpiringAddress() {
		return
	}
	addr := r.IP.Prefix.Addr()
	switch a := d.addrs[addr]; {
	case req.Op == resources.OpStop && a != nil && a.group == l:
		a.stopSeq = req.Seq
	case req.Op == resources.OpStart:
		d.addrs[addr] = &guardedAddress{group: l, lifetime: r.IP.Lifetime}
		at := d.now
		if d.mayMoveDeadline(l) {
			at = d.currentDeadline()
		}
		if l.deadline = at; d.filter.Open || d.enforced > 0 {
			d.emitDeadline([]netip.Addr{addr}, at, r.IP.Lifetime)
		}
	}
}

// afterRun forgets an address whose stop has succeeded.
func (d *addressDeadline) afterRun(l *localGroup, res *resources.Result) {
	if len(d.addrs) == 0 || res.Op != resources.OpStop || res.Err != "" {
		return
	}
	for _, list := range [][]state.ResourceConfig{l.held, l.dropped} {
		for i := range list {
			if list[i].ID != res.Resource || list[i].IP == nil {
				continue
			}
			addr := list[i].IP.Prefix.Addr()
			if a := d.addrs[addr]; a != nil && a.group == l && a.stopSeq == res.Seq {
				d.forget(addr)
				l.deadline = 0 // The next lease grant sets it again if the group has other addresses.
			}
		}
	}
}

func (d *addressDeadline) forget(addr netip.Addr) {
	delete(d.addrs, addr)
	switch {
	case d.filter.Open:
		d.emit(SetAddressDeadlines{Clear: []netip.Addr{addr}})
	case d.inc.Gen == 0 || d.filter.ID != 0 && d.filter.Problem == "":
		d.stopped = append(d.stopped, addr) // The previous process may have left a deadline.
	}
}
