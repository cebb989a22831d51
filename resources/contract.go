// Package resources holds the contract that every kind of resource fulfils and the runner that starts, watches and
// stops one group of them in order. It is pure: it reads no clock, starts no goroutine and touches no system. The kinds
// are in the packages below it.
package resources

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Resource is one thing that a node starts, watches and stops. Implementations are in the packages below. The context
// carries the deadline; an implementation returns soon after it ends, by its deadline or earlier. Calls on one Resource
// may overlap only after an earlier call's context has ended; an implementation serialises them itself.
type Resource interface {
	// Start brings the resource up under the given epoch (the fencing token of the ownership). With adopt, one that is
	// already present is taken over: an earlier process of this daemon started it. An error says in one sentence what
	// is wrong; the caller stops the resource then.
	Start(ctx context.Context, epoch ids.Epoch, adopt bool) error
	// Stop takes the resource down and verifies it: nil is returned only when it is gone. Stopping what does not run,
	// or could never start here, is success: an error has a reason to believe that something still runs, since a node
	// may be fenced for it. It is asked again until the group's time is over, and at once where the error wraps
	// ErrAdvancing.
	Stop(ctx context.Context) error
	// Monitor returns nil when the resource runs, and otherwise says in one sentence what is wrong. A single error that
	// wraps ErrUnsure, or the context's, is no failure yet.
	Monitor(ctx context.Context) error
	// Describe names the resource for people, for example "address 192.168.60.200/24 on eth0".
	Describe() string
}

// OwnStopper is a Resource that can tell what belongs to its group from what others have put in the same place: another
// disk on the mount point, the address on another NIC.
type OwnStopper interface {
	// StopOwn is Stop on a node that, by the log, has not run the group on this boot. It takes down only what certainly
	// belongs to the group. listed says that the node is one of the group's: what the cluster file says of the resource
	// then holds for this machine.
	StopOwn(ctx context.Context, listed bool) error
	// Others says after a stop what others have in the place of the resource, in one sentence without an end; empty for
	// nothing. It changes nothing, reads no disk, and is asked again until the place is free.
	Others(ctx context.Context, listed bool) string
}

// Cleaner is a Resource that treats a stop on a node that does not own the group differently from the stop of an owner.
type Cleaner interface {
	// CleanUp replaces Stop on one of the group's nodes that does not own the group. No ownership ends with it, so it may
	// leave a service as it is that has failed, or that picket has not taken over.
	CleanUp(ctx context.Context) error
}

// ErrAdvancing is wrapped by an error of Stop whose time is over while the kernel shows progress: data is on its way to
// the disk, for example. The resource is then asked to stop again, with the whole time.
var ErrAdvancing = errors.New("the operation is making progress and has been given more time")

// ErrUnsure is wrapped by an error of Monitor if the service could not be asked, or did not answer in time, while the
// kernel shows that it still runs. Nothing is restarted for that alone.
var ErrUnsure = errors.New("cannot determine whether the resource is running")

// ErrNotAsked is an ErrUnsure of a question that did not reach the service: its script cannot be read, or systemd does
// not answer. It is reported and never counts as a failure, however often it comes: a restart would end a service that
// is well.
var ErrNotAsked = fmt.Errorf("%w because it could not be queried", ErrUnsure)

// TimeoutAdvisor is a Resource that knows the least time that its start and its stop need: what the author of the service says,
// zero if nothing is known. A limit that a person has set takes precedence.
type TimeoutAdvisor interface {
	Least(ctx context.Context) (start, stop time.Duration)
}

// MonitorAdvisor is a Resource whose author says how often it is to be checked, and how long a check takes: zero if nothing is
// known. A time that a person has set takes precedence.
type MonitorAdvisor interface {
	Checks(ctx context.Context) (interval, timeout time.Duration)
}

// Settler is a Resource whose start may end before it is certain that the service stays. Settles is when to check after
// such a start: the service counts as started once that check is good. Zero means that the start has seen it run.
type Settler interface {
	Settles() time.Duration
}

// Preparer is a Resource that can do part of a start beforehand: something that claims nothing, changes nothing and is
// harmless if no start follows, such as asking the network whether an address is free. It must not block and ends with
// its context.
type Preparer interface {
	Prepare(ctx context.Context)
}

// Announcer is a Resource that tells a network where it is. It does so again when the network of an interface is back.
type Announcer interface {
	AnnounceOn(iface string)
}

// DeepMonitor is a Resource that knows more thorough checks than Monitor. Depth is OCF's OCF_CHECK_LEVEL, 1 to 100; a resource
// that does not have a depth makes the deepest check below it.
type DeepMonitor interface {
	MonitorDepth(ctx context.Context, depth int) error
}

// HolderReporter is a Resource that can say what keeps it from stopping, for people and in one sentence; empty where it sees
// nothing. It is asked after a failed stop, changes nothing and ends with its context.
type HolderReporter interface {
	Holders(ctx context.Context) string
}

// Examiner is a Resource that can say beforehand what would keep it from starting on this machine: quickly, without
// changing anything, and in the words of the start. Nil: nothing is known against it.
type Examiner interface {
	Examine(ctx context.Context) *Obstacle
}

// IdentityReporter is a Resource that can say beforehand what is wrong if another machine gives the same answer: a device that
// both use would take them for one machine. Empty if that cannot be, or is not known.
type IdentityReporter interface {
	Twin(ctx context.Context) string
}

// Obstacle is what would keep a resource from starting.
type Obstacle struct {
	// Text is one sentence that says what is wrong and how to mend it.
	Text string
	// Sure says that no start can succeed as long as it is so. Otherwise it is the word of a program, or may end by
	// itself.
	Sure bool
	// Absent says that something is missing that an earlier resource may bring: a NIC, a disk, a program on a disk.
	Absent bool
	// Uninstalled says that what is absent is software of the machine, which no disk or service brings.
	Uninstalled bool
	// Shared says that it is no fault as long as another node has what is missing here.
	Shared bool
	// Works says that the resource starts all the same: it is a warning.
	Works bool
}

// Op is what is asked of a resource.
type Op string

// The operations.
const (
	OpStart   Op = "start"
	OpStop    Op = "stop"
	OpMonitor Op = "monitor"
)

// Spec is one resource of a group, as the runner sees it. The order of specs is the order of starts.
type Spec struct {
	ID ids.Resource
	// Rev numbers the parameters of the resource: the same id with another Rev is stopped as it was and started as it
	// is.
	Rev uint64
	// Monitor is the time between the end of one check and the begin of the next; zero or less means
	// that the resource is not monitored.
	Monitor time.Duration
	// StartTimeout and StopTimeout bound one start and one stop within the group's budgets; zero or less leaves them to
	// those.
	StartTimeout, StopTimeout time.Duration
	// MonitorTimeout bounds one check; zero or less stands for what the start has said (Result.Patience), or else for
	// Monitor.
	MonitorTimeout time.Duration
	// Deep are further checks, each at an interval of its own.
	Deep []DeepCheck
}

// DeepCheck is a check of some depth. A deeper one that is due takes the place of the plain one.
type DeepCheck struct {
	Depth    int           // 1 to 100
	Interval time.Duration // positive; one of zero or less is not made
	Timeout  time.Duration // zero or less stands for Result.Patience, or Interval where that is longer
}

// Request asks the executor for one operation. Exactly one Result per Request comes back, within
// Timeout where the resource honours its context.
type Request struct {
	// Seq numbers the requests of one Runner, from 1.
	Seq      uint64
	Group    ids.Group
	Resource ids.Resource
	Op       Op
	// Rev is the Spec's.
	Rev uint64
	// Depth is that of a check, 0 for the plain one.
	Depth int
	// Epoch is the ownership under which the group was last started; zero if it never was.
	Epoch ids.Epoch
	// Timeout is the time the operation may take. It is a little shorter than what the runner itself
	// waits, so that an operation that runs into it is answered before it is given up.
	Timeout time.Duration
	// Adopt is set on starts of a group that an earlier life of this daemon may have left running.
	Adopt bool
	// Right is set on stops by the caller of the Runner.
	Right StopRight
	// Ends is the number of an operation of the same resource that is under way and is to end first, 0 for none: its
	// context is cancelled, and its own Result still comes.
	Ends uint64
}

// StopRight is why a node stops something of a group.
type StopRight string

// With the first right, whatever may have been started must be gone after the stop, or the node may be fenced. With the
// others this node has started nothing on this boot, and only what belongs to the group is stopped.
const (
	RightOwner    StopRight = ""         // it may have run the group on this boot
	RightListed   StopRight = "listed"   // it has not, and is one of the group's nodes
	RightUnlisted StopRight = "unlisted" // it has not, and is none of them
)

// Result answers one Request.
type Result struct {
	Seq      uint64
	Group    ids.Group
	Resource ids.Resource
	Op       Op
	// Err is empty for success, and otherwise one sentence that says what is wrong.
	Err string
	// Advancing is set on a stop that has not ended in its time and gets on (ErrAdvancing).
	Advancing bool
	// Unsure is set on a monitor that could not tell (ErrUnsure), or had no answer in its time.
	Unsure bool
	// Unasked is set beside it where nothing of the service was asked (ErrNotAsked).
	Unasked bool
	StartInfo
}

// StartInfo is what a start says about the checks to come.
type StartInfo struct {
	// Patience is the time that a check may take; zero if nothing is known.
	Patience time.Duration
	// Settles is when the first check is due, before which the resource does not count as started; zero if the start
	// has seen it run.
	Settles time.Duration
}

// Phase is where a group stands on this node.
type Phase string

// The phases of a group.
const (
	// PhaseStopped: nothing of the group runs here; each resource that was started, or of which
	// nothing was known, was stopped and verified since.
	PhaseStopped Phase = "stopped"
	// PhaseStarting: resources are being started, or a changed list of resources is being put in place.
	PhaseStarting Phase = "starting"
	// PhaseRunning: all resources were started; they are being monitored.
	PhaseRunning Phase = "running"
	// PhaseStopping: resources are being stopped, on request or to undo a failed start.
	PhaseStopping Phase = "stopping"
	// PhaseStartFailed: a start failed, and everything was stopped again and verified.
	PhaseStartFailed Phase = "start-failed"
	// PhaseStopFailed: something may still run. Only Stop leads out of it.
	PhaseStopFailed Phase = "stop-failed"
)

// The states of one resource, in ResourceState.State.
const (
	StateStopped  = "stopped"
	StateStarting = "starting"
	StateRunning  = "running"
	StateStopping = "stopping"
	StateFailed   = "failed"
	StateUnknown  = "unknown"
)

// ResourceState is what is known of one resource.
type ResourceState struct {
	ID ids.Resource
	// State is stopped, starting, running, stopping, failed or unknown.
	State string
	// Err is the last failure of the resource in one sentence, empty if it is well.
	Err string
}
