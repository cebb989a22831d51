package libvirt

import (
	"github.com/digitalocean/go-libvirt"

	"github.com/picket-ha/picket/fencing/call"
)

// stateReading is what libvirt says of a machine.
type stateReading struct {
	state  libvirt.DomainState
	reason int32
	// notFound: libvirt knows no such machine any more.
	notFound bool
}

// machineState is what a reading proves.
type machineState int

const (
	// machineOn: it runs, or has a memory that could run on.
	machineOn machineState = iota
	// machineOff: its newest run on this host has ended.
	machineOff
	// machineMigrating: it comes from another host or goes to one, and which of the two has it is not settled.
	machineMigrating
	// machineMigrated: it went on on another host.
	machineMigrated
	// machineSaved: its memory is in a file, and could run on.
	machineSaved
	// machineUnknown: libvirt does not know that it ever ran here. Another host may have it.
	machineUnknown
	// machineVanished: there is no such machine, and it was not this session that ended it.
	machineVanished
)

// inconclusiveStates says why a verdict proves nothing, of the machine %s, and what to do.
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

// classifyState says what a reading proves. ended says that this session has switched the machine off here.
func classifyState(r stateReading, destroyed bool) machineState {
	switch {
	case r.notFound && destroyed: // a transient machine has no more than its run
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
		return machineOn // also crashed: <on_crash>preserve</on_crash> keeps qemu and its memory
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
