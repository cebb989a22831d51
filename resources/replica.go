package resources

import (
	"context"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Replica is a resource that has an instance, called a replica, on each node of its group (see
// state.ReplicationMode).
//
// The methods of Resource act on what only the owner has. For a state.Promoted resource, Start promotes the
// local replica, Stop demotes it and verifies the demotion, and Monitor checks the primary. A promotion is
// therefore protected like any other start: by an entry in the Raft log, by the lease, and by proof that the
// previous owner has stopped.
//
// Calls on one Replica never overlap, except for those of Answerer.Answer.
type Replica interface {
	Resource
	// Tend reconciles the local replica: it inspects the replica, moves it one step toward the state that v
	// describes, and returns its status. It is called on every node of the group, at the monitor interval,
	// whenever the view changes, and after Cluster.Wake.
	//
	// Tend must never promote the replica. On the owner, it maintains the in-sync set through Cluster. Work
	// that takes longer than a start must run in the background, until Halt or Close is called. ctx is
	// cancelled when a Stop is waiting.
	Tend(ctx context.Context, v View) ReplicaStatus
	// Halt stops the local replica, which is not a primary at that time.
	Halt(ctx context.Context) error
}

// Answerer is implemented by a Replica that accepts requests from the programs that it runs (see
// Cluster.Command) or from its replicas on other nodes (see Cluster.PicketQuiet).
type Answerer interface {
	// Answer handles one request. from is the requesting node, or empty for a program, which prints out
	// and exits with code. Answer may be called at any time, even during the replica's own Start.
	Answer(ctx context.Context, from ids.Node, args []string) (out string, code int, err error)
}

// ClientServer is implemented by a Replica whose primary can be cut off from its clients when its node is isolated.
type ClientServer interface {
	// ClientPort returns the TCP port of the running server, or 0 if it is unknown. It may be called at any time, and must not block.
	ClientPort() uint16
}

// StopReporter is implemented by a Replica that refuses a promotion if its data precedes View.Stop.
type StopReporter interface {
	// StopPosition is called after a successful Stop. It returns a position that every node in the in-sync set has durably
	// reached, as close to the last acknowledged write as is known, or the zero Position.
	StopPosition() state.Position
}

// ReplicaStatus is the status of the local replica, as returned by Replica.Tend. Every change of a field that
// precedes Progress is written to the Raft log.
type ReplicaStatus struct {
	// Is is the state of the replica. A group is not placed on a node whose replica is not ready.
	Is state.CopyState
	// Why explains the state. For a ready replica, it warns of what will go wrong unless someone acts. It must
	// not contain values that keep changing, because each new text causes a log entry.
	Why string
	// Cause is set if other nodes must react to the reason for the state.
	Cause state.CopyCause
	// Primary is set if the replica is promoted.
	Primary bool
	// Origin and Score are as in state.Copy. Origin identifies the data, and is needed until View.Founded is
	// set. Score ranks the replica for promotion, higher being better, and is needed while the group has no
	// owner.
	Origin string
	Score  int64
	// Position is the end of the replica's data, if that can be compared with other replicas. Like Score, it is
	// needed while the group has no owner.
	Position state.Position
	// Async is as in state.Copy.
	Async state.AsyncProgress
	// Unreplicated describes the data that a switchover away from this replica would lose, as in "would lose the rows of ...". Such a
	// switchover needs an operator's consent, and the group does not fail back. Like Why, it must not keep changing.
	Unreplicated string
	// Stalled lists the standbys that a primary keeps in the in-sync set because of View.KeepsStalled.
	Stalled []ids.Node
	// Detached is the response to View.Deposed. It is set if the replica confirms no further write of that primary, even
	// after a restart of the service, the daemon or the machine.
	Detached bool
	// Progress describes, for operators, how far the replica has caught up.
	Progress string
	// Lag is the number of bytes that each other node lacks, as far as the primary knows.
	Lag map[ids.Node]int64
	// Synchronous is set on a primary whose writes wait for every node in the in-sync set.
	Synchronous bool
	// Confirmed is a position that a primary and every other node in the in-sync set have durably reached, or the zero Position. It
	// becomes View.Stop, so a primary must set it only every few seconds.
	Confirmed state.Position
	// Unapplied is the number of bytes that this replica has received, but does not show to its clients yet.
	Unapplied int64
	// RefusesClients is set if the replica does not accept clients although it may be ready for a promotion.
	RefusesClients bool
	// Conditions lists further problems for the status and for alerts, with at most one for each code. Unlike Why, they are
	// not written to the Raft log and do not affect the placement of the group. Each has the argument "group".
	Conditions []reason.Reason
}

// ReplicaProgress is the part of a ReplicaStatus that changes too often to be written to the Raft log. Other
// nodes request it when they need it.
type ReplicaProgress struct {
	Progress  string             `json:"progress,omitempty"`
	Lag       map[ids.Node]int64 `json:"lag,omitempty"`
	Unapplied int64              `json:"unapplied,omitempty"`
}

// View is what the Raft log says about a replicated resource, as seen from the node Self.
type View struct {
	Self  ids.Node
	Group ids.Group
	// Format is the active log format. Every node understands the requests that were introduced with this
	// format or an earlier one.
	Format int
	// Owner is the node to which the group was assigned at Epoch, or "" if there is none. The owner's replica
	// is a primary from the time it reports Primary in Peer.Copy until the owner has released the group.
	// Leaving is set once the owner has been ordered to release it.
	Owner   ids.Node
	Epoch   ids.Epoch
	Leaving bool
	// LastEpoch is the epoch of the group's latest grant, which may have ended.
	LastEpoch ids.Epoch
	// Deposed is set once the cluster has begun to end the ownership without the owner's cooperation. A standby must
	// then stop replicating from the owner, and report ReplicaStatus.Detached.
	Deposed bool
	// FormerPrimary is a node whose ownership has ended in that way and whose primary may still be running, or "".
	FormerPrimary ids.Node
	// Founded is set once the log has an in-sync set for the resource. Until then, no replica may be
	// overwritten or demoted.
	Founded bool
	// OtherResources lists the other promotable resources of the cluster configuration, until Founded is set.
	OtherResources []ids.Resource
	// Version is the version of the in-sync set. Accepted is the log index at which an operator last accepted
	// data loss, or 0 if that has never happened.
	Version, Accepted uint64
	// Stop is state.Replica.Stop.
	Stop state.Position
	// Revision is the revision of the cluster configuration.
	Revision uint64
	// Passive is set if nothing may be started, stopped or copied on this node, because an operator or another
	// cluster manager is in control. An owner must still maintain the in-sync set, or its writes would wait
	// forever.
	Passive bool
	// Standby is set if this node is on standby or drained, and must not serve clients.
	Standby bool
	// Config is the configuration of the resource. If the resource has no start or stop timeout of its own,
	// Config holds the group's. Its MinStandbys is the current minimum (state.State.RequiredStandbys).
	Config state.ResourceConfig
	// Awaits is a clone that must start before this resource and is not ready on this node, or "" if there is
	// none. That clone precedes this resource in its group, or belongs to a group that this group runs beside.
	Awaits ids.Resource
	// Nodes lists the nodes of the group, including Self, with the most preferred first. It also includes the
	// asynchronous nodes, and the owner and the members of the in-sync set if the configuration no longer lists them.
	Nodes []Peer
	// VirtualIPs lists the addresses through which clients reach the service (core.VirtualIPs.All).
	VirtualIPs []netip.Prefix
	// Attributes lists all attributes that are currently valid.
	Attributes []state.Attribute
}

// Peer is a node of the group, as it appears in a View.
type Peer struct {
	Name ids.Node
	// Addrs lists the addresses of the node's links.
	Addrs []netip.Addr
	// Up is set if the node's daemon is sending heartbeats, and the node has neither left the cluster nor been
	// marked for fencing.
	Up bool
	// Silent is set if the node's heartbeats have stopped although it has not announced a shutdown.
	Silent bool
	// Complete is set if the node is in the in-sync set. Otherwise Behind records when and why it left the set.
	Complete bool
	Behind   state.OutOfSyncNode
	// Stalled is state.State.IsStalled.
	Stalled bool
	// Async is set if no write may wait for the node. A node that has only just become asynchronous is still Complete until the
	// owner has excluded it. Delay is its replay delay, which begins only then.
	Async bool
	Delay time.Duration
	// Copy is the node's latest report on its replica since it booted, or the zero value if there is none.
	Copy state.Copy
}

// Has reports whether the cluster has enabled the format of rule r.
func (v View) Has(r state.Rule) bool { return v.Format >= r.Format() }

// KeepsStalled reports whether standby p, which confirms no writes, stays in the in-sync set, given how many other standbys in the set
// work. If its removal released no write, it would only prevent a failover. A replica can be repaired only outside the set, though.
func (v View) KeepsStalled(p Peer, working int) bool {
	needsRepair := p.Copy.Is == state.CopyFailed || p.Copy.Is == state.CopyLost || p.Copy.Cause == state.CauseResync
	return v.Has(state.RuleStalledStandbys) && p.Complete && !p.Async && !needsRepair && state.BlocksWrites(working, v.Config.MinStandbys)
}

// Node returns the named node of the group, or the zero Peer if the group has no such node.
func (v View) Node(name ids.Node) Peer {
	for _, p := range v.Nodes {
		if p.Name == name {
			return p
		}
	}
	return Peer{}
}

// Cluster gives a Replica access to the Raft log and to its replicas on other nodes. A method that writes to
// the log returns once the entry is committed and View reflects it. After an error, the entry may still be
// committed later.
type Cluster interface {
	// View returns the current view.
	View() View
	// Exclude removes node n from the in-sync set. The owner may acknowledge a write without that node only
	// after Exclude has succeeded. Exclude always writes an entry, which invalidates every Include that is
	// still in flight. why is the reason to show to operators, and lacks is the number of bytes that the node
	// lacks, or 0 if that is unknown. If ctx ends first, the cluster keeps trying, and does not release the
	// group until the node has been removed.
	Exclude(ctx context.Context, n ids.Node, why string, lacks int64) error
	// Include adds node n to the in-sync set. The caller must have established two conditions: no write can be
	// acknowledged without n any more, and n has all earlier writes. seen must be a view that was taken before
	// both were established. The request is refused if the set has changed since that view. A primary
	// that has all data on its own disk again may include itself.
	Include(ctx context.Context, n ids.Node, seen View) error
	// SetAttribute sets an attribute of node n, or of the cluster if n is "". The attribute is permanent if
	// forever is set, and otherwise lasts until that node reboots. A nil value deletes the attribute.
	SetAttribute(ctx context.Context, n ids.Node, name string, forever bool, value *string) error
	// Ask calls Answerer.Answer on the replica of another node, over mutual TLS. When a replica receives the
	// request or the response, its View already shows what the sender had written to the log.
	Ask(ctx context.Context, to ids.Node, args ...string) (string, error)
	// Command returns a command line with which a program that runs as root can call Answerer.Answer on this
	// replica. The program appends its arguments.
	Command() []string
	// Wake causes Tend to be called soon.
	Wake()
	// Tell emits an event for the resource's group.
	Tell(why reason.Reason)
}

// AwaitedExcluder is a Cluster that can give up a removal from the in-sync set.
type AwaitedExcluder interface {
	// ExcludeAwaited is like Cluster.Exclude, but the cluster stops trying when ctx ends. The caller must know that no write has been
	// acknowledged without n, and that none will be unless the call succeeds. An isolated primary takes all of its standbys
	// for failed, and would otherwise have them removed when it returns, although they have every acknowledged write.
	ExcludeAwaited(ctx context.Context, n ids.Node, why string, lacks int64) error
}

// StoppedObserver is implemented by a Replica whose data an operator may work on while its group is stopped.
type StoppedObserver interface {
	// ObserveStopped is called instead of Tend after Halt has succeeded. It must not offer the replica to clients or
	// report it as ready, and normally reports state.CopyStopped.
	ObserveStopped(ctx context.Context, v View) ReplicaStatus
}
