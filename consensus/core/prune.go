package core

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// liveKeys lists the fences, attempts and nodes that the state still contains. The state limits their number,
// so pruning by these sets also limits what this process remembers about them.
type liveKeys struct {
	fences   map[uint64]bool
	attempts map[attemptKey]bool
	nodes    map[ids.Node]bool
}

// prune discards data about fences, attempts, nodes and groups that the state no longer contains.
func (c *Core) prune() {
	a := liveKeys{map[uint64]bool{}, map[attemptKey]bool{}, map[ids.Node]bool{}}
	for i := range c.st.Fences {
		f := &c.st.Fences[i]
		a.fences[f.ID] = true
		for _, t := range f.Attempts {
			a.attempts[attemptKey{f.ID, t.N}] = true
		}
	}
	for i := range c.st.Nodes {
		a.nodes[c.st.Nodes[i].Name] = true
	}
	c.peers.prune(a)
	c.exec.prune(a)
	c.lead.prune(a)
	c.connectivity.prune(a)
	c.clients.prune(a)
}

func (x *executor) prune(a liveKeys) {
	retainKeys(x.attempts, a.attempts)
	for k, d := range x.devices {
		// Until a configuration exists, facts about any device are kept.
		conf := x.st.Config.Node(d.Node)
		if !a.nodes[d.Executor] || x.st.Revision != 0 && (conf == nil || conf.Device(d.Device) == nil) {
			delete(x.devices, k)
		}
	}
}

func (d *leader) prune(a liveKeys) {
	gens, expiries, fails, groups := map[uint64]bool{}, map[uint64]bool{}, map[uint64]bool{}, map[ids.Group]bool{}
	for i := range d.st.Nodes {
		gens[d.st.Nodes[i].Up.Gen] = true
	}
	for _, x := range d.st.PendingExpiries() {
		expiries[x.Entry] = true
	}
	expiries[d.st.Drain.Entry] = true
	waits := map[uint64]bool{}
	for i := range d.st.Fences {
		waits[d.st.Fences[i].ID], waits[d.st.Fences[i].TickIndex] = true, true
	}
	for i := range d.st.Groups {
		groups[d.st.Groups[i].Name], waits[d.st.Groups[i].LapseAt] = true, true
		for _, f := range d.st.Groups[i].Failures {
			fails[f.Index] = true
		}
	}
	d.leaseStamps.RetainWaits(waits)
	retainKeys(d.times.intent, a.fences)
	retainKeys(d.times.lastEnd, a.fences)
	retainKeys(d.times.offReading, a.fences)
	retainKeys(d.times.heardBoot, a.fences)
	retainKeys(d.times.attemptBegin, a.attempts)
	retainKeys(d.times.attemptEnd, a.attempts)
	retainKeys(d.times.generation, gens)
	retainKeys(d.times.expiry, expiries)
	retainKeys(d.times.failure, fails)
	retainKeys(d.times.grant, a.nodes)
	retainKeys(d.earlier.reports, a.nodes)
	retainKeys(d.times.order, groups)
	retainKeys(d.times.started, a.nodes)
	retainKeys(d.times.outage, groups)
	retainKeys(d.permittedAt, a.attempts)
	retainKeys(d.attemptBeganAt, a.attempts)
}

func (v *connectivityTracker) prune(a liveKeys) {
	retainKeys(v.latest, a.nodes)
	retainKeys(v.healthy, a.nodes)
}

// retainKeys deletes the entries of m whose keys are not in alive.
func retainKeys[K comparable, V any](m map[K]V, alive map[K]bool) {
	for k := range m {
		if !alive[k] {
			delete(m, k)
		}
	}
}

// needsPrune reports whether a command may have removed something from the state that the components keep data
// for, or has added something that will be removed later.
func needsPrune(cmd state.Command) bool {
	switch cmd.(type) {
	case state.FenceIntent, state.FenceBegin, state.FenceConfirm, state.NodeUp, state.NodeRemove, state.ConfigSet,
		state.ConfigRollback, state.Expire, state.StartFailed, state.MonitorFailed, state.NodeDrain, state.FormerOwnerStopped:
		return true
	}
	return false
}
