package process

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Many checks ask for a service by its name alone (killall -0 haproxy). Any other instance answers them once the
// service has died. What ran beside the service while that lived is not the service.

// findOtherInstances lists the processes outside of all resources that have a service's program and name. The old ones ran
// beside it. The fresh ones have begun since it was last seen, and may be it, started again.
func (sv *Supervisor) findOtherInstances(r ids.Resource) (old, fresh []Proc) {
	hist := sv.loadHistory(r)
	sv.mu.Lock()
	seen := sv.stateLocked(r).lastAllAlive
	sv.mu.Unlock()
	all, _ := allProcs() // where nothing can be read nothing speaks against the status
	for _, x := range all {
		i := slices.IndexFunc(hist.Procs, func(m knownProc) bool { return m.Name != "" && m.Name == x.Name })
		if i < 0 || !x.isRunning() || slices.ContainsFunc(hist.Procs, x.matches) || x.toKnown().Program != hist.Procs[i].Program || sv.isManaged(x.PID) {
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

// startTimeSlack is how exactly the begin of a process is known, and some more.
const startTimeSlack = 50 * time.Millisecond

// HasOnlyOtherInstances reports whether a status "it runs" before a start is about other instances, which ran beside the
// service here and go on: the service itself has ended since.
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
			return false // somebody may have started the service
		}
	}
	return true
}
