package process

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Many health checks look for a service by name alone (killall -0 haproxy). After the service has died, any
// other instance of the program satisfies them. This file detects that case: a process that ran alongside the
// service while the service was alive is not the service.

// findOtherInstances lists the processes that belong to no resource but have the same executable and name as a
// main process of r. The old ones ran alongside the service. The fresh ones started after the service was last
// seen alive, and may be the restarted service.
func (sv *Supervisor) findOtherInstances(r ids.Resource) (old, fresh []Proc) {
	hist := sv.loadHistory(r)
	sv.mu.Lock()
	seen := sv.stateLocked(r).lastAllAlive
	sv.mu.Unlock()
	all, _ := allProcs() // An unreadable process table is no evidence against the status.
	for _, x := range all {
		i := slices.IndexFunc(hist.Procs, func(m knownProc) bool { return m.Name != "" && m.Name == x.Name })
		if i < 0 || !x.isRunning() || slices.ContainsFunc(hist.Procs, x.matches) || x.toKnown().Program != hist.Procs[i].Program || sv.belongsToAnyResource(x.PID) {
			continue
		}
		if x.start < hist.Procs[i].Start || x.startTime().Add(startTimeSlack).Before(seen) {
			old = append(old, x.Proc)
		} else {
			fresh = append(fresh, x.Proc)
		}
	}
	return old, fresh
}

// startTimeSlack is the resolution of a process's start time plus a margin.
const startTimeSlack = 50 * time.Millisecond

// HasOnlyOtherInstances reports whether a status of "running" before a start refers only to other instances of
// the program, which ran alongside the service on this node and have outlived it.
func (sv *Supervisor) HasOnlyOtherInstances(r ids.Resource) bool {
	sv.mu.Lock()
	others := sv.stateLocked(r).otherInstances
	sv.mu.Unlock()
	others = slices.DeleteFunc(slices.Clone(others), func(x knownProc) bool { return !isAlive(x.PID, x.Start) })
	if len(others) == 0 {
		return false
	}
	all, err := allProcs()
	if err != nil {
		return false
	}
	for _, x := range all {
		isSameProgram := func(o knownProc) bool { return o.Name == x.Name && o.Program == x.toKnown().Program }
		if x.isRunning() && !slices.ContainsFunc(others, x.matches) && slices.ContainsFunc(others, isSameProgram) {
			return false // Someone may have started the service.
		}
	}
	return true
}
