package resources

import "context"

// StoppedObserver is implemented by a Replica whose data an operator may work on while its group is stopped.
type StoppedObserver interface {
	// ObserveStopped is called instead of Tend after Halt has succeeded. It must not offer the replica to clients or
	// report it as ready, and normally reports state.CopyStopped.
	ObserveStopped(ctx context.Context, v View) ReplicaStatus
}
