package process

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// absenceTimeout is how long a service may be without a process after its start. The process that requests a
// background start may exit before something else runs the service.
const absenceTimeout = 5 * time.Second

// Watch observes a service after its start action, to distinguish a service that starts slowly from one that is
// not running at all.
type Watch struct {
	supervisor   *Supervisor
	resource     ids.Resource
	sawProcesses bool
	absentSince  time.Time // since when the service has had no process
}

// Watch returns a Watch for r's service. Call it after the start action has returned.
func (sv *Supervisor) Watch(r ids.Resource) *Watch {
	return &Watch{supervisor: sv, resource: r, sawProcesses: len(sv.loadHistory(r).Procs) > 0}
}

// Poll reports whether the service has any process (present), and whether it has had none for five seconds
// (gone). Both are false if the processes cannot be listed.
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

// SawProcesses reports whether the service has had any process since its start.
func (w *Watch) SawProcesses() bool { return w.sawProcesses }
