package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// diskFaults is how the disk under a machine's state directory behaves.
type diskFaults struct {
	full          bool          // every write fails
	failNextWrite bool          // the next write fails
	stallStart    time.Duration // a stall: no write ends from then on
	stallEnd      time.Duration // until then
}

// startRetryDelay is how long after a start that failed the service manager tries again.
const startRetryDelay = 5 * time.Second

func (m *machine) isDiskStalled() bool { return m.w.now < m.diskFaults.stallEnd }

// exceedsDiskStall reports whether a leader on this machine has fallen silent: its writes hang for too long (rule 21).
func (m *machine) exceedsDiskStall() bool {
	return m.isDiskStalled() && m.w.now-m.diskFaults.stallStart > m.w.timing().DiskStall
}

// whenDiskReady does something that comes after a write: at once, or when the disk goes on.
func (p *process) whenDiskReady(do func()) {
	if !p.m.isDiskStalled() {
		do()
		return
	}
	p.after(p.m.diskFaults.stallEnd-p.m.w.now+time.Millisecond, func() { p.whenDiskReady(do) })
}

// tryWrite reports whether a write of the store succeeds. One that fails ends the process before raft
// sees it (rule 17); the service manager starts it again.
func (p *process) tryWrite() bool {
	m := p.m
	if !m.diskFaults.full && !m.diskFaults.failNextWrite {
		return true
	}
	m.diskFaults.failNextWrite = false
	m.w.after(0, func() {
		if m.proc == p {
			m.w.tracef("%s: picket exits because a disk write failed", m.name)
			m.kill()
			m.afterInBoot(startRetryDelay, m.startDaemon)
		}
	})
	return false
}

// injectDiskFault is something that disks do.
func (w *World) injectDiskFault() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	if p := w.leader(); p != nil && w.chance(40) {
		m = p.m
	}
	switch w.rng.IntN(3) {
	case 0:
		w.tracef("fault: the disk of %s is full for %v", m.name, d)
		m.diskFaults.full = true
		w.after(d, func() { m.diskFaults.full = false })
	case 1:
		w.tracef("fault: a write fails on the disk of %s", m.name)
		m.diskFaults.failNextWrite = true
	case 2:
		w.stallDisk(m, d)
	}
}

// applyRandomConfig puts another cluster file into force, made of the world's own: a group less, a resource less
// in one group, or in another one, or with other parameters, another order of preference. The whole file comes back later, and in the end.
func (w *World) applyRandomConfig() {
	c := w.baseConfig()
	i := w.rng.IntN(len(c.Groups))
	g := &c.Groups[i]
	switch w.rng.IntN(6) {
	case 0:
		removeGroup(&c, i)
	case 1:
		g.Resources = g.Resources[:1]
	case 2:
		g.Resources = g.Resources[1:]
	case 3:
		slices.Reverse(g.Nodes)
		g.Failback = !g.Failback
	case 4:
		moveLastResource(&c, i, &c.Groups[(i+1)%len(c.Groups)])
	case 5:
		g.Resources = slices.Clone(g.Resources)
		ip := *g.Resources[0].IP
		ip.Interface += "x"
		g.Resources[0].IP = &ip
	}
	w.applyConfig(c)
	w.after(w.randomFaultDuration(), func() { w.applyConfig(w.baseConfig()) })
}

// moveLastResource makes the last resource of a group another one's.
func moveLastResource(c *state.Config, from int, to *state.GroupConfig) {
	g := &c.Groups[from]
	if last := len(g.Resources) - 1; to != g && last > 0 {
		to.Resources = append(slices.Clone(to.Resources), g.Resources[last])
		g.Resources = g.Resources[:last]
	}
}

func (w *World) applyConfig(c state.Config) {
	w.runCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: c, Operator: "root"})
}

// hasBaseConfig reports whether the world's own cluster file is in force, as far as reconfigure changes it.
func (w *World) hasBaseConfig() bool {
	same := func(a, b state.NodeConfig) bool {
		return slices.EqualFunc(a.Fence, b.Fence, func(x, y state.FenceDevice) bool { return *x.IPMI == *y.IPMI })
	}
	if !slices.EqualFunc(w.ledger.head.Config.Nodes, w.baseConfig().Nodes, same) {
		return false
	}
	return slices.EqualFunc(w.ledger.head.Config.Groups, w.baseConfig().Groups, func(a, b state.GroupConfig) bool {
		return a.Name == b.Name && a.Failback == b.Failback && slices.Equal(a.Nodes, b.Nodes) &&
			slices.EqualFunc(a.Resources, b.Resources, func(x, y state.ResourceConfig) bool {
				return x.ID == y.ID && x.Device() == y.Device() && x.Lifetime() == y.Lifetime()
			})
	})
}
