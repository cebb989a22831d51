package sim

import (
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// isBlocked reports whether r is an address whose deadline has passed.
func (m *machine) isBlocked(r ids.Resource) bool {
	from, ok := m.addrs.blocks[m.addrs.address[r]]
	return ok && from <= m.clock() || m.addrs.retired[m.addrs.address[r]]
}

// enableAddressFilter opens the filter after a delay, or removes it. Until the faults end, some attempts fail.
func (p *process) enableAddressFilter(a core.EnableAddressFilter) {
	w, wasOpen := p.m.w, p.filter.Open
	if p.filter = (core.AddressFilterState{ID: a.ID}); a.ID == 0 {
		if wasOpen {
			p.m.addrs.blocks = nil
			clear(p.m.addrs.retired)
		}
		w.checkUnblockedAddresses(p.m)
		return
	}
	p.after(w.randomDuration(time.Millisecond, 60*time.Millisecond), func() { p.openAddressFilter(a.ID) })
}

func (p *process) openAddressFilter(id uint64) {
	m := p.m
	if p.filter.ID != id {
		return
	}
	if m.w.dropProposals && m.w.chance(15) {
		p.after(10*time.Second, func() { p.openAddressFilter(id) })
		p.step(core.AddressFilterState{ID: id, Problem: "eBPF is not permitted"})
		return
	}
	kept := map[netip.Addr]time.Duration{}
	for r := range m.running {
		if from, ok := m.addrs.blocks[m.addrs.address[r]]; ok {
			kept[m.addrs.address[r]] = from
		}
	}
	for addr := range m.addrs.blocks {
		if _, present := kept[addr]; !present {
			m.addrs.retired[addr] = true
		}
	}
	m.addrs.blocks, p.filter.Open = kept, true
	p.step(p.filter)
}

// checkNoBlockRemains checks, in a cluster that has recovered, that only configured addresses have a deadline.
func (w *World) checkNoBlockRemains() {
	for _, m := range w.machines {
		if len(m.addrs.blocks) > len(m.running) {
			w.violationf("NOT ALIVE: %s has deadlines for %v, but runs only %v", m.name, m.addrs.blocks, m.runningResources())
		}
	}
}

func (p *process) setAddressDeadlines(a core.SetAddressDeadlines) {
	m := p.m
	if !p.filter.Open {
		m.w.violationf("rule 29: %s sets deadlines without an open filter", m.name)
		return
	}
	for _, addr := range a.Clear {
		delete(m.addrs.blocks, addr)
		delete(m.addrs.retired, addr)
	}
	for _, addr := range a.Retire {
		if _, blocked := m.addrs.blocks[addr]; blocked {
			delete(m.addrs.blocks, addr)
			m.addrs.retired[addr] = true
		}
	}
	if a.ClearRetired {
		clear(m.addrs.retired)
	}
	for _, addr := range a.Block {
		m.addrs.blocks[addr] = a.From
		delete(m.addrs.retired, addr)
	}
	m.w.checkUnblockedAddresses(m)
}

// checkUnblockedAddresses checks that the machine answers only for expiring addresses that the log assigns to it.
func (w *World) checkUnblockedAddresses(m *machine) {
	for _, r := range m.runningResources() {
		addr, expires := m.addrs.address[r]
		if g := w.ledger.head.Group(m.running[r].group); expires && !m.isBlocked(r) && (g == nil || g.Epoch != m.running[r].epoch) {
			w.violationf("rule 29: %s answers for %v again after its ownership has ended", m.name, addr)
		}
	}
}

// checkDeclaredDeadline checks that the kernel enforces the deadline that the committed log records for the machine. A violation
// would become visible only if the daemon froze at this very moment.
func (w *World) checkDeclaredDeadline(m *machine) {
	n := w.ledger.head.Node(m.name)
	if n == nil || n.AddressDeadline.After == 0 || n.Up.Boot != m.boot || !m.isOn() {
		return
	}
	for _, r := range m.runningResources() {
		addr, expires := m.addrs.address[r]
		if g := w.ledger.head.Group(m.running[r].group); !expires || g == nil || g.LapseAt != 0 {
			continue
		}
		if at, ok := m.addrs.blocks[addr]; !ok || at > m.clock()+n.AddressDeadline.After {
			w.violationf("rule 29: the log records a deadline of %v that %s does not enforce for %v", n.AddressDeadline.After, m.name, addr)
		}
	}
}

// reportEarlierRounds tells the core when this server last took part in a round before the given term, as the driver does.
func (s *raftServer) reportEarlierRounds(term uint64) {
	last := s.lastRoundAt[0]
	for t, at := range s.lastRoundAt {
		if t < term {
			last = max(last, at)
		}
	}
	s.deferCoreEvent(core.EarlierRounds{Term: term, Ago: s.p.m.clock() - last})
}

// injectDeadlineFaults subjects one owner to several events in quick succession, so that they overlap with its declarations
// and with the short wait for its addresses.
func (w *World) injectDeadlineFaults() {
	groups := w.ledger.head.Groups
	if len(groups) == 0 {
		return
	}
	g := groups[w.rng.IntN(len(groups))]
	m := w.machine(g.Owner.Node)
	for range 1 + w.rng.IntN(4) {
		if m == nil || m.proc == nil || !m.isOn() {
			return
		}
		w.injectDeadlineFault(m, g.Name)
		w.run(w.randomDuration(0, []time.Duration{10 * time.Millisecond, w.timing().Dead, 3 * w.timing().Dead}[w.rng.IntN(3)]))
	}
}

func (w *World) injectDeadlineFault(m *machine, group ids.Group) {
	p, d := m.proc, w.randomDuration(100*time.Millisecond, 2*w.timing().AddressLifetime())
	switch w.rng.IntN(7) {
	case 0:
		w.pauseDaemon(m, d)
	case 1:
		w.tracef("fault: %s: picket is killed for %v", m.name, d/4)
		m.killDaemon()
		w.after(d/4, m.startDaemon)
	case 2:
		w.tracef("%s suspends its address deadline for %v", m.name, d/4)
		p.step(core.SuspendAddressDeadline{For: d / 4})
	case 3:
		c, t := w.baseConfig(), w.timing()
		c.Timing.AddressDeadline = []time.Duration{0, state.AddressDeadlineOff, t.AddressLifetime(),
			t.DeadlineRenewInterval() + t.Dead + t.GrantLatency}[w.rng.IntN(4)]
		w.applyConfig(c)
	case 4:
		w.tracef("fault: %s cannot stop %s for %v", m.name, group, d)
		m.opFaults["stop "+string(group)] = "fail"
		w.after(d, func() { delete(m.opFaults, "stop "+string(group)) })
		w.submitOperatorCommand(state.Move{Group: group, To: w.randomOtherMachine(m).name, Operator: "root"})
	default:
		peers := w.machines
		if w.chance(40) {
			peers = []*machine{w.randomOtherMachine(m)}
		}
		w.tracef("fault: %s is cut off from %d machines for %v", m.name, len(peers), d)
		for _, o := range peers {
			w.setBlocked(m.name, o.name, true)
			w.setBlocked(o.name, m.name, true)
			w.after(d, func() { w.setBlocked(m.name, o.name, false); w.setBlocked(o.name, m.name, false) })
		}
	}
}
