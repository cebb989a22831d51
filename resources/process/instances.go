package process

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Many checks ask for a service by its name alone (killall -0 haproxy). Any other instance answers them once the
// service has died. What ran beside the service while that lived is not the service.

// sameProgram lists the processes outside of all resources that have a service's program and name. The old ones ran
// beside it. The fresh ones have begun since it was last seen, and may be it, started again.
func (h *Supervisor) sameProgram(r ids.Resource) (old, fresh []Proc) {
	p := h.history(r)
	h.mu.Lock()
	seen := h.notesOn(r).lastWhole
	h.mu.Unlock()
	all, _ := allProcs() // where nothing can be read nothing speaks against the status
	for _, x := range all {
		i := slices.IndexFunc(p.Procs, func(m knownProc) bool { return m.Name != "" && m.Name == x.Name })
		if i < 0 || !x.runs() || slices.ContainsFunc(p.Procs, x.is) || x.known().Program != p.Procs[i].Program || h.isManaged(x.PID) {
			continue
		}
		if x.start < p.Procs[i].Start || x.began().Add(tick).Before(seen) {
			old = append(old, x.Proc)
		} else {
			fresh = append(fresh, x.Proc)
		}
	}
	return old, fresh
}

// tick is how exactly the begin of a process is known, and some more.
const tick = 50 * time.Millisecond

// OnlyOthersRun reports whether a status "it runs" before a start is about other instances, which ran beside the
// service here and go on: the service itself has ended since.
func (h *Supervisor) OnlyOthersRun(r ids.Resource) bool {
	h.mu.Lock()
	others := h.notesOn(r).otherInstances
	h.mu.Unlock()
	others = slices.DeleteFunc(slices.Clone(others), func(x knownProc) bool { return !alive(x.PID, x.Start) })
	if len(others) == 0 {
		return false
	}
	all, err := allProcs()
	if err != nil {
		return false
	}
	for _, x := range all {
		like := func(o knownProc) bool { return o.Name == x.Name && o.Program == x.known().Program }
		if x.runs() && !slices.ContainsFunc(others, x.is) && slices.ContainsFunc(others, like) {
			return false // somebody may have started the service
		}
	}
	return true
}
