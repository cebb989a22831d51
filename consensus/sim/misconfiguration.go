package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// What people get wrong in the ways to a node: a netmask, so that no path leads to a peer, and a fence device, which is
// corrected while a fence is open.

// Hosts of fence devices that are no node's: nobody answers at the first, and at the second a spare machine that never
// has power, whatever it is told.
const (
	hostUnreachable = "nobody"
	hostSpare       = "spare"
)

// deviceHosts is how the cluster file has the fence device of a node, where that is not as it should be.
type deviceHosts map[ids.Node]string

// applyDeviceHosts changes the fence devices of a configuration. Where no machine can read its UUID, the operator vouches for
// all that are right.
func (w *World) applyDeviceHosts(c *state.Config) {
	for i := range c.Nodes {
		o := c.Nodes[i].Fence[0].IPMI
		if o.TrustIdentity = w.opt.NoUUID; w.deviceHosts[c.Nodes[i].Name] != "" {
			o.Host, o.TrustIdentity = w.deviceHosts[c.Nodes[i].Name], false
		}
	}
}

// setDeviceHost gives the fence device of a node another host, or its own with "".
func (w *World) setDeviceHost(n ids.Node, host string) {
	if w.deviceHosts == nil {
		w.deviceHosts = deviceHosts{}
	}
	w.deviceHosts[n] = host
	w.applyConfig(w.baseConfig())
}

// deviceFor is the fence device that an attempt leads to.
func (w *World) deviceFor(a core.Power) *bmc {
	switch a.Device.IPMI.Host {
	case hostUnreachable:
		return &bmc{m: w.machine(a.Node), dead: true}
	case hostSpare:
		return &bmc{m: &machine{w: w, name: "spare", pluggedIn: true}, latency: w.machine(a.Node).bmc.latency, lieMode: "ok"}
	}
	for _, b := range w.machine(a.Node).fenceDevices() {
		if b.id() == a.Device.ID {
			return b
		}
	}
	return &w.machine(a.Node).bmc
}

// setNoPath takes every path from a machine to a node away, or gives them back. What the node sends comes in all the same.
func (m *machine) setNoPath(n ids.Node, missing bool) {
	if m.noPathTo = slices.DeleteFunc(m.noPathTo, func(o ids.Node) bool { return o == n }); missing {
		m.noPathTo = append(m.noPathTo, n)
	}
	if p := m.proc; p != nil {
		p.deliver(p.setPaths)
	}
}

// injectMisconfiguration is one of these mistakes; it is corrected later.
func (w *World) injectMisconfiguration() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	o := w.randomOtherMachine(m)
	if w.chance(50) {
		w.tracef("fault: %s has no path to %s for %v", m.name, o.name, d)
		m.setNoPath(o.name, true)
		w.after(d, func() { m.setNoPath(o.name, false) })
		return
	}
	host := []string{hostUnreachable, hostSpare}[w.rng.IntN(2)]
	w.tracef("fault: the fence device of %s is configured to be %s for %v", m.name, host, d)
	w.setDeviceHost(m.name, host)
	w.after(d, func() { w.setDeviceHost(m.name, "") })
	if w.chance(50) { // the moment at which it matters
		w.after(w.randomDuration(0, d), func() { m.powerOff("power cut"); m.powerOn(w.randomDuration(0, d)) })
	}
}

// readUUID is what a machine can read of its identity.
func (m *machine) readUUID() string {
	if m.w.opt.NoUUID {
		return ""
	}
	return m.uuid
}
