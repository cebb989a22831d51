package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// clearDeviceFaults makes b a fast and honest fence device of the machine. The state of its outlet is
// preserved.
func (m *machine) clearDeviceFaults(b *bmc) {
	tried := b.foundOn
	if tried == nil {
		tried = map[uint64]bool{}
	}
	*b = bmc{m: m, guid: m.uuid, latency: 20 * time.Millisecond, foundOn: tried, outlet: b.outlet, outletOff: b.outletOff, virtual: b.virtual}
}

// fenceDevices returns the machine's BMC or, with Options.Outlets, its two outlets.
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

// secondOutletConfig derives the configuration of a machine's second outlet from that of the first.
func secondOutletConfig(d state.FenceDevice) state.FenceDevice {
	o := *d.IPMI
	o.Host += "-2"
	d.ID, d.IPMI = "ipmi-2", &o
	return d
}

// areOutletsOff reports whether the machine has two power supplies and both of their outlets are off.
func (m *machine) areOutletsOff() bool {
	return m.secondOutlet.outlet != 0 && m.bmc.outletOff && m.secondOutlet.outletOff
}

// switchOutlet applies the attempt's command to the outlet. It reports whether the machine is affected, which
// is the case if the last outlet goes off or the first comes on.
func (b *bmc) switchOutlet(at *attempt) bool {
	was := b.m.areOutletsOff()
	b.outletOff = at.a.Op == fencing.OpOff
	b.m.w.tracef("outlet %d of %s is switched %s", b.outlet, b.m.name, at.a.Op)
	return was != b.m.areOutletsOff()
}
