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
	// maxCounted is the most that counts of an answer that did not come in time.
	maxCounted = 10 * time.Second
)

// StatusTimeout is how long a program that looks at a service may take until that counts as no answer: least, and four
// times the longest that it has taken.
func (h *Supervisor) StatusTimeout(r ids.Resource, least time.Duration) time.Duration {
	if took := h.slowest(r); took != 0 {
		return least + 4*took + h.opt.ExtraStatusTime
	}
	return firstStatusTime + h.opt.ExtraStatusTime
}

// timeBeforeStop is how long each of the two runs of a status before a stop may take. One that hangs leaves a third of
// the time to the service's own stop. One that is only slow is waited for: it may know of a service that runs elsewhere.
func (h *Supervisor) timeBeforeStop(r ids.Resource, left time.Duration) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(left/3, minStatusTime+2*h.notesOn(r).slowestAnswer)
}

// noteAnswer notes how long an answer took.
func (h *Supervisor) noteAnswer(r ids.Resource, d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.notesOn(r).slowestAnswer = max(h.notesOn(r).slowestAnswer, d)
}

// noteTimeout notes how long a program had that has answered before, and was cut off: it takes at least that now.
func (h *Supervisor) noteTimeout(r ids.Resource, d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.notesOn(r).slowestAnswer != 0 {
		h.notesOn(r).longestCutOff = max(h.notesOn(r).longestCutOff, min(d, maxCounted))
	}
}

// slowest is how long the slowest run of a program that looks at a service took; 0 where none has answered.
func (h *Supervisor) slowest(r ids.Resource) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(h.notesOn(r).slowestAnswer, h.notesOn(r).longestCutOff)
}
