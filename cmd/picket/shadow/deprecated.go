package shadow

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
)

// Rebirth is the former name of [RestartDelay].
//
// Deprecated: Use [RestartDelay] instead.
const Rebirth = RestartDelay

// Boot is the former name of [LoadOrCreateBootID].
//
// Deprecated: Use [LoadOrCreateBootID] instead.
func Boot(runDir string, machine ids.Boot) (ids.Boot, error) {
	return LoadOrCreateBootID(runDir, machine)
}

// Reset is the former name of [ResetBootID].
//
// Deprecated: Use [ResetBootID] instead.
func Reset(runDir string, machine ids.Boot) (ids.Boot, error) { return ResetBootID(runDir, machine) }

// Device is the former name of [NewDryRunDevice].
//
// Deprecated: Use [NewDryRunDevice] instead.
func Device(d state.FenceDevice, params device.Params) device.Device {
	return NewDryRunDevice(d, params)
}

// Group is the former name of [GroupSnapshot].
//
// Deprecated: Use [GroupSnapshot] instead.
type Group = GroupSnapshot

// File is the former name of [RecordsFile].
//
// Deprecated: Use [RecordsFile] instead.
const File = RecordsFile

// Follow is the former name of [Comparison.Run].
//
// Deprecated: Use [Comparison.Run] instead.
func (r *Comparison) Follow(ctx context.Context) error { return r.Run(ctx) }

// Unsettled is the former name of [Judge.HasTransitionOrAnomaly].
//
// Deprecated: Use [Judge.HasTransitionOrAnomaly] instead.
func (j *Judge) Unsettled() bool { return j.HasTransitionOrAnomaly() }

// CheckFences is the former name of [Judge.CompareFences].
//
// Deprecated: Use [Judge.CompareFences] instead.
func (j *Judge) CheckFences(now time.Time, s state.State, observations map[ids.Node]Observation, past []control.ShadowRecord) []Finding {
	return j.CompareFences(now, s, observations, past)
}
