package core

// localState is the state of a resource group on this node, under one epoch. It records what the node has
// decided to do with the group. How far the resources have actually started or stopped is the phase of the
// group's runner.
//
// A group is created in localActive or localStray, and these are the only transitions:
//
//	localActive   -> localStopping      a stop begins, or the runner reports a failed stop
//	localActive   -> localStartFailed   the start has failed and has been rolled back
//	localStopping -> localReleased      every resource is verified to be stopped
//
// No transition leads back to localActive. To run the group again, the node needs a grant with a new epoch, for
// which it creates a new localGroup.
type localState int

const (
	// localActive means that the group was granted to this node, or is listed in the record of an earlier process, and
	// that no stop has begun. The group may be waiting for a lease, starting or running. This is the only state in which
	// the node starts, restarts or reconfigures a group.
	localActive localState = iota

	// localStopping means that a stop has begun. It is never canceled, even if its cause goes away (rule 22), and it is
	// retried if it fails. The group still needs the lease, because its resources may still be running. A planned stop
	// first waits for the group's connections to drain (see drainPhase).
	localStopping

	// localReleased means that the stop is complete and that the node reports state.Released. The state is final.
	localReleased

	// localStartFailed means that the start has failed, that everything it started is verified to be stopped, and that
	// the node reports state.StartFailed. The state is final.
	localStartFailed

	// localStray means that the node found no record of this boot and stops the group as a precaution before it
	// announces itself (rule 5). A stray has no epoch and needs no lease. Its stop begins when it is created and is
	// retried until it succeeds. The group is then forgotten without being released.
	localStray
)

// holdsGrant reports whether the group has a grant that this node has not yet given back.
func (s localState) holdsGrant() bool { return s == localActive || s == localStopping }

// hasReturnedGrant reports whether the node has given the grant back, so that nothing may run under its epoch again (rule 3).
func (s localState) hasReturnedGrant() bool { return s == localReleased || s == localStartFailed }

// hasBegunStop reports whether a stop of the group is in progress or complete. The rollback of a failed start does not
// count as one.
func (s localState) hasBegunStop() bool {
	return s == localStopping || s == localReleased || s == localStray
}

// drainPhase says whether the stop of a group in localStopping waits, or has waited, for connections to drain. It begins
// as drainNone, and can only advance in the order of the constants.
type drainPhase int

const (
	drainNone    drainPhase = iota // the stop, if there is one, did not wait
	drainWaiting                   // the resources are still running and monitored
	drainDone                      // the resources are being stopped, and the stop timeout counts from the end of the wait
)
