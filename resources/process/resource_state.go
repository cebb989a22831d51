package process

import (
	"maps"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/meter"
)

// resourceState is a Supervisor's in-memory state for one resource. It is guarded by Supervisor.mu.
type resourceState struct {
	// serviceSlot and probeSlot are semaphores that each admit one program at a time. activeRuns counts the
	// calls of Run that hold or wait for either.
	serviceSlot, probeSlot chan struct{}
	activeRuns             int
	// history caches the history file. It is nil until the file has been read.
	history *history
	// searched means that the processes of the started service are unknown and that a search for them has
	// already been made.
	searched bool
	// lastAllAlive is when all main processes of the service were last seen alive.
	lastAllAlive time.Time
	// lastUndisturbed is like lastAllAlive, but also requires that no pid file had changed.
	lastUndisturbed time.Time
	// otherInstances are instances of the same program that ran alongside the service and outlived it.
	otherInstances []knownProc
	// slowestAnswer is the longest time that a probe has taken to answer. longestTimeout is the longest time
	// that a probe ran before it timed out.
	slowestAnswer, longestTimeout time.Duration
	// grace tracks the extra time given to a stop whose service is still writing.
	grace meter.Grace
}

// stateLocked returns the state of r, creating it on first use. The caller must hold sv.mu.
func (sv *Supervisor) stateLocked(r ids.Resource) *resourceState {
	if sv.states[r] == nil {
		sv.states[r] = &resourceState{serviceSlot: make(chan struct{}, 1), probeSlot: make(chan struct{}, 1)}
	}
	return sv.states[r]
}

// semaphoreFor returns the semaphore that j must acquire. Retain keeps the resource's state, and with it the
// semaphore, until done has been called and the semaphore is free.
func (sv *Supervisor) semaphoreFor(j Job) (slot chan struct{}, done func()) {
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

// Retain discards the in-memory state of the resources that are not in keep, except for those whose service or
// one of whose programs may be running.
func (sv *Supervisor) Retain(keep map[ids.Resource]bool) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	maps.DeleteFunc(sv.states, func(r ids.Resource, x *resourceState) bool {
		busy := x.activeRuns > 0 || len(x.serviceSlot) > 0 || len(x.probeSlot) > 0
		return !keep[r] && !busy && (x.history == nil || !x.history.Up)
	})
}
