// Package resources defines the interfaces that resource types implement, and the Runner that starts, monitors
// and stops a resource group in dependency order.
//
// Every resource type implements [Resource]. A type that has an instance on each node of its group, such as a
// replicated database, implements [Replica]. The following interfaces are optional, and the daemon detects them
// by type assertion:
//
//   - Before a start: [Examiner], [IdentityReporter], [TimeoutAdvisor], [Preparer], [Prober] and [Confiner].
//   - While the resource runs: [Settler], [MonitorAdvisor], [DeepMonitor], [Announcer] and, for replicas,
//     [Answerer].
//   - For stops: [OwnStopper], [Cleaner], [Pauser] and [HolderReporter].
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

// Leaver is implemented by a Resource whose connections must be reset when it leaves a node.
type Leaver interface {
	// Leave is called instead of Stop on the active node, unless the resource is only being restarted.
	Leave(ctx context.Context) error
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
	// Zero means that none is declared, and an error means that the declaration cannot be read.
	Least(ctx context.Context) (start, stop time.Duration, err error)
}

// MonitorAdvisor is implemented by a Resource whose author recommends an interval or a timeout for health
// checks. Values that the operator has configured take precedence.
type MonitorAdvisor interface {
	// Checks returns the recommended interval between health checks and the time that one check may take. Zero
	// means unknown.
	Checks(ctx context.Context) (interval, timeout time.Duration)
}

// IntervalSetter is implemented by a Resource that uses its monitor interval. A change of the interval restarts
// nothing, so a new Resource would lack what the running one has learned since its start.
type IntervalSetter interface {
	// SetMonitorInterval sets the time between two health checks. It may be called during any other call.
	SetMonitorInterval(time.Duration)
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

// Prober is implemented by a built-in health check.
type Prober interface {
	// Probe makes one probe for an examination, and returns why it failed. It returns nil if the probe succeeded,
	// and if ctx ended before the check's own timeout, because the result is then unknown.
	Probe(ctx context.Context) error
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
	// Announces is set in addition to Works if the text only says what picket will do, which makes the obstacle a note.
	Announces bool
	// Failing is set if the resource is a check that the node must pass before the group starts, and that it does not
	// pass at the moment. The group then avoids the node, but a configuration is not refused for this reason.
	Failing bool
	// Invalid is set if the node rejects a value of the resource's configuration. A configuration that introduces the
	// value is refused, even if other nodes accept it.
	Invalid bool
	// Unsafe is set if the condition can lose data or run the resource twice. A configuration that gives this node
	// the resource is refused, and the node reports the condition while such a configuration is active.
	Unsafe bool
	// TwoNodes is set if the condition does harm only when another node runs the resource, so that it does not concern a
	// group with a single node.
	TwoNodes bool
	// Escapes is set if the resource is running where its service deadline cannot reach it until it restarts. A configuration
	// that begins to rely on that deadline without a restart is refused.
	Escapes bool
}
