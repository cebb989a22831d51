package libvirt

import (
	"github.com/digitalocean/go-libvirt"

	"github.com/picket-ha/picket/fencing/call"
)

// reading is what libvirt says of a machine.
type reading struct {
	state  libvirt.DomainState
	reason int32
	// gone: libvirt knows no such machine any more.
	gone bool
}

// verdict is what a reading proves.
type verdict int

const (
	// on: it runs, or has a memory that could run on.
	on verdict = iota
	// off: its newest run on this host has ended.
	off
	// moving: it comes from another host or goes to one, and which of the two has it is not settled.
	moving
	// elsewhere: it went on on another host.
	elsewhere
	// saved: its memory is in a file, and could run on.
	saved
	// unknown: libvirt does not know that it ever ran here. Another host may have it.
	unknown
	// vanished: there is no such machine, and it was not this session that ended it.
	vanished
)

// inconclusive says why a verdict proves nothing, of the machine %s, and what to do.
var inconclusive = map[verdict]struct {
	fault call.Fault
	text  string
}{
	moving: {call.FaultBusy,
		"is starting or migrating %s: wait, or check virsh domjobinfo"},
	elsewhere: {call.FaultIdentity,
		"has migrated %s to another host, where it is running: specify that host in the cluster configuration"},
	saved: {call.FaultIdentity,
		"has saved the memory of %s to a file, so the machine could resume: virsh start it"},
	unknown: {call.FaultIdentity,
		"has no record that %s ever ran there: check whether another host has it, then virsh start it"},
	vanished: {call.FaultIdentity,
		"no longer has %s, which may be running on another host: virsh define it where it runs"},
}

// judge says what a reading proves. ended says that this session has switched the machine off here.
func judge(r reading, ended bool) verdict {
	switch {
	case r.gone && ended: // a transient machine has no more than its run
		return off
	case r.gone:
		return vanished
	case r.state == libvirt.DomainPaused:
		switch libvirt.DomainPausedReason(r.reason) {
		case libvirt.DomainPausedMigration, libvirt.DomainPausedPostcopy, libvirt.DomainPausedPostcopyFailed,
			libvirt.DomainPausedStartingUp:
			return moving
		}
		return on
	case r.state != libvirt.DomainShutoff:
		return on // also crashed: <on_crash>preserve</on_crash> keeps qemu and its memory
	}
	switch libvirt.DomainShutoffReason(r.reason) {
	case libvirt.DomainShutoffMigrated:
		return elsewhere
	case libvirt.DomainShutoffSaved:
		return saved
	case libvirt.DomainShutoffShutdown, libvirt.DomainShutoffDestroyed, libvirt.DomainShutoffCrashed,
		libvirt.DomainShutoffDaemon:
		return off
	}
	return unknown
}
