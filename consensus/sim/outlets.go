package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// clearDeviceFaults makes a fence device do as it says, at once. What its outlet is switched to stays.
func (m *machine) clearDeviceFaults(b *bmc) {
	tried := b.foundOn
	if tried == nil {
		tried = map[uint64]bool{}
	}
	*b = bmc{m: m, guid: m.uuid, latency: 20 * time.Millisecond, foundOn: tried, outlet: b.outlet, outletOff: b.outletOff, virtual: b.virtual}
}

// fenceDevices are the fence devices of a machine.
func (m *machine) fenceDevices() []*bmc {
	if m.secondOutlet.outlet == 0 {
		return []*bmc{&m.bmc}
	}
	return []*bmc{&m.bmc, &m.secondOutlet}
}

func (b *bmc) id() string {
	if b.outlet == 2 {
		return "ipmi-2"
	}
	return deviceID
}

func secondOutletConfig(d state.FenceDevice) state.FenceDevice {
	o := *d.IPMI
	o.Host += "-2"
	d.ID, d.IPMI = "ipmi-2", &o
	return d
}

// areOutletsOff reports whether a machine with two power supplies has no power at either.
func (m *machine) areOutletsOff() bool {
	return m.secondOutlet.outlet != 0 && m.bmc.outletOff && m.secondOutlet.outletOff
}

// switchOutlet turns an outlet, and reports whether the machine feels it: it dies with the last one, and boots with the first.
func (b *bmc) switchOutlet(at *attempt) bool {
	was := b.m.areOutletsOff()
	b.outletOff = at.a.Op == fencing.OpOff
	b.m.w.tracef("outlet %d of %s is switched %s", b.outlet, b.m.name, at.a.Op)
	return was != b.m.areOutletsOff()
}
