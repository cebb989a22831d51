package process

import (
	"maps"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/meter"
)

// resourceState are what a Supervisor has in memory of one resource. They are guarded by Supervisor.mu.
type resourceState struct {
	// serviceSlot and probeSlot admit one program each. waiting counts the calls of Run that use either.
	serviceSlot, probeSlot chan struct{}
	activeRuns             int
	// history is as it is on disk; nil until it was read.
	history *history
	// searched says that the processes of the started service are not known here, and were looked for.
	searched bool
	// lastAllAlive is when all main processes of the service were last there.
	lastAllAlive time.Time
	// otherInstances ran beside the service, which has ended.
	otherInstances []knownProc
	// slowestAnswer is the longest that a program that looks at the service has taken to answer, and longestTimeout the
	// longest that one had, and gave no answer.
	slowestAnswer, longestTimeout time.Duration
	// grace is that of a stop that takes longer.
	grace meter.Grace
}

// stateLocked returns those of a resource, and makes them on first use. The caller holds h.mu.
func (sv *Supervisor) stateLocked(r ids.Resource) *resourceState {
	if sv.states[r] == nil {
		sv.states[r] = &resourceState{serviceSlot: make(chan struct{}, 1), probeSlot: make(chan struct{}, 1)}
	}
	return sv.states[r]
}

// slotFor returns the lane of a job. It stays the resource's until done is called, and as long as it is taken.
func (sv *Supervisor) slotFor(j Job) (slot chan struct{}, done func()) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	x := sv.stateLocked(j.Resource)
	if slot = x.probeSlot; j.Service {
		slot = x.serviceSlot
	}
	x.activeRuns++
	return slot, func() {
		sv.mu.Lock()
		defer sv.mu.Unlock()
		x.activeRuns--
	}
}

// Retain drops what is in memory of all resources but the given ones, unless a program or the service of one may run.
func (sv *Supervisor) Retain(keep map[ids.Resource]bool) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	maps.DeleteFunc(sv.states, func(r ids.Resource, x *resourceState) bool {
		busy := x.activeRuns > 0 || len(x.serviceSlot) > 0 || len(x.probeSlot) > 0
		return !keep[r] && !busy && (x.history == nil || !x.history.Up)
	})
}
