package driver

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/resources"
)

// Log is the replicated Raft log.
type Log interface {
	// Submit passes an entry to the log and returns before it commits. Entries that one goroutine submits keep
	// their order. The wait function returns when this node has applied the entry, when the entry is known to
	// have failed, or, with the outcome unknown, when ctx ends. The error is a *RefusedError for an entry that
	// must not be written to the log.
	Submit(ctx context.Context, data []byte) (wait func() error, err error)
	// Unknown reports whether an error from Submit or its wait function means that the entry may still be
	// committed.
	Unknown(err error) bool
	// Barrier waits until this node, which must be the leader, has applied every entry committed before the
	// call.
	Barrier(ctx context.Context) error
	// VerifyLeader returns nil once a quorum has confirmed this node's leadership in a round that began after
	// the call.
	VerifyLeader(ctx context.Context) error
	// Committed returns the index of the latest command that this node knows to be committed.
	Committed() uint64
	// Nudge sends the current commit index to the followers immediately. It does not wait for responses.
	Nudge()
	// OnChange registers f to be called whenever the result of Leader or Servers may have changed. f does not
	// block.
	OnChange(f func())
	// Leader returns the known leader, or "" if there is none, and the current term.
	Leader() (ids.Node, uint64)
	// Servers returns the nodes of the latest Raft configuration.
	Servers() []core.Server
	// Mute returns the sorted names of the servers that are not responding to this leader; see
	// core.RaftUnresponsive.
	Mute() []ids.Node
	// OldestUncommitted returns the index for core.RaftUncommitted.
	OldestUncommitted() uint64
	// Answering returns the sorted names of the servers that have responded to this leader recently; see
	// core.RaftResponsive.
	Answering() []ids.Node
	// AddNonvoter adds a server that receives the log but does not vote.
	AddNonvoter(ctx context.Context, n ids.Node) error
	// AddVoter adds a voter or promotes a non-voter.
	AddVoter(ctx context.Context, n ids.Node) error
	// RemoveServer removes a server from the Raft configuration.
	RemoveServer(ctx context.Context, n ids.Node) error
	// Vote returns the witness vote of a two-node cluster, from the same configuration as Servers.
	Vote() vote.Vote
	// ChangeVote replaces the witness vote.
	ChangeVote(ctx context.Context, from, to vote.Vote) error
	// StepDown transfers leadership to a voter. If to is empty, it picks the first node in core.RankSuccessors
	// that can take over now.
	StepDown(ctx context.Context, to ids.Node) error
}

// RoundHistory is an optional interface of a Log. It lets the wait for a failed leader's addresses begin before the election.
type RoundHistory interface {
	// SinceEarlierRounds returns the value of core.EarlierRounds.Ago for the given term.
	SinceEarlierRounds(term uint64) time.Duration
}

// AnswerHistory is an optional interface of a Log. It keeps a new leader from granting groups to servers that it cannot reach.
type AnswerHistory interface {
	// AnsweredInTerm returns the value of core.RaftAnswered.Nodes for the given term.
	AnsweredInTerm(term uint64) []ids.Node
	// OnFirstAnswer registers f to be called whenever that value has grown. f does not block.
	OnFirstAnswer(f func())
}

// AddressFilter is the kernel's packet filter that enforces address deadlines. Its methods must not block.
type AddressFilter interface {
	Enable(core.EnableAddressFilter)
	Set(core.SetAddressDeadlines) error
}

// Network delivers messages to other nodes.
type Network interface {
	// Send delivers one message. An error means that the message may not have arrived.
	Send(ctx context.Context, to ids.Node, msg []byte) error
	// Relay asks the node via to deliver a message to the node to.
	Relay(ctx context.Context, via, to ids.Node, msg []byte) error
	// Kick sends a heartbeat immediately.
	Kick()
	// Refused reports whether a peer's kernel is refusing connections, which means that its daemon is not
	// running.
	Refused(n ids.Node) bool
}

// Machine performs actions on the local machine, its resources and its fence devices.
type Machine interface {
	// RunResource runs one resource operation to completion. It must not mount a disk unless claim has returned
	// nil for that disk. Apart from its Coverage, info is meaningful only for a start.
	RunResource(ctx context.Context, r state.ResourceConfig, req resources.Request, claim Claim) (said resources.StartInfo, err error)
	// Look identifies the disks of the given resources. It omits devices that are not present.
	Look(ctx context.Context, list []state.ResourceConfig) []state.Disk
	// Prepare lets a resource perform the part of its start that claims nothing. former is the node that still
	// runs the resource, or "" if there is none. Prepare must not block.
	Prepare(ctx context.Context, r state.ResourceConfig, former ids.Node)
	// Extend sets the time until which the expiring addresses of the given groups may be configured and
	// extended. It must not block.
	Extend(until time.Duration, groups []ids.Group)
	// Power runs one power attempt. It must call gate before each command.
	Power(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report
	// Consult performs a job at a witness store, in bounded time.
	Consult(ctx context.Context, c core.Consult) core.Consulted
	// Hold stores which witness votes this node holds, and passes them to Raft.
	Hold(h core.Hold)
	// Record stores which resources may be running during this boot. The record must survive the end of the
	// process.
	Record(entries []core.RunEntry) error
	// Reset resets this machine immediately. It does not return in production.
	Reset(why reason.Reason)
	// Fatal ends this process because it cannot continue safely.
	Fatal(err error)
	// Journal logs an event.
	Journal(j core.Journal)
	// LinkChanged updates everything that uses a link after its state has changed, and logs the change. It must
	// not block.
	LinkChanged(l core.LinkChanged)
	// Exit reports that the shutdown is complete and the process may end.
	Exit(clean bool)
}
