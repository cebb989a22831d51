package process

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

const (
	// minStatusTime is the least time that the status of a service gets if the kernel shows its processes.
	minStatusTime = 2 * time.Second
	// firstStatusTime is how long a status may take that has never answered here.
	firstStatusTime = 30 * time.Second
	// maxCountedTimeout is the most that counts of an answer that did not come in time.
	maxCountedTimeout = 10 * time.Second
)

// StatusTimeout is how long a program that looks at a service may take until that counts as no answer: least, and four
// times the longest that it has taken.
func (sv *Supervisor) StatusTimeout(r ids.Resource, minimum time.Duration) time.Duration {
	if took := sv.slowestStatus(r); took != 0 {
		return minimum + 4*took + sv.opt.ExtraStatusTime
	}
	return firstStatusTime + sv.opt.ExtraStatusTime
}

// statusTimeoutBeforeStop is how long each of the two runs of a status before a stop may take. One that hangs leaves a third of
// the time to the service's own stop. One that is only slow is waited for: it may know of a service that runs elsewhere.
func (sv *Supervisor) statusTimeoutBeforeStop(r ids.Resource, left time.Duration) time.Duration {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return max(left/3, minStatusTime+2*sv.stateLocked(r).slowestAnswer)
}

// recordStatusDuration notes how long an answer took.
func (sv *Supervisor) recordStatusDuration(r ids.Resource, d time.Duration) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.stateLocked(r).slowestAnswer = max(sv.stateLocked(r).slowestAnswer, d)
}

// recordStatusTimeout notes how long a program had that has answered before, and was cut off: it takes at least that now.
func (sv *Supervisor) recordStatusTimeout(r ids.Resource, d time.Duration) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if sv.stateLocked(r).slowestAnswer != 0 {
		sv.stateLocked(r).longestTimeout = max(sv.stateLocked(r).longestTimeout, min(d, maxCountedTimeout))
	}
}

// slowestStatus is how long the slowest run of a program that looks at a service took; 0 where none has answered.
func (sv *Supervisor) slowestStatus(r ids.Resource) time.Duration {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return max(sv.stateLocked(r).slowestAnswer, sv.stateLocked(r).longestTimeout)
}
