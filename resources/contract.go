// Package resources defines the interfaces that resource types implement, and the Runner that starts, monitors
// and stops a resource group in dependency order.
//
// Every resource type implements [Resource]. A type that has an instance on each node of its group, such as a
// replicated database, implements [Replica]. The following interfaces are optional, and the daemon detects them
// by type assertion:
//
//   - Before a start: [Examiner], [IdentityReporter], [TimeoutAdvisor] and [Preparer].
//   - While the resource runs: [Settler], [MonitorAdvisor], [DeepMonitor], [Announcer] and, for replicas,
//     [Answerer].
//   - For stops: [OwnStopper], [Cleaner] and [HolderReporter].
//   - io.Closer, whose Close method releases what the value keeps open and must leave the service itself
//     running.
//
// The resource types are in the subdirectories of this package. Package kind describes how a type is configured
// and constructed, and package kinds lists the types.
//
// This package reads no clock, starts no goroutine and performs no I/O, so the daemon and the simulator run the
// same Runner.
package resources

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Resource is something that a node starts, monitors and stops, such as a virtual IP or a systemd unit.
//
// The context of each call carries the deadline of the operation. A method must return by that deadline, and
// soon after the context is cancelled. Calls of Start, Stop and Monitor on one Resource overlap only if the
// context of the earlier call has ended, and the implementation must serialize such calls itself.
//
// A service outlives both the Resource value and the daemon. Stop may therefore be called on a value that was
// never started, and must query the system to find out whether the service is running.
//
// Errors are shown to operators, so each should state the problem in one sentence.
type Resource interface {
	// Start brings the resource up. epoch is the fencing token of the group's assignment to this node. If adopt
	// is set, an earlier process of this daemon may have started the resource, and Start takes it over if it is
	// already present. After an error the caller stops the resource, so Start need not undo a partial start.
	Start(ctx context.Context, epoch ids.Epoch, adopt bool) error
	// Stop takes the resource down and verifies the result. It must return nil only if the resource is gone,
	// because another node may then start it. Stopping a resource that is not running, or that could never
	// start on this node, succeeds. Stop must fail only if there is a reason to believe that something still
	// runs, because the node may be fenced as a result.
	//
	// A failed Stop is retried until the group's stop timeout expires. If the error wraps ErrAdvancing, Stop is
	// called again at once with a new timeout.
	Stop(ctx context.Context) error
	// Monitor performs a health check. It returns nil if the resource is running, and otherwise an error that
	// describes the problem. An error that wraps ErrUnsure, or that is caused by the context's deadline, counts
	// as a failure only when it is the third in a row. An error that wraps ErrNotAsked never does.
	Monitor(ctx context.Context) error
	// Describe returns a name for use in messages, such as "address 192.168.60.200/24 on eth0".
	Describe() string
}

// OwnStopper is implemented by a Resource that can distinguish what belongs to its group from what someone else
// has put in its place, such as a different disk on the mount point or the same address on another interface.
//
// On a node that has not run the group since it booted, a Resource without this interface is stopped with Stop
// if the node is one of the group's nodes, and is left alone otherwise.
type OwnStopper interface {
	// StopOwn is called instead of Stop on a node that, according to the Raft log, has not run the group since
	// it booted. It takes down only what certainly belongs to the group. listed is true if the node is one of
	// the group's nodes, in which case the resource's configuration applies to this machine.
	StopOwn(ctx context.Context, listed bool) error
	// Others is called after a stop, and describes what someone else has in the place of the resource, in one
	// sentence without final punctuation. It returns "" if there is nothing. It must not change anything or
	// read from a disk, and it is called repeatedly until it returns "". listed is as for StopOwn.
	Others(ctx context.Context, listed bool) string
}

// Cleaner is implemented by a Resource that must be stopped differently on a node that does not own the group.
type Cleaner interface {
	// CleanUp is called instead of Stop and StopOwn on a node that is one of the group's nodes but does not own
	// the group. No ownership ends with this call, so CleanUp may leave a service alone that has failed or that
	// picket has not taken over.
	CleanUp(ctx context.Context) error
}

// ErrAdvancing is wrapped by an error from Stop if the timeout has expired but the kernel shows progress, for
// example because data is still being written to disk. Stop is then called again with the full timeout. Package
// meter helps to detect such progress.
var ErrAdvancing = errors.New("the operation is making progress and has been given more time")

// ErrUnsure is wrapped by an error from Monitor if the service could not be queried, or did not respond in
// time, although the kernel shows that it is still running. A single such error does not cause a restart.
var ErrUnsure = errors.New("cannot determine whether the resource is running")

// ErrNotAsked is a special case of ErrUnsure in which the query did not reach the service, for example because
// its script is unreadable or systemd does not respond. It is reported, but never counts as a failure however
// often it recurs, because a restart would interrupt a healthy service.
var ErrNotAsked = fmt.Errorf("%w because it could not be queried", ErrUnsure)

// TimeoutAdvisor is implemented by a Resource that knows how much time its start and stop need. Timeouts that
// the operator has configured take precedence.
type TimeoutAdvisor interface {
	// Least returns the minimum start and stop timeouts, normally as declared by the author of the service.
	// Zero means unknown.
	Least(ctx context.Context) (start, stop time.Duration)
}

// MonitorAdvisor is implemented by a Resource whose author recommends an interval or a timeout for health
// checks. Values that the operator has configured take precedence.
type MonitorAdvisor interface {
	// Checks returns the recommended interval between health checks and the time that one check may take. Zero
	// means unknown.
	Checks(ctx context.Context) (interval, timeout time.Duration)
}

// Settler is implemented by a Resource whose Start may return before it is certain that the service stays up.
type Settler interface {
	// Settles is called after a successful Start and returns the delay before the first health check. The
	// service counts as started only once that check has succeeded. Zero means that Start has already verified
	// that the service is running.
	Settles() time.Duration
}

// Preparer is implemented by a Resource that can do part of its start in advance, such as probing whether an IP
// address is free.
type Preparer interface {
	// Prepare may be called before Start, while another node still runs the resource. It must claim nothing,
	// change nothing and be harmless if no start follows. It must not block, and any work that it begins must
	// end with ctx.
	Prepare(ctx context.Context)
}

// Announcer is implemented by a Resource that announces its location to the network, as a virtual IP does.
type Announcer interface {
	// AnnounceOn repeats the announcement if the resource is running on the named interface. It is called when
	// that interface regains connectivity.
	AnnounceOn(iface string)
}

// DeepMonitor is implemented by a Resource that has more thorough health checks than Monitor. Its kind must
// also set kind.Kind.Deep.
type DeepMonitor interface {
	// MonitorDepth is like Monitor, but performs the check of the given depth, from 1 to 100, which corresponds
	// to OCF_CHECK_LEVEL in OCF. A resource that has no check of that depth performs its deepest check below
	// it.
	MonitorDepth(ctx context.Context, depth int) error
}

// HolderReporter is implemented by a Resource that can explain what keeps it from stopping.
type HolderReporter interface {
	// Holders is called after a failed Stop, and describes in one sentence what keeps the resource busy. It
	// returns "" if it finds nothing. It must not change anything, and must return when ctx ends.
	Holders(ctx context.Context) string
}

// Examiner is implemented by a Resource that can detect in advance what would keep it from starting on this
// machine.
type Examiner interface {
	// Examine returns an obstacle, worded as Start would report it, or nil if it finds none. It must be quick
	// and must not change anything.
	Examine(ctx context.Context) *Obstacle
}

// IdentityReporter is implemented by a Resource that presents an identity to a shared device, such as a SCSI
// reservation key. The device would take two machines with the same identity for one machine.
type IdentityReporter interface {
	// Twin returns the problem to report if another node returns the same text, so the text must contain the
	// identity. It returns "" if no such conflict is possible or if the identity is unknown.
	Twin(ctx context.Context) string
}

// Obstacle describes something that would keep a resource from starting, or a warning about the resource.
type Obstacle struct {
	// Text states the problem and its remedy in one sentence.
	Text string
	// Sure is set if no start can succeed while the condition lasts. It is not set if the finding rests only on
	// the output of a program, or if the condition may be temporary.
	Sure bool
	// Absent is set if something is missing that an earlier resource may provide, such as a network interface,
	// a disk or a program on a disk.
	Absent bool
	// Uninstalled is set in addition to Absent if the missing item is software that belongs on the machine,
	// which no disk or service provides.
	Uninstalled bool
	// Shared is set if the condition is not a fault as long as another node has what is missing here.
	Shared bool
	// Works is set if the resource can start anyway, which makes the obstacle a warning.
	Works bool
}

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
	// Right is the authority for a stop. The caller of the Runner sets it.
	Right StopRight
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
