package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// diskFaults holds the current faults of the disk that contains a machine's state directory.
type diskFaults struct {
	full          bool          // every write fails
	failNextWrite bool          // only the next write fails
	stallStart    time.Duration // start of the period in which no write completes
	stallEnd      time.Duration // end of that period
}

// startRetryDelay is how long the service manager waits before it retries a failed start of the daemon.
const startRetryDelay = 5 * time.Second

func (m *machine) isDiskStalled() bool { return m.w.now < m.diskFaults.stallEnd }

// exceedsDiskStall reports whether the machine's writes have been blocked for so long that a leader must stop
// sending Raft messages (rule 21).
func (m *machine) exceedsDiskStall() bool {
	return m.isDiskStalled() && m.w.now-m.diskFaults.stallStart > m.w.timing().DiskStall
}

// whenDiskReady calls do immediately, or at the end of the stall if the disk is stalled.
func (p *process) whenDiskReady(do func()) {
	if !p.m.isDiskStalled() {
		do()
		return
	}
	p.after(p.m.diskFaults.stallEnd-p.m.w.now+time.Millisecond, func() { p.whenDiskReady(do) })
}

// tryWrite reports whether a write to the Raft store succeeds. A failed write ends the process before Raft sees
// the error (rule 17), and the service manager restarts it later.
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

// injectDiskFault makes the disk of a machine, often the leader's, fill up, fail one write or stall.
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

// applyRandomConfig applies a random variation of the base configuration: it removes a group, removes a
// resource, moves a resource to another group, changes a resource's parameters, or reverses a group's node
// preference. The base configuration is applied again after a random time, and at the end of the run.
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

// moveLastResource moves the last resource of group number from to another group, unless it is the only
// resource.
func moveLastResource(c *state.Config, from int, to *state.GroupConfig) {
	g := &c.Groups[from]
	if last := len(g.Resources) - 1; to != g && last > 0 {
		to.Resources = append(slices.Clone(to.Resources), g.Resources[last])
		g.Resources = g.Resources[:last]
	}
}

// applyConfig submits a cluster configuration as an operator would.
func (w *World) applyConfig(c state.Config) {
	w.runCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: c, Operator: "root"})
}

// hasBaseConfig reports whether the active configuration equals baseConfig in every field that the simulator's
// faults change.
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
