package core

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// alive is what the state still holds: it bounds its fences, attempts, nodes and groups, and with that what this
// process remembers beside it.
type alive struct {
	fences   map[uint64]bool
	attempts map[attemptKey]bool
	nodes    map[ids.Node]bool
}

// prune forgets what belongs to nothing that the state still holds.
func (c *Core) prune() {
	a := alive{map[uint64]bool{}, map[attemptKey]bool{}, map[ids.Node]bool{}}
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
	c.reach.prune(a)
}

func (x *executor) prune(a alive) {
	keep(x.attempt, a.attempts)
	for k, d := range x.devices {
		// Before there is a configuration, any device is one.
		conf := x.st.Config.Node(d.Node)
		if !a.nodes[d.Executor] || x.st.Revision != 0 && (conf == nil || conf.Device(d.Device) == nil) {
			delete(x.devices, k)
		}
	}
}

func (d *leader) prune(a alive) {
	gens, endings, fails, groups := map[uint64]bool{}, map[uint64]bool{}, map[uint64]bool{}, map[ids.Group]bool{}
	for i := range d.st.Nodes {
		gens[d.st.Nodes[i].Up.Gen] = true
	}
	for _, x := range d.st.PendingExpiries() {
		endings[x.Entry] = true
	}
	for i := range d.st.Groups {
		groups[d.st.Groups[i].Name] = true
		for _, f := range d.st.Groups[i].Failures {
			fails[f.Index] = true
		}
	}
	keep(d.marks.intent, a.fences)
	keep(d.marks.end, a.fences)
	keep(d.marks.proof, a.fences)
	keep(d.marks.after, a.fences)
	keep(d.marks.begin, a.attempts)
	keep(d.marks.over, a.attempts)
	keep(d.marks.up, gens)
	keep(d.marks.ending, endings)
	keep(d.marks.fail, fails)
	keep(d.marks.grant, a.nodes)
	keep(d.marks.revoke, groups)
	keep(d.marks.outage, groups)
	keep(d.stood, a.attempts)
	keep(d.began, a.attempts)
}

func (v *reach) prune(a alive) {
	keep(v.words, a.nodes)
	keep(v.runs, a.nodes)
}

// keep deletes what is not alive.
func keep[K comparable, V any](m map[K]V, alive map[K]bool) {
	for k := range m {
		if !alive[k] {
			delete(m, k)
		}
	}
}

// prunes reports whether a command may have taken something out of the state that others stand in for, or
// has begun something that will be.
func prunes(cmd state.Command) bool {
	switch cmd.(type) {
	case state.FenceIntent, state.FenceBegin, state.FenceConfirm, state.NodeUp, state.NodeRemove, state.ConfigSet,
		state.Expire, state.StartFailed, state.MonitorFailed:
		return true
	}
	return false
}
