package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file injects configuration mistakes that affect how a node is reached: a wrong netmask that leaves no
// path to a peer, and a wrong fence device address that is corrected while a fence is open.

// These fence device hosts belong to no node. hostUnreachable never answers. hostSpare is the BMC of a spare
// machine that stays off whatever command it receives.
const (
	hostUnreachable = "nobody"
	hostSpare       = "spare"
)

// deviceHosts maps a node to the wrong host that is configured for its fence device. An empty host means that
// the configuration is correct.
type deviceHosts map[ids.Node]string

// applyDeviceHosts writes the wrong hosts from World.deviceHosts into c. With Options.NoUUID, it marks the
// correctly configured devices as trusted.
func (w *World) applyDeviceHosts(c *state.Config) {
	for i := range c.Nodes {
		o := c.Nodes[i].Fence[0].IPMI
		if o.TrustIdentity = w.opt.NoUUID; w.deviceHosts[c.Nodes[i].Name] != "" {
			o.Host, o.TrustIdentity = w.deviceHosts[c.Nodes[i].Name], false
		}
	}
}

// setDeviceHost applies a configuration in which the fence device of node n has the given host. An empty host
// restores the correct one.
func (w *World) setDeviceHost(n ids.Node, host string) {
	if w.deviceHosts == nil {
		w.deviceHosts = deviceHosts{}
	}
	w.deviceHosts[n] = host
	w.applyConfig(w.baseConfig())
}

// deviceReachedBy returns the fence device that an attempt really reaches.
func (w *World) deviceReachedBy(a core.Power) *bmc {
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

// setPathsMissing removes or restores all of the machine's paths to node n. Packets from n still arrive.
func (m *machine) setPathsMissing(n ids.Node, missing bool) {
	if m.noPathTo = slices.DeleteFunc(m.noPathTo, func(o ids.Node) bool { return o == n }); missing {
		m.noPathTo = append(m.noPathTo, n)
	}
	if p := m.proc; p != nil {
		p.runOrQueue(p.reportHeartbeatPaths)
	}
}

// injectMisconfiguration removes the paths to a peer or misconfigures a fence device, and corrects the mistake
// later.
func (w *World) injectMisconfiguration() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	o := w.randomOtherMachine(m)
	if w.chance(50) {
		w.tracef("fault: %s has no path to %s for %v", m.name, o.name, d)
		m.setPathsMissing(o.name, true)
		w.after(d, func() { m.setPathsMissing(o.name, false) })
		return
	}
	host := []string{hostUnreachable, hostSpare}[w.rng.IntN(2)]
	w.tracef("fault: the fence device of %s is configured to be %s for %v", m.name, host, d)
	w.setDeviceHost(m.name, host)
	w.after(d, func() { w.setDeviceHost(m.name, "") })
	if w.chance(50) { // Make the cluster need the device while it is misconfigured.
		w.after(w.randomDuration(0, d), func() { m.powerOff("power cut"); m.powerOn(w.randomDuration(0, d)) })
	}
}

// readUUID returns the DMI UUID that the machine can read, which is empty with Options.NoUUID.
func (m *machine) readUUID() string {
	if m.w.opt.NoUUID {
		return ""
	}
	return m.uuid
}
