package resources

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Timed is the former name of [TimeoutAdvisor].
//
// Deprecated: Use [TimeoutAdvisor] instead.
type Timed = TimeoutAdvisor

// Paced is the former name of [MonitorAdvisor].
//
// Deprecated: Use [MonitorAdvisor] instead.
type Paced = MonitorAdvisor

// Deep is the former name of [DeepMonitor].
//
// Deprecated: Use [DeepMonitor] instead.
type Deep = DeepMonitor

// Holder is the former name of [HolderReporter].
//
// Deprecated: Use [HolderReporter] instead.
type Holder = HolderReporter

// Twinned is the former name of [IdentityReporter].
//
// Deprecated: Use [IdentityReporter] instead.
type Twinned = IdentityReporter

// Look is the former name of [ReplicaProgress].
//
// Deprecated: Use [ReplicaProgress] instead.
type Look = ReplicaProgress

// Copy is the former name of [ReplicaStatus].
//
// Deprecated: Use [ReplicaStatus] instead.
type Copy = ReplicaStatus

// Right is the former name of [StopRight].
//
// Deprecated: Use [StopRight] instead.
type Right = StopRight

// Check is the former name of [DeepCheck].
//
// Deprecated: Use [DeepCheck] instead.
type Check = DeepCheck

// Added is the former name of [Runner.AddedCount].
//
// Deprecated: Use [Runner.AddedCount] instead.
func (r *Runner) Added() int { return r.AddedCount() }

// Try is the former name of [Runner.TryStartAdded].
//
// Deprecated: Use [Runner.TryStartAdded] instead.
func (r *Runner) Try(now time.Duration, id ids.Resource) []Request { return r.TryStartAdded(now, id) }

// Allow is the former name of [Runner.ExtendTimeouts].
//
// Deprecated: Use [Runner.ExtendTimeouts] instead.
func (r *Runner) Allow(startTimeout time.Duration, stopTimeout time.Duration) {
	r.ExtendTimeouts(startTimeout, stopTimeout)
}

// Lengthen is the former name of [Runner.SetStartTimeoutFactor].
//
// Deprecated: Use [Runner.SetStartTimeoutFactor] instead.
func (r *Runner) Lengthen(n int) { r.SetStartTimeoutFactor(n) }

// Late is the former name of [Runner.StartTimedOut].
//
// Deprecated: Use [Runner.StartTimedOut] instead.
func (r *Runner) Late() bool { return r.StartTimedOut() }

// Hurry is the former name of [Runner.ExpediteStop].
//
// Deprecated: Use [Runner.ExpediteStop] instead.
func (r *Runner) Hurry(now time.Duration, by time.Duration) []Request { return r.ExpediteStop(now, by) }

// Check is the former name of [Runner.ScheduleMonitorsWithin].
//
// Deprecated: Use [Runner.ScheduleMonitorsWithin] instead.
func (r *Runner) Check(now time.Duration, d time.Duration) { r.ScheduleMonitorsWithin(now, d) }

// Culprit is the former name of [Runner.FailedResource].
//
// Deprecated: Use [Runner.FailedResource] instead.
func (r *Runner) Culprit() ids.Resource { return r.FailedResource() }

// Began is the former name of [Runner.StopBeganAt].
//
// Deprecated: Use [Runner.StopBeganAt] instead.
func (r *Runner) Began() time.Duration { return r.StopBeganAt() }

// Watching is the former name of [Runner.IsMonitoring].
//
// Deprecated: Use [Runner.IsMonitoring] instead.
func (r *Runner) Watching() bool { return r.IsMonitoring() }

// Done is the former name of [Runner.HandleResult].
//
// Deprecated: Use [Runner.HandleResult] instead.
func (r *Runner) Done(now time.Duration, res Result) []Request { return r.HandleResult(now, res) }

// Next is the former name of [Runner.NextTick].
//
// Deprecated: Use [Runner.NextTick] instead.
func (r *Runner) Next() time.Duration { return r.NextTick() }
