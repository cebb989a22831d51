package kinds

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/internal/storage"
	"github.com/picket-ha/picket/resources/reservation"
)

// CanCover reports whether nodes can verify that resource c keeps its data on reserved disks. before lists the resources that
// precede c in its group. The error describes a setting with which those disks would not protect the data.
func CanCover(c state.ResourceConfig, before []state.ResourceConfig) (bool, error) {
	return storage.CanCover(c, before)
}

// AgentCoverage makes that verification for an OCF resource. The built-in types verify their own devices.
type AgentCoverage = storage.AgentCoverage

// NewAgentCoverage returns the AgentCoverage of c. It is nil, and does nothing, if there is nothing to verify.
func NewAgentCoverage(c state.ResourceConfig) *AgentCoverage { return storage.NewAgentCoverage(c) }

// ExamineAgentStorage returns an obstacle that concerns the disks of an OCF resource, or nil.
func ExamineAgentStorage(ctx context.Context, c state.ResourceConfig) *resources.Obstacle {
	if o := storage.ExamineAgentBootMounts(ctx, c); o != nil {
		return o
	}
	return storage.NewAgentCoverage(c).Examine(ctx)
}

// TryDisk takes one step of the test of whether the disk with the given path enforces reservations. own lists the keys that
// this machine has registered.
func TryDisk(ctx context.Context, path string, step reservation.TrialStep, own reservation.KeyFile) (reservation.Observation, error) {
	return storage.TryDisk(ctx, path, step, own)
}

// ObserveDisks tests what each disk under the device of a disk or file system resource allows this machine to do. own is as for TryDisk.
func ObserveDisks(ctx context.Context, device string, own reservation.KeyFile) ([]reservation.Observation, error) {
	return filesystem.ObserveDisks(ctx, device, own)
}
