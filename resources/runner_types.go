package resources

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Op is an operation on a resource.
type Op string

// The operations, which correspond to the methods of Resource.
const (
	OpStart   Op = "start"
	OpStop    Op = "stop"
	OpMonitor Op = "monitor"
)

// Spec describes one resource of a group to the Runner. Resources start in the order of their specs.
type Spec struct {
	ID ids.Resource
	// Rev identifies the revision of the resource's parameters. When the Rev of an ID changes, the old revision
	// is stopped and the new one is started.
	Rev uint64
	// Monitor is the time from the end of one health check to the beginning of the next. Zero or less disables
	// the regular health check.
	Monitor time.Duration
	// StartTimeout and StopTimeout limit a single start and a single stop, within the group's timeouts. With
	// zero or less, only the group's timeouts apply.
	StartTimeout, StopTimeout time.Duration
	// MonitorTimeout limits a single health check. With zero or less, the limit is the longer of
	// StartInfo.Patience and Monitor, and grows after slow checks.
	MonitorTimeout time.Duration
	// Deep lists additional health checks, each with its own interval.
	Deep []DeepCheck
	// Check is set if the resource is a built-in health check.
	Check *CheckSpec
}

// DeepCheck is a health check of a given depth (see DeepMonitor). When it is due, it replaces the regular
// check.
type DeepCheck struct {
	Depth    int           // 1 to 100
	Interval time.Duration // zero or less disables the check
	Timeout  time.Duration // zero or less means the longer of StartInfo.Patience and Interval
}

// Request asks the caller of the Runner to perform one operation. The caller must return exactly one Result for
// each Request. If the resource honors its context, the Result arrives within Timeout.
type Request struct {
	// Seq numbers the requests of one Runner, starting at 1.
	Seq      uint64
	Group    ids.Group
	Resource ids.Resource
	Op       Op
	// Rev is the Spec.Rev of the revision to operate on.
	Rev uint64
	// Depth is the depth of a health check, or 0 for the regular check.
	Depth int
	// Epoch is the epoch under which the group was last started, or zero if it has never been started.
	Epoch ids.Epoch
	// Timeout is the time that the operation may take. It is slightly shorter than the time that the Runner
	// waits, so that the result of an operation that times out arrives before the Runner abandons it.
	Timeout time.Duration
	// Adopt is set on a start if an earlier process of this daemon may have left the resource running.
	Adopt bool
	// Unstarted is set on a health check of a resource that this process has not started (see Runner.Observe).
	Unstarted bool
	// Restart is set on a stop if the Runner is going to start the resource again.
	Restart bool
	// Right is the authority for a stop. The caller of the Runner sets it.
	Right StopRight
	// Handover is set on the stop of a Pauser if its group is healthy and is about to start again, on this node or another.
	// The caller of the Runner sets it.
	Handover bool
	// Ends is the Seq of a pending operation on the same resource that must end first, or 0 if there is none.
	// The caller cancels the context of that operation, and still delivers its Result.
	Ends uint64
}

// StopRight is the authority by which a node stops a resource. It determines how much the stop may take down.
type StopRight string

// With RightOwner, everything that may have been started must be gone after the stop, or the node may be
// fenced. With the other values, this node has not started the group since it booted, and the stop takes down
// only what belongs to the group (see OwnStopper and Cleaner).
const (
	RightOwner    StopRight = ""         // the node may have run the group since it booted
	RightListed   StopRight = "listed"   // it has not, but is one of the group's nodes
	RightUnlisted StopRight = "unlisted" // it has not, and is not one of the group's nodes
)

// Result is the outcome of one Request. Seq, Group, Resource and Op repeat the fields of the Request.
type Result struct {
	Seq      uint64
	Group    ids.Group
	Resource ids.Resource
	Op       Op
	// Err is empty on success, and otherwise states the problem in one sentence.
	Err string
	// Advancing is set if a stop has timed out but is making progress (ErrAdvancing).
	Advancing bool
	// Unsure is set if a health check was inconclusive (ErrUnsure) or timed out.
	Unsure bool
	// Unasked is set in addition to Unsure if the health check did not reach the service (ErrNotAsked).
	Unasked bool
	StartInfo
}

// StartInfo is what a successful start reports about the health checks that follow it.
type StartInfo struct {
	// Patience is the time that a health check may take, or zero if that is unknown (see MonitorAdvisor).
	Patience time.Duration
	// Settles is the delay before the first health check, until which the resource does not count as started.
	// It is zero if the start has already verified that the resource is running (see Settler).
	Settles time.Duration
	// Coverage is set only for a resource with a service deadline. Its health checks can set it too.
	Coverage Coverage
}

// Phase is the state of a group on this node.
type Phase string

// The phases of a group.
const (
	// PhaseStopped means that none of the group's resources runs on this node. Every resource that was started,
	// or whose state was unknown, has had a verified stop since.
	PhaseStopped Phase = "stopped"
	// PhaseStarting means that resources are being started or restarted, or that a changed list of resources is
	// being applied.
	PhaseStarting Phase = "starting"
	// PhaseRunning means that all resources have been started and are being monitored.
	PhaseRunning Phase = "running"
	// PhaseStopping means that resources are being stopped, on request or to undo a failed start.
	PhaseStopping Phase = "stopping"
	// PhaseStartFailed means that a start failed, and that every resource has had a verified stop since.
	PhaseStartFailed Phase = "start-failed"
	// PhaseStopFailed means that something may still be running. Only Runner.Stop leaves this phase.
	PhaseStopFailed Phase = "stop-failed"
)

// The values of ResourceState.State.
const (
	StateStopped  = "stopped"
	StateStarting = "starting"
	StateRunning  = "running"
	StateStopping = "stopping"
	StateFailed   = "failed"
	StateUnknown  = "unknown"
)

// ResourceState is the last known state of one resource.
type ResourceState struct {
	ID ids.Resource
	// State is one of the State constants, such as StateRunning.
	State string
	// Err describes the last failure of the resource in one sentence. It is empty if the resource is healthy.
	Err string
}

// ErrSuperseded is the cause with which the context of a start is canceled in favor of a stop. The start must then end. It may
// continue after any other cancellation, which means that the daemon is exiting.
var ErrSuperseded = errors.New("the start was canceled in favor of a stop")

// Confiner is implemented by a Resource whose processes run in a cgroup of their own, to which the daemon can attach the packet filter
// that enforces a service deadline.
//
// A successful Stop should remove that cgroup. The closed sockets of a silenced service then keep their filter, and never deliver
// what the service wrote after its deadline.
type Confiner interface {
	// Confine is called before each Start of a resource with a service deadline. It creates the cgroup in which that Start runs the
	// service, and returns its directory in the cgroup v2 hierarchy. Start may be called even if Confine fails.
	Confine(ctx context.Context) (dir string, err error)
	// Escape describes the part of the running service that is outside that cgroup, and the remedy, or returns "" if it finds none.
	// The text is written to the Raft log, so it must not keep changing. An error means that the answer is unknown.
	Escape(ctx context.Context) (string, error)
}

// Coverage says whether the service deadline applies to a running resource.
type Coverage struct {
	// Checked is false if that is unknown.
	Checked bool
	// Gap describes what escapes the deadline. It is empty if nothing does.
	Gap string
}
