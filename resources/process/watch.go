package process

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// absenceTimeout is how long a service may be without a process after its start: what begins it in the background may end
// before somebody else runs it.
const absenceTimeout = 5 * time.Second

// Watch tells, after a start, a service that is slow to come up from one that is not there.
type Watch struct {
	supervisor   *Supervisor
	resource     ids.Resource
	sawProcesses bool
	absentSince  time.Time // since when none of its processes is there
}

// Watch begins to watch a service, once its start has ended.
func (sv *Supervisor) Watch(r ids.Resource) *Watch {
	return &Watch{supervisor: sv, resource: r, sawProcesses: len(sv.loadHistory(r).Procs) > 0}
}

// Poll reports whether processes of the service are there, and whether for a while none has been.
func (w *Watch) Poll(now time.Time) (present, gone bool) {
	list, err := w.supervisor.Processes(w.resource)
	switch {
	case err != nil:
		return false, false
	case len(list) > 0:
		w.sawProcesses, w.absentSince = true, time.Time{}
		return true, false
	case w.absentSince.IsZero():
		w.absentSince = now
	}
	return false, now.Sub(w.absentSince) >= absenceTimeout
}

// SawProcesses reports whether processes of the service were seen.
func (w *Watch) SawProcesses() bool { return w.sawProcesses }
