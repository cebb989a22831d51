package process

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

const (
	// minStatusTime is the minimum timeout of the status actions that the Supervisor runs itself.
	minStatusTime = 2 * time.Second
	// firstStatusTime is the timeout of a status action that has never answered on this node.
	firstStatusTime = 30 * time.Second
	// maxCountedTimeout caps the duration that is recorded for a probe that timed out.
	maxCountedTimeout = 10 * time.Second
)

// StatusTimeout returns how long a status action of r may run before it counts as unanswered: minimum plus four
// times its longest duration so far, or 30 seconds if it has never answered.
func (sv *Supervisor) StatusTimeout(r ids.Resource, minimum time.Duration) time.Duration {
	if took := sv.slowestStatusDuration(r); took != 0 {
		return minimum + 4*took + sv.opt.ExtraStatusTime
	}
	return firstStatusTime + sv.opt.ExtraStatusTime
}

// statusTimeoutBeforeStop returns the timeout for each of the two status actions that may run before a stop
// action. A status action that hangs leaves a third of the time for the stop action. One that is merely slow
// gets more time, because it may know of a service that runs elsewhere.
func (sv *Supervisor) statusTimeoutBeforeStop(r ids.Resource, left time.Duration) time.Duration {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return max(left/3, minStatusTime+2*sv.stateLocked(r).slowestAnswer)
}

// recordStatusDuration records that a probe of r answered after d.
func (sv *Supervisor) recordStatusDuration(r ids.Resource, d time.Duration) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.stateLocked(r).slowestAnswer = max(sv.stateLocked(r).slowestAnswer, d)
}

// recordStatusTimeout records that a probe of r timed out after d, so it now takes at least that long. It does
// nothing if no probe of r has ever answered.
func (sv *Supervisor) recordStatusTimeout(r ids.Resource, d time.Duration) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if sv.stateLocked(r).slowestAnswer != 0 {
		sv.stateLocked(r).longestTimeout = max(sv.stateLocked(r).longestTimeout, min(d, maxCountedTimeout))
	}
}

// slowestStatusDuration returns the longest recorded duration of a probe of r, or 0 if none has answered.
func (sv *Supervisor) slowestStatusDuration(r ids.Resource) time.Duration {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return max(sv.stateLocked(r).slowestAnswer, sv.stateLocked(r).longestTimeout)
}
