package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// An Action is an output of Core.Step: something that the caller must do. Only this package defines actions.
// The caller performs the actions of one step in order, and must finish writing a Record before it begins any
// Run that follows it.
type Action interface{ action() }

// Propose asks Raft to commit a command. Exactly one Proposed answers it.
type Propose struct {
	ID  uint64
	Cmd state.Command
}

// Barrier asks Raft, as the leader of Term, to apply every entry that has been committed so far. BarrierDone
// answers it.
type Barrier struct{ Term uint64 }

// Verify asks Raft to confirm that this node is the leader, with a round that begins now. Verified answers it.
type Verify struct{ Nonce uint64 }

// Send sends a message to a node, which may be this node. The message may be lost.
type Send struct {
	To  ids.Node
	Msg Message
}

// Membership changes the Raft configuration. It removes the node if Remove is set, and otherwise makes it a
// voter or a non-voter. MembershipDone answers it.
type Membership struct {
	Name   ids.Node
	Voter  bool
	Remove bool
}

// Record writes the list of groups that may be running on this boot to a location that a reboot clears (rule
// 5). The list must be safe from a crash of the process before any later action is performed. If the write
// fails, the process must exit, unless IsOptional is set.
type Record struct {
	Entries []RunEntry
	// IsOptional is set if the list differs from the previous one only in RunEntry.Inconclusive, on which no safety rule depends.
	IsOptional bool
}

// RunEntry describes one group that may be running on this boot. Held lists its resources, and Start and Stop
// are its start and stop timeouts.
type RunEntry struct {
	Group ids.Group              `json:"group"`
	Epoch ids.Epoch              `json:"epoch"`
	Held  []state.ResourceConfig `json:"held"`
	// Dropped lists resources that may be running in addition to Held. A configuration change has removed them
	// from the group, but they have not been stopped yet. See state.Group.Dropped.
	Dropped []state.ResourceConfig `json:"dropped,omitempty"`
	Start   time.Duration          `json:"start"`
	Stop    time.Duration          `json:"stop"`
	// Parallel is true if the group's resources are started and stopped concurrently.
	Parallel bool `json:"parallel,omitempty"`
	// Grace is how long the next process of this boot may leave the group running without a lease grant, as
	// long as that process does not know the configuration yet.
	Grace time.Duration `json:"grace"`
	// Armed is the timeout of the watchdog that guards the group, or zero if there is none. That timer keeps
	// running when this process ends, whatever the configuration says by then.
	Armed time.Duration `json:"armed,omitempty"`
	// DiskKeys lists the keys that the group may have registered with its reserved disks. If the group has such a disk,
	// the list may be empty, but is nil only in the record of a version that always uses the epoch.
	DiskKeys []DiskKey `json:"disk_keys,omitzero"`
	// Keep is true if the group may keep running without a lease (rule 32). Unmanaged is true if it must not be adopted then.
	Keep      bool `json:"keep,omitempty"`
	Unmanaged bool `json:"unmanaged,omitempty"`
	// Disks and Added are copied from the log if Keep is true, because the next process may be unable to read them there.
	Disks []state.Disk          `json:"disks,omitempty"`
	Added []state.AddedResource `json:"added,omitempty"`
	// Inconclusive holds the number of consecutive inconclusive health checks of each resource that has some.
	Inconclusive map[ids.Resource]int `json:"inconclusive,omitempty"`
}

// Run requests one resource operation. Exactly one RunDone with the same Serial answers it.
type Run struct {
	// Serial distinguishes successive runners of the same group, so that a result is discarded if it arrives
	// after the group has been granted again.
	Serial   uint64
	Resource state.ResourceConfig
	Request  resources.Request
}

// Prepare lets a resource perform the part of its start that claims nothing, before its group is granted to
// this node or while the group waits for a lease. Former is the node that still runs the resource and is giving
// it up, or "" if there is none. No event answers Prepare.
type Prepare struct {
	Resource state.ResourceConfig
	Former   ids.Node
}

// Power runs one power attempt against a fence device. Before each command, the caller must deliver a GateAsked
// and wait for the GateAnswer. Exactly one PowerDone answers it.
type Power struct {
	Fence    uint64
	N        int
	Node     ids.Node
	Device   state.FenceDevice
	Op       fencing.Op
	UUID     string
	Deadline time.Duration
	// Ran is true if the machine sent a heartbeat so recently that it cannot have hibernated or rebooted since.
	Ran bool
	// HibernationIn is how soon the machine could have finished hibernating with data. It may be negative.
	HibernationIn time.Duration
}

// GateAnswer answers a GateAsked. If OK is true, the command may be sent until the time Until on this node's
// clock.
type GateAnswer struct {
	Token uint64
	OK    bool
	Until time.Duration
}

// NotifyCommit asks Raft to send the commit index to the followers immediately. If the notification is lost,
// the followers learn the index some tens of milliseconds later.
type NotifyCommit struct{}

// StepDown asks Raft to transfer the leadership to the node To. If To is empty, the successor is the reachable,
// caught-up voter that RankSuccessors ranks first.
type StepDown struct{ To ids.Node }

// WatchdogHold asks the caller to arm the watchdog, which means opening it, setting its timeout and reading the
// timeout back. From then on, only WatchdogFeed may feed it. Exactly one WatchdogReady answers each
// WatchdogHold, even if the watchdog is already armed.
//
// Adopt means that an earlier process of this boot may have left the watchdog armed while resources are
// running. Opening the device feeds it, so the open replaces the feed for the lease grant that has just arrived
// (rule 13). Setting the timeout would feed it once more. The caller therefore does not repeat settings that
// the device already has, and defers any change until a WatchdogFeed.
type WatchdogHold struct{ Adopt bool }

// WatchdogFeed reports that the renewal that was sent at time Sent, on this node's clock, has been granted. The
// caller feeds the watchdog once, unless it has already been fed since Sent (see lease.Feeder). No event
// answers it.
type WatchdogFeed struct{ Sent time.Duration }

// ExtendAddresses reports that a renewal has been granted. Until the time Until on this node's clock, the
// caller may add and extend the expiring addresses of the listed groups. No event answers it.
type ExtendAddresses struct {
	Until  time.Duration
	Groups []ids.Group
}

// WatchdogRelax reports that everything on this node is verified to be stopped. The caller disarms the watchdog
// with a magic close if the driver allows it, and otherwise feeds it without waiting for lease grants. No event
// answers it.
type WatchdogRelax struct{}

// SendHeartbeat asks for an immediate heartbeat, because the contents of the heartbeats have changed.
type SendHeartbeat struct{}

// SelfReset asks for the machine to be reset immediately, without stopping anything first.
type SelfReset struct{ Why reason.Reason }

// Exit reports that the shutdown has ended and that the process may exit. Clean is false if the node had to
// give up before it had stopped its groups and reported that to the leader.
type Exit struct{ Clean bool }

// Journal is one entry for the daemon's log and the event stream.
type Journal struct {
	Kind  string // "link", "node", "fence", "group", "config" or "lease"
	Index uint64 // index of the Raft log entry, or zero for a local observation
	// History is true if this node applied the Raft log entry while it was catching up, so that the event was
	// already logged when it happened. At is the time at which the entry was proposed, in Unix milliseconds. It
	// is 0 if the entry is known to be newer than this process.
	History bool
	At      int64
	// Proposed is the time at which the entry was proposed. Unlike At, it is set for every entry, for use by a
	// node that applies the entry late.
	Proposed int64
	Reason   reason.Reason
	Text     string
	// Subject is the node or group that the entry is about.
	Subject string
	// Line, if not empty, replaces Text in the daemon's log. It uses the wording that administrators know from
	// Heartbeat (see docs/how-to/migrate-heartbeat.md).
	Line string
	// Step identifies the Raft log entry for programs. It is empty for most entries.
	Step state.Step
}

// LinkChanged reports that the state of a link to a peer has changed. If the peer is this node itself, it
// reports a change of the carrier of one of its NICs.
type LinkChanged struct {
	heartbeat.Path
	State heartbeat.LinkState
	// Told is the journal entry for the change. The caller may suppress it if the link changes too often.
	Told Journal
}

func (Propose) action()         {}
func (Barrier) action()         {}
func (Verify) action()          {}
func (Send) action()            {}
func (Membership) action()      {}
func (Record) action()          {}
func (Run) action()             {}
func (Prepare) action()         {}
func (Power) action()           {}
func (GateAnswer) action()      {}
func (NotifyCommit) action()    {}
func (StepDown) action()        {}
func (WatchdogHold) action()    {}
func (WatchdogFeed) action()    {}
func (WatchdogRelax) action()   {}
func (ExtendAddresses) action() {}
func (SendHeartbeat) action()   {}
func (SelfReset) action()       {}
func (Exit) action()            {}
func (Journal) action()         {}
func (LinkChanged) action()     {}
