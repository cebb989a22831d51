package process

import (
	"maps"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/meter"
)

// notes are what a Supervisor has in memory of one resource. They are guarded by Supervisor.mu.
type notes struct {
	// serviceLane and probeLane admit one program each. waiting counts the calls of Run that use either.
	serviceLane, probeLane chan struct{}
	waiting                int
	// history is as it is on disk; nil until it was read.
	history *history
	// searched says that the processes of the started service are not known here, and were looked for.
	searched bool
	// lastWhole is when all main processes of the service were last there.
	lastWhole time.Time
	// otherInstances ran beside the service, which has ended.
	otherInstances []knownProc
	// slowestAnswer is the longest that a program that looks at the service has taken to answer, and longestCutOff the
	// longest that one had, and gave no answer.
	slowestAnswer, longestCutOff time.Duration
	// grace is that of a stop that takes longer.
	grace meter.Grace
}

// notesOn returns those of a resource, and makes them on first use. The caller holds h.mu.
func (h *Supervisor) notesOn(r ids.Resource) *notes {
	if h.notes[r] == nil {
		h.notes[r] = &notes{serviceLane: make(chan struct{}, 1), probeLane: make(chan struct{}, 1)}
	}
	return h.notes[r]
}

// lane returns the lane of a job. It stays the resource's until done is called, and as long as it is taken.
func (h *Supervisor) lane(j Job) (lane chan struct{}, done func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.notesOn(j.Resource)
	if lane = x.probeLane; j.Service {
		lane = x.serviceLane
	}
	x.waiting++
	return lane, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		x.waiting--
	}
}

// Retain drops what is in memory of all resources but the given ones, unless a program or the service of one may run.
func (h *Supervisor) Retain(keep map[ids.Resource]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.notes, func(r ids.Resource, x *notes) bool {
		busy := x.waiting > 0 || len(x.serviceLane) > 0 || len(x.probeLane) > 0
		return !keep[r] && !busy && (x.history == nil || !x.history.Up)
	})
}
