package sim

import "time"

// What a hypervisor says of a virtual machine is read by its fence agent: "off" also of one that was migrated to another
// host, and of one that is suspended, which goes on later as it was (docs/reference/fence-devices.md). Such a device takes every command
// for what it calls off, and does nothing.

// isVMAbsent reports whether the machine is not there, as its hypervisor sees it, and may run all the same, or go on.
func (b *bmc) isVMAbsent() bool { return b.virtual && (b.migrated || b.m.savedByHypervisor) }

// migrateVM migrates a virtual machine to a host of which its fence device knows nothing, and back.
func (w *World) migrateVM(m *machine, d time.Duration) {
	w.tracef("fault: %s runs on another host for %v", m.name, d)
	m.bmc.migrated = true
	w.after(d, func() { m.bmc.migrated = false })
}

// suspendVM suspends a virtual machine, memory and all, and resumes it later. It notices nothing but its clock.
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
