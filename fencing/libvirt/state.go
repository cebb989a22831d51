package libvirt

import (
	"github.com/digitalocean/go-libvirt"

	"github.com/picket-ha/picket/fencing/call"
)

// stateReading is the state of a machine as libvirt reports it.
type stateReading struct {
	state  libvirt.DomainState
	reason int32
	// notFound is true if libvirt no longer knows the machine.
	notFound bool
}

// machineState is the conclusion that can be drawn from a stateReading.
type machineState int

const (
	// machineOn means that the machine is running or has memory from which it could resume.
	machineOn machineState = iota
	// machineOff means that the machine's most recent run on this host has ended.
	machineOff
	// machineMigrating means that the machine is starting or is migrating to or from this host, so it is not
	// yet certain which host runs it.
	machineMigrating
	// machineMigrated means that the machine has migrated to another host.
	machineMigrated
	// machineSaved means that the machine's memory is saved in a file, from which it could resume.
	machineSaved
	// machineUnknown means that libvirt has no record that the machine ever ran on this host. Another host may
	// be running it.
	machineUnknown
	// machineVanished means that the machine no longer exists on this host, and that this session did not
	// destroy it.
	machineVanished
)

// inconclusiveStates holds the fault and the message for each state that proves neither on nor off. Each
// message explains the state and what to do, with %s for the machine's name.
var inconclusiveStates = map[machineState]struct {
	fault call.Fault
	text  string
}{
	machineMigrating: {call.FaultBusy,
		"is starting or migrating %s: wait, or check virsh domjobinfo"},
	machineMigrated: {call.FaultIdentity,
		"has migrated %s to another host, where it is running: specify that host in the cluster configuration"},
	machineSaved: {call.FaultIdentity,
		"has saved the memory of %s to a file, so the machine could resume: virsh start it"},
	machineUnknown: {call.FaultIdentity,
		"has no record that %s ever ran there: check whether another host has it, then virsh start it"},
	machineVanished: {call.FaultIdentity,
		"no longer has %s, which may be running on another host: virsh define it where it runs"},
}

// classifyState returns what r proves about the machine. destroyed indicates that this session has powered the
// machine off.
func classifyState(r stateReading, destroyed bool) machineState {
	switch {
	case r.notFound && destroyed: // a transient machine disappears when it stops
		return machineOff
	case r.notFound:
		return machineVanished
	case r.state == libvirt.DomainPaused:
		switch libvirt.DomainPausedReason(r.reason) {
		case libvirt.DomainPausedMigration, libvirt.DomainPausedPostcopy, libvirt.DomainPausedPostcopyFailed,
			libvirt.DomainPausedStartingUp:
			return machineMigrating
		}
		return machineOn
	case r.state != libvirt.DomainShutoff:
		return machineOn // includes crashed: <on_crash>preserve</on_crash> keeps QEMU and its memory
	}
	switch libvirt.DomainShutoffReason(r.reason) {
	case libvirt.DomainShutoffMigrated:
		return machineMigrated
	case libvirt.DomainShutoffSaved:
		return machineSaved
	case libvirt.DomainShutoffShutdown, libvirt.DomainShutoffDestroyed, libvirt.DomainShutoffCrashed,
		libvirt.DomainShutoffDaemon:
		return machineOff
	}
	return machineUnknown
}
