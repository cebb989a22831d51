// Package kind defines how a resource type, called a kind, describes itself to picket: how its entry in the
// cluster configuration is read, and how a resources.Resource is created from the result.
//
// To add a resource type, write a package that implements resources.Resource or resources.Replica, export a
// [Kind] from it, and add that to kinds.All. resources/DESIGN.md lists all the steps. Package follow is the
// smallest example of a kind that stores its options in state.Other, as every new kind does.
package kind

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// Kind describes a resource type. Name, Keys, Read, New and Running are required, and the other fields are optional.
type Kind struct {
	// Name is the key that selects this kind in a resource entry of the cluster configuration, such as
	// "systemd".
	Name string
	// Keys describes the keys of this kind, of which the first is Name. It does not include the keys that all kinds
	// share, such as monitor.
	Keys clusterfile.Specs
	// Read parses the kind's keys into c, with clusterfile.Keys.Read, and reports invalid values through e. c already
	// holds the values of the shared keys.
	//
	// Read must set c.ID to KIND:NAME. A kind without a field of its own in state.ResourceConfig stores its
	// options in c.Other, using state.NewOther with the kind's Name. A replicated kind also sets c.Copies.
	Read func(e *clusterfile.Entry, c *state.ResourceConfig)
	// CheckAll reports conflicts among all resources of this kind, across groups, through f. It is called only
	// for a file that has no other errors. It may be nil if resources of this kind cannot conflict.
	CheckAll func(f clusterfile.File, all []Member)
	// New creates the resource on a node. It must not start anything, because picket also creates resources
	// only to examine or describe them.
	New func(c state.ResourceConfig, on Node) (resources.Resource, error)
	// Running reports whether the configured resource is running on this machine, regardless of who started it.
	// It returns an error if that cannot be determined. It must not change anything.
	Running func(ctx context.Context, c state.ResourceConfig, on Node) (bool, error)
	// Exclusive reports whether running the resource on two machines at once causes harm, as it does for an IP
	// address or a disk. A nil function means false. Only shadow mode uses it, to report such a resource. It
	// does not make the parser reject "clone: true" or "proof: expiry".
	Exclusive func(c state.ResourceConfig) bool
	// Shared reports whether the resource may run on every node, so that a second instance is not reported as a
	// problem. A nil function means false.
	Shared func(c state.ResourceConfig) bool
	// ReadLog returns the end of the log that the service itself writes, or "" if it has logged nothing since the given
	// time. The text may contain secrets. ReadLog is nil for kinds that know of no such log.
	ReadLog func(ctx context.Context, c state.ResourceConfig, on Node, since time.Time) string
	// Process describes the process of an instance that Running has found, or returns "" if that is unknown. It
	// is nil for kinds that have no process.
	Process func(ctx context.Context, c state.ResourceConfig, on Node) string
	// Programs is set if Running executes an external program.
	Programs bool
	// Deep is set if the resource implements resources.DeepMonitor. Otherwise a configuration that asks for
	// deep health checks is rejected.
	Deep bool
	// Paced is set if the resource uses its monitor interval, so that New must be called again when the
	// interval changes, unless the resource is a resources.IntervalSetter. It is unrelated to resources.MonitorAdvisor.
	Paced bool
	// Adjusts is set if a running replica can take over changed parameters. Otherwise the replica is halted
	// before New is called with the new parameters.
	Adjusts bool
	// Caveat describes what a replica may lack when it is promoted, even though it is in the in-sync set. The
	// text is shown after the words "has every write". Caveat may be nil or return "" if nothing can be
	// lacking.
	Caveat func(c state.ResourceConfig) string
	// Unverified reports whether picket cannot read the replicas itself, so that the in-sync set depends on what
	// another program reports. It may be nil.
	Unverified func(c state.ResourceConfig) bool
	// Detaches is set if the kind supports "proof: replication". Its standbys must obey resources.View.Deposed, and unless
	// it has a Caveat, its primary must wait for the whole in-sync set even without a daemon.
	Detaches bool
	// Async is set if the kind supports "async_nodes", by obeying resources.Peer.Async and Delay.
	Async bool
	// Asks is set if the timeouts from resources.TimeoutAdvisor are those that the author of the service
	// requires, so that shorter timeouts cause a warning. Otherwise they are only typical values, and no
	// warning is given.
	Asks bool
}

// Member is a configured resource, with its group and its position in the cluster configuration file.
type Member struct {
	Group ids.Group
	Conf  *state.ResourceConfig
	At    clusterfile.Position
}

// Node is the environment that a node provides to a resource.
//
// The callbacks from Claim onward, and Previous, are set only when New creates a non-replicated resource in
// order to run it. They are nil for replicas, for Running and Process, and for a resource that is only examined
// or described.
type Node struct {
	// Name is the name of this node.
	Name ids.Node
	Log  *slog.Logger
	// Shadow is set in shadow mode, in which another cluster manager starts and stops the resources and picket
	// only observes them.
	Shadow bool
	// StateDir is a local directory whose contents survive a reboot, or "" if there is none.
	StateDir string
	// RunDir is a directory whose contents survive a restart of the daemon but not a reboot, or "" if there is none.
	RunDir string
	// Previous is the resource with older parameters that this one replaces, or nil. It is closed after New has
	// returned successfully.
	Previous resources.Resource
	// Programs returns the supervisor that runs external programs.
	Programs func() (*process.Supervisor, error)
	// Tools returns the directory of the programs that stand in for Pacemaker's tools, which OCF agents call.
	Tools func() (string, error)
	// Cluster is set only when New creates this node's replica of a replicated resource (see
	// state.ReplicationMode). New must then return a resources.Replica, unless the resource is the clone of a
	// service, which picket wraps itself. Cluster is nil for a resource that is only examined or described.
	Cluster resources.Cluster
	// Claim asks the cluster for the use of a disk, identified by names that are the same on every node. It
	// returns nil once the disk is assigned to this node. If someone else has the disk, the error says who.
	Claim func(ctx context.Context, names []state.Claim) error
	// ClaimKey is like Claim, but also returns the log index from which to derive the disk's reservation key, or 0 if
	// the epoch applies.
	ClaimKey func(ctx context.Context, names []state.Claim) (ids.Epoch, error)
	// KnownNames returns the names under which the Raft log records the resource's disk. It returns none if the
	// resource's group has no owner.
	KnownNames func() []state.Claim
	// MayRepair reports whether the started resource may now undo a change that someone else has made to it,
	// such as the removal of its address. The resource must call OnRestored after each such repair.
	MayRepair  func() bool
	OnRestored func(Restored)
	// GrantedUntil returns the CLOCK_BOOTTIME reading until which the latest grant of this node's lease allows
	// the resource to set or extend something that expires, such as the lifetime of an address. It returns 0 if
	// that is not allowed at all. Package deadline enforces such a limit. If the resource has a method
	// Extend(), that method is called after each grant.
	GrantedUntil func() time.Duration
	// HasFormerOwner reports whether another node has lost a group without being stopped or fenced, and may still be running it.
	HasFormerOwner func() bool
	// MayUseInterface, if set, must be called before an expiring address is added or extended on the interface with the
	// given index. False means that the address must wait, as it does for a lease grant.
	MayUseInterface func(index int) bool
	// FormerMACs may be called while the resource is being prepared (see resources.Preparer). It returns the
	// hardware addresses of the machine that still runs the resource and will release it before it is started
	// here. It returns none if no machine runs the resource, or if the addresses are unknown.
	FormerMACs func(ctx context.Context) []net.HardwareAddr
	// IsPeerMAC, if set, reports whether a hardware address belongs to another node of the cluster. It may have to ask those nodes.
	IsPeerMAC func(ctx context.Context, mac net.HardwareAddr) bool
	// OnBlocked must be called when a stop begins to terminate processes that keep it from succeeding. who
	// describes those processes.
	OnBlocked func(who string)
	// Group returns the group in which the resource was last started, and Tell emits an event for that group.
	Group func() ids.Group
	Tell  func(reason.Reason)
}

// Restored reports that someone else removed an address from an interface, and that the resource added it
// again.
type Restored struct {
	Interface string // the interface's primary name
	// Times is the number of such repairs during the period Within, including this one. After Most repairs, the
	// address is no longer restored.
	Times, Most int
	Within      time.Duration
}

// Window formats Within for messages, such as "10m".
func (b Restored) Window() string { return strings.TrimSuffix(b.Within.String(), "0s") }
