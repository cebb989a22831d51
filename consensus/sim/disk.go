package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// platter is how the disk under a machine's state directory behaves.
type platter struct {
	full   bool          // every write fails
	broken bool          // the next write fails
	began  time.Duration // a stall: no write ends from then on
	end    time.Duration // until then
}

// unitRestart is how long after a start that failed the service manager tries again.
const unitRestart = 5 * time.Second

func (m *machine) stalled() bool { return m.w.now < m.platter.end }

// mute reports whether a leader on this machine has fallen silent: its writes hang for too long (rule 21).
func (m *machine) mute() bool {
	return m.stalled() && m.w.now-m.platter.began > m.w.timing().DiskStall
}

// written does something that comes after a write: at once, or when the disk goes on.
func (p *process) written(do func()) {
	if !p.m.stalled() {
		do()
		return
	}
	p.later(p.m.platter.end-p.m.w.now+time.Millisecond, func() { p.written(do) })
}

// writes reports whether a write of the store succeeds. One that fails ends the process before raft
// sees it (rule 17); the service manager starts it again.
func (p *process) writes() bool {
	m := p.m
	if !m.platter.full && !m.platter.broken {
		return true
	}
	m.platter.broken = false
	m.w.after(0, func() {
		if m.proc == p {
			m.w.say("%s: picket exits because a disk write failed", m.name)
			m.kill()
			m.later(unitRestart, m.startDaemon)
		}
	})
	return false
}

// diskFault is something that disks do.
func (w *World) diskFault() {
	m, d := w.any(), w.long()
	if p := w.leader(); p != nil && w.chance(40) {
		m = p.m
	}
	switch w.rng.IntN(3) {
	case 0:
		w.say("fault: the disk of %s is full for %v", m.name, d)
		m.platter.full = true
		w.after(d, func() { m.platter.full = false })
	case 1:
		w.say("fault: a write fails on the disk of %s", m.name)
		m.platter.broken = true
	case 2:
		w.hang(m, d)
	}
}

// reconfigure puts another cluster file into force, made of the world's own: a group less, a resource less
// in one group, or in another one, or with other parameters, another order of preference. The whole file comes back later, and in the end.
func (w *World) reconfigure() {
	c := w.config()
	i := w.rng.IntN(len(c.Groups))
	g := &c.Groups[i]
	switch w.rng.IntN(6) {
	case 0:
		without(&c, i)
	case 1:
		g.Resources = g.Resources[:1]
	case 2:
		g.Resources = g.Resources[1:]
	case 3:
		slices.Reverse(g.Nodes)
		g.Failback = !g.Failback
	case 4:
		giveLast(&c, i, &c.Groups[(i+1)%len(c.Groups)])
	case 5:
		g.Resources = slices.Clone(g.Resources)
		ip := *g.Resources[0].IP
		ip.Interface += "x"
		g.Resources[0].IP = &ip
	}
	w.configure(c)
	w.after(w.long(), func() { w.configure(w.config()) })
}

// giveLast makes the last resource of a group another one's.
func giveLast(c *state.Config, from int, to *state.GroupConfig) {
	g := &c.Groups[from]
	if last := len(g.Resources) - 1; to != g && last > 0 {
		to.Resources = append(slices.Clone(to.Resources), g.Resources[last])
		g.Resources = g.Resources[:last]
	}
}

func (w *World) configure(c state.Config) {
	w.operate(state.ConfigSet{Base: w.ledger.head.Revision, Config: c, Operator: "root"})
}

// configured reports whether the world's own cluster file is in force, as far as reconfigure changes it.
func (w *World) configured() bool {
	same := func(a, b state.NodeConfig) bool {
		return slices.EqualFunc(a.Fence, b.Fence, func(x, y state.FenceDevice) bool { return *x.IPMI == *y.IPMI })
	}
	if !slices.EqualFunc(w.ledger.head.Config.Nodes, w.config().Nodes, same) {
		return false
	}
	return slices.EqualFunc(w.ledger.head.Config.Groups, w.config().Groups, func(a, b state.GroupConfig) bool {
		return a.Name == b.Name && a.Failback == b.Failback && slices.Equal(a.Nodes, b.Nodes) &&
			slices.EqualFunc(a.Resources, b.Resources, func(x, y state.ResourceConfig) bool {
				return x.ID == y.ID && x.Device() == y.Device() && x.Lifetime() == y.Lifetime()
			})
	})
}
