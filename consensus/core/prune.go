package core

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// liveKeys is what the state still holds: it bounds its fences, attempts, nodes and groups, and with that what this
// process remembers beside it.
type liveKeys struct {
	fences   map[uint64]bool
	attempts map[attemptKey]bool
	nodes    map[ids.Node]bool
}

// prune forgets what belongs to nothing that the state still holds.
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
}

func (x *executor) prune(a liveKeys) {
	retainKeys(x.attempts, a.attempts)
	for k, d := range x.devices {
		// Before there is a configuration, any device is one.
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
	for i := range d.st.Groups {
		groups[d.st.Groups[i].Name] = true
		for _, f := range d.st.Groups[i].Failures {
			fails[f.Index] = true
		}
	}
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
	retainKeys(d.times.revoke, groups)
	retainKeys(d.times.outage, groups)
	retainKeys(d.permittedAt, a.attempts)
	retainKeys(d.attemptBeganAt, a.attempts)
}

func (v *connectivityTracker) prune(a liveKeys) {
	retainKeys(v.latest, a.nodes)
	retainKeys(v.healthy, a.nodes)
}

// retainKeys deletes what is not alive.
func retainKeys[K comparable, V any](m map[K]V, alive map[K]bool) {
	for k := range m {
		if !alive[k] {
			delete(m, k)
		}
	}
}

// needsPrune reports whether a command may have taken something out of the state that others stand in for, or
// has begun something that will be.
func needsPrune(cmd state.Command) bool {
	switch cmd.(type) {
	case state.FenceIntent, state.FenceBegin, state.FenceConfirm, state.NodeUp, state.NodeRemove, state.ConfigSet,
		state.Expire, state.StartFailed, state.MonitorFailed:
		return true
	}
	return false
}
