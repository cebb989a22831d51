package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// addresses are those of a machine that its kernel removes unless a grant extends them.
type addresses struct {
	until map[ids.Group]time.Duration // up to when the newest grant lets them be extended, own clock
	life  map[ids.Resource]time.Duration
	turn  map[ids.Resource]int // rises with every extension: an older end is void
	gone  map[ids.Resource]*running
}

func newAddresses() addresses {
	return addresses{map[ids.Group]time.Duration{}, map[ids.Resource]time.Duration{}, map[ids.Resource]int{},
		map[ids.Resource]*running{}}
}

// kernelLate is how much later than its end the kernel may notice it.
const kernelLate = time.Second

// expiring gives the addresses of all groups that hold nothing else but reserved disks a lifetime, once the log knows
// such, and takes the fence devices away.
func (w *World) expiring(c *state.Config) {
	if !w.opt.Expiry {
		return
	}
	for i := range c.Nodes {
		if w.opt.NoFence {
			c.Nodes[i].Fence = nil
		}
	}
	if !w.ledger.head.FormatEnabled(7) {
		return
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
			return r.IP == nil && (r.Filesystem == nil || !w.opt.Reserved)
		}) {
			continue
		}
		g.Resources = slices.Clone(g.Resources)
		for j := range g.Resources {
			r := &g.Resources[j]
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

// raised applies the cluster file anew once the log knows more: until then it could not say all.
func (w *World) raised() {
	if w.opt.Expiry && w.ledger.head.FormatEnabled(7) {
		w.after(w.between(0, 3*time.Second), func() { w.configure(w.config()) })
	}
}

// extend is what the product does with a new grant: at some moment before its time is over, and not at all afterwards,
// since its process would be killed.
func (p *process) extend(a core.ExtendAddresses) {
	m, w := p.m, p.m.w
	for _, g := range a.Groups {
		m.addrs.until[g] = a.Until
	}
	d := w.between(0, 3*time.Millisecond)
	if w.opt.Latest || w.chance(20) {
		d = max(0, a.Until-time.Millisecond-m.clock())
	}
	p.later(d, func() {
		for _, r := range m.sortedRuns() {
			if slices.Contains(a.Groups, m.runs[r].group) {
				m.alive(r, m.runs[r], a.Until)
			}
		}
		for _, r := range slices.Sorted(maps.Keys(m.addrs.gone)) {
			if run := m.addrs.gone[r]; slices.Contains(a.Groups, run.group) {
				m.alive(r, run, a.Until)
			}
		}
	})
}

// alive gives an address its whole lifetime, and reports whether that was still in time.
func (m *machine) alive(r ids.Resource, run *running, until time.Duration) bool {
	w, life := m.w, m.addrs.life[r]
	if life == 0 {
		return true
	}
	if m.clock() >= until {
		return false
	}
	if m.runs[r] == nil {
		w.say("%s: %s is back", m.name, r)
	}
	for _, o := range w.machines {
		if o != m && o.isOn() && o.runs[r] != nil {
			w.violation("TWO OWNERS: %s runs on %s and is extended on %s", r, o.name, m.name)
		}
	}
	m.runs[r] = run
	delete(m.addrs.gone, r)
	m.addrs.turn[r]++
	turn, boot := m.addrs.turn[r], m.boot
	late := w.between(0, kernelLate)
	if w.opt.Latest || w.chance(20) {
		late = kernelLate
	}
	span := life + late
	w.after(span-time.Duration(int64(span)/1_000_000*m.rawPPM), func() {
		if m.boot == boot && m.isOn() && m.addrs.turn[r] == turn && m.runs[r] == run {
			w.say("%s: %s has expired", m.name, r)
			w.stats.Lapsed++
			m.addrs.gone[r] = run
			delete(m.runs, r)
		}
	})
	return true
}

// shutOut is what a disk does when an owner takes it: it refuses whoever had it before, and this one where a later
// owner has come. What is mounted without a reservation it refuses while it has one.
func (p *process) shutOut(a core.Run) string {
	w, disk := p.m.w, diskOf(a.Resource)
	if disk == 0 {
		return ""
	}
	key := w.keys[disk]
	switch {
	case a.Resource.Lifetime() == 0 && key.epoch != 0 && key.node != p.m.name:
		return "the disk refuses what is not registered"
	case a.Resource.Lifetime() == 0:
		return ""
	case key.epoch > a.Request.Epoch:
		return "a later owner has the disk"
	}
	w.keys[disk] = owner{p.m.name, a.Request.Epoch}
	for _, m := range w.machines {
		for _, r := range m.sortedRuns() {
			if run := m.runs[r]; m != p.m && m.isOn() && run.disk == disk && run.reserved {
				w.say("%s: the disk refuses %s from now on", m.name, r)
				w.stats.ShutOut++
				delete(m.runs, r)
			}
		}
	}
	return ""
}

// owner is whose key a disk has.
type owner struct {
	node  ids.Node
	epoch ids.Epoch
}

// inTime lets a start wait for a grant that lets its address be set.
func (p *process) inTime(a core.Run, do func() string, done func(string)) {
	life := a.Resource.Lifetime()
	end := p.m.clock() + a.Request.Timeout
	var try func()
	try = func() {
		until := p.m.addrs.until[a.Request.Group]
		switch {
		case p.m.clock() < until:
			if a.Resource.IP != nil {
				p.m.addrs.life[a.Resource.ID] = life
			}
			why := do()
			if run := p.m.runs[a.Resource.ID]; why == "" && run != nil {
				p.m.alive(a.Resource.ID, run, until)
			}
			done(why)
		case p.m.clock() >= end:
			done("no grant came in time")
		default:
			p.later(2*time.Millisecond, try)
		}
	}
	try()
}

// checkLapsed holds the end of an ownership without a word of its owner against the truth: nothing of it is there.
func (w *World) checkLapsed(old state.State, index uint64, name ids.Group) {
	w.stats.ByExpiry++
	g := old.Group(name)
	m := w.machine(g.Owner.Node)
	if !m.isOn() || m.boot != g.Owner.Boot {
		return
	}
	for _, r := range m.sortedRuns() {
		if m.runs[r].group == name && m.runs[r].epoch <= g.Epoch && !m.runs[r].reserved {
			w.violation("[%d] the addresses of %s count as expired on %s, and %s is there", index, name, m.name, r)
		}
	}
}
