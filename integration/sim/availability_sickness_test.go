package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file has the events of a lasting world that leave a node partly working, or that change what the cluster consists of.

func pick[T any](w *World, choices ...T) T { return choices[w.rng.IntN(len(choices))] }

// leaderOr returns the leader's machine in one of three cases, and otherwise m.
func (w *lastingWorld) leaderOr(m *machine) *machine {
	if l := w.leader(); l != nil && w.chance(33) {
		m = l.m
	}
	w.victim = m
	return m
}

// breakDisk lets the disk of the Raft log hang, become slow, fill up or become read-only. A service often fails with it.
func (w *lastingWorld) breakDisk(m *machine, gc *state.GroupConfig) {
	m = w.leaderOr(m)
	f := pick(w.World, diskFaults{writeTime: hungWriteTime}, diskFaults{writeTime: hungWriteTime},
		diskFaults{writeTime: pick(w.World, 100*time.Millisecond, 400*time.Millisecond, 3*time.Second, 8*time.Second)},
		diskFaults{space: core.DiskSpace{Short: true, Full: true}}, diskFaults{space: core.DiskSpace{Short: true}, unwritable: true})
	m.setDiskFaults(f)
	w.until(fmt.Sprintf("the disk of %s takes %v, is full (%t) or read-only (%t)", m.name, f.writeTime, f.space.Full, f.unwritable),
		func() { m.setDiskFaults(diskFaults{}) })
	if w.chance(30) {
		w.noteDisturbance()
		w.hangService(m, gc)
	}
}

// blockHeartbeats drops the heartbeats of a node, in one direction or in both.
func (w *lastingWorld) blockHeartbeats(m *machine, _ *state.GroupConfig) {
	m = w.leaderOr(pick(w.World, m, w.randomMachine()))
	m.udp = pick(w.World, udpFilter{in: true}, udpFilter{out: true}, udpFilter{in: true, out: true})
	w.until(fmt.Sprintf("%s drops heartbeats %+v", m.name, m.udp), func() { m.udp = udpFilter{} })
}

// impairNetwork blocks the TCP connections of a node, delays its packets, or cuts it off from one other node.
func (w *lastingWorld) impairNetwork(m *machine, _ *state.GroupConfig) {
	m = w.leaderOr(m)
	switch w.rng.IntN(3) {
	case 0:
		m.tcpBlocked = true
		w.until("TCP to "+string(m.name)+" is blocked", func() { m.tcpBlocked = false })
	case 1:
		m.latency = pick(w.World, 8*time.Millisecond, 60*time.Millisecond, 150*time.Millisecond, 400*time.Millisecond)
		w.until(fmt.Sprintf("the packets of %s take %v", m.name, m.latency), func() { m.latency = 0 })
	case 2:
		o, isMutual := w.randomOtherMachine(m), w.chance(70)
		cut := func(blocked bool) {
			w.setBlocked(m.name, o.name, blocked)
			w.setBlocked(o.name, m.name, blocked && isMutual)
		}
		cut(true)
		w.until(fmt.Sprintf("%s does not reach %s (mutual: %t)", m.name, o.name, isMutual), func() { cut(false) })
	}
}

// breakWitnessStore makes the witness store of a pair unreachable from m or from both nodes.
func (w *lastingWorld) breakWitnessStore(m *machine, _ *state.GroupConfig) {
	s := w.witnessStoreAt(defaultStore)
	s.unreachableFrom, s.unavailable = m.name, w.chance(50)
	w.until(fmt.Sprintf("%s does not reach the witness store (nobody does: %t)", m.name, s.unavailable), func() { s.unreachableFrom, s.unavailable = "", false })
}

// replaceService applies a configuration in which another service takes the place of the group's, and often cannot start on m.
func (w *lastingWorld) replaceService(m *machine, gc *state.GroupConfig) {
	c := w.ledger.head.Config
	c.Groups = slices.Clone(c.Groups)
	g := c.Group(gc.Name)
	at := slices.IndexFunc(g.Resources, func(r state.ResourceConfig) bool { return r.Systemd != nil })
	if at < 0 {
		return
	}
	g.Resources = slices.Clone(g.Resources)
	r := &g.Resources[at]
	r.Systemd = &state.SystemdResource{Unit: fmt.Sprintf("unit%d.service", w.now.Milliseconds())}
	r.ID = ids.Resource("systemd:" + r.Systemd.Unit)
	if what := "start " + string(r.ID); w.chance(70) {
		m.opFaults[what], w.victim = "fail", m
		w.until("on "+string(m.name)+", "+what+" will fail", func() { delete(m.opFaults, what) })
	}
	w.applyOrTry(c)
}

// applyOrTry applies c. Some of these configurations are rolled back, because nobody confirms them.
func (w *lastingWorld) applyOrTry(c state.Config) {
	if w.chance(60) {
		w.applyConfig(c)
		return
	}
	w.applyUnconfirmed(c, state.MinConfirmWithin)
}

// removeNode unplugs one of three machines for good. The operator takes it out of the configuration and removes it from the cluster,
// as soon as "picket node remove" allows that. Until then, a repair can bring the machine back.
func (w *lastingWorld) removeNode(m *machine, _ *state.GroupConfig) {
	if len(w.machines) != 3 || w.opt.Replicas || w.leaving != nil {
		return
	}
	w.leaving, m.keptUnplugged, m.pluggedIn = m, true, false
	m.powerOff("it is scrapped")
	isTaken := false // whether the configuration may lack the node
	w.until(string(m.name)+" is being removed", func() {
		if !isTaken {
			w.leaving, m.keptUnplugged, m.pluggedIn = nil, false, true
			m.powerOn(0)
		}
	})
	var proceed func()
	proceed = func() {
		st := &w.ledger.head
		switch {
		case w.leaving != m || st.Node(m.name) == nil:
			return
		case w.leader() == nil || st.Confirmation != nil:
		case st.Config.Node(m.name) != nil:
			isTaken = true
			w.applyConfig(withoutNode(st.Config, m.name))
		case len(st.OwningBoots(m.name)) > 0 || st.OpenFence(m.name, m.boot) != nil:
			w.confirmFenceIfOff(m)
		case !st.HasPendingPowerOff(m.name):
			w.submitOperatorCommand(state.NodeRemove{Name: m.name, Operator: "root"})
		}
		w.after(2*time.Second, proceed)
	}
	w.after(w.randomDuration(0, 5*time.Second), proceed)
}

func withoutNode(c state.Config, name ids.Node) state.Config {
	c.Nodes = slices.DeleteFunc(slices.Clone(c.Nodes), func(n state.NodeConfig) bool { return n.Name == name })
	c.Groups = slices.Clone(c.Groups)
	for i := range c.Groups {
		c.Groups[i].Nodes = slices.DeleteFunc(slices.Clone(c.Groups[i].Nodes), func(n ids.Node) bool { return n == name })
	}
	return c
}
