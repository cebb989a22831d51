package sim

import "time"

// A hypervisor's fence agent also reports off for a virtual machine that was migrated to another host, and for
// one that is suspended and will later resume unchanged (see docs/reference/fence-devices.md). For such a
// machine, the agent accepts every command and does nothing.

// isVMFalselyOff reports whether the hypervisor considers the virtual machine off, although it is running elsewhere
// or can resume.
func (b *bmc) isVMFalselyOff() bool { return b.virtual && (b.migrated || b.m.savedByHypervisor) }

// migrateVM moves a virtual machine for d to a host that its fence device does not know.
func (w *World) migrateVM(m *machine, d time.Duration) {
	w.tracef("fault: %s runs on another host for %v", m.name, d)
	m.bmc.migrated = true
	w.after(d, func() { m.bmc.migrated = false })
}

// suspendVM suspends a virtual machine with its memory for d. The guest notices only the jump of its clock.
func (w *World) suspendVM(m *machine, d time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	w.tracef("fault: %s is suspended for %v", m.name, d)
	m.freeze()
	m.savedByHypervisor = true
	w.after(d, func() {
		if m.savedByHypervisor = false; m.isOn() {
			m.thaw()
		}
	})
}
