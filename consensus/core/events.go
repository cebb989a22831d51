package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// An Event is an input to Core.Step: something that happened to the node. Only this package defines events.
type Event interface{ event() }

// An Action is an output of Core.Step: something that the caller must do. Only this package defines actions.
// The caller performs the actions of one step in order, and must finish writing a Record before it begins any
// Run that follows it.
type Action interface{ action() }

// Applied delivers a committed log entry after it has been applied to the replicated state. Entries arrive in
// order, each exactly once. State is the state after the entry, and Term is the term of the leader that created
// it.
type Applied struct {
	Index  uint64
	Term   uint64
	Entry  state.Entry
	Result state.Result
	State  state.State
}

// Restored replaces the whole state with that of a snapshot.
type Restored struct{ State state.State }

// Leadership reports a change of the Raft leader or term. Leader is "" while no leader is known.
type Leadership struct {
	Leader ids.Node
	Term   uint64
}

// BarrierDone answers a Barrier. If OK is true, this node has applied every entry that was committed before the
// barrier.
type BarrierDone struct {
	Term uint64
	OK   bool
}

// Proposed answers a Propose. Known is false if the outcome is uncertain, in which case the entry may still be
// committed.
type Proposed struct {
	ID    uint64
	OK    bool // the entry was committed; an earlier Applied tells whether it was refused
	Known bool
}

// Beat delivers a heartbeat that arrived on a NIC and that a heartbeat.Judge has accepted as new.
type Beat struct {
	Interface string
	Beat      heartbeat.Beat
}

// Carrier reports that a NIC has gained or lost its carrier.
type Carrier struct {
	Interface string
	Up        bool
}

// ProcessDelayed reports that this process did not run for the duration By, which has just ended. That time
// does not count against any node.
type ProcessDelayed struct{ By time.Duration }

// ConnectionRefused reports, in Is, whether a peer's kernel refuses connections on every link on which it
// responds.
type ConnectionRefused struct {
	Peer ids.Node
	Is   bool
}

// Servers reports the current Raft configuration: the nodes and, in a two-node cluster, the witness vote.
type Servers struct {
	List []Server
	Vote vote.Vote
}

// Server is one server of the Raft configuration.
type Server struct {
	Name  ids.Node
	Voter bool
}

// RaftUnresponsive lists the servers that have not answered this leader's Raft messages for Timing.Dead. The
// caller delivers it whenever the list changes.
type RaftUnresponsive struct{ Nodes []ids.Node }

// RaftResponsive lists the servers that have answered this leader's Raft messages within half of Timing.Dead.
// On a follower, it lists the leader if the leader has sent a Raft message within that time. The caller
// delivers it whenever the list changes.
type RaftResponsive struct{ Nodes []ids.Node }

// MembershipDone reports that a Membership action has ended, whether or not it succeeded.
type MembershipDone struct{ Name ids.Node }

// Paths replaces the set of links that the failure detector monitors.
type Paths struct{ Paths []heartbeat.Path }

// OffPath reports an authentic heartbeat that arrived on an interface where no path to its sender is known. It
// does not show that any link works, but it does show that the sender's boot is alive.
type OffPath struct {
	From ids.Node
	Boot ids.Boot
	Seq  uint64
}

// Received delivers a message from another node, or one that this node sent to itself.
type Received struct {
	From ids.Node
	Msg  Message
}

// Verified answers a Verify. If OK is true, this node was still the leader at some time after the Verify was
// issued. Commit is the index of the newest command that this node's Raft knew to be committed when the round
// began.
type Verified struct {
	Nonce  uint64
	OK     bool
	Commit uint64
}

// RunDone delivers the result of one resource operation. Serial is copied from the Run.
type RunDone struct {
	Serial uint64
	Result resources.Result
}

// GateAsked asks for permission to send a power command of attempt N of a fence. The caller must not send the
// command until a GateAnswer with the same Token allows it.
type GateAsked struct {
	Fence uint64
	N     int
	Token uint64
}

// PowerDone reports the end of a power attempt that this node executed.
type PowerDone struct {
	Fence  uint64
	N      int
	Report fencing.Report
}

// DeviceChecked delivers the result of this node's newest check of a fence device.
type DeviceChecked struct{ Fact plan.DeviceFact }

// WatchdogFacts describes the node's watchdog device. The caller delivers it at startup, after a configuration
// change, and whenever the device changes. Facts is nil if no watchdog is configured or none is usable, and Err
// then gives the reason. While the watchdog is armed, Facts describes the armed settings, never settings that
// are only requested.
type WatchdogFacts struct {
	Facts *state.Watchdog
	Err   string
}

// WatchdogReady answers a WatchdogHold.
//
// At is a clock reading after which only lease grants feed the watchdog. It is taken after the device has been
// opened and its timeout has been set and read back. If the watchdog was already armed, At is the reading from
// that earlier time.
//
// If OK is false, the watchdog could not be armed for the reason in Err, and nothing feeds it.
type WatchdogReady struct {
	OK    bool
	At    time.Duration
	Facts *state.Watchdog
	Err   string
}

// SetLinks reports that the addresses in the node configuration have changed.
type SetLinks struct{ Links []state.LinkAddr }

// Shutdown requests a clean shutdown.
type Shutdown struct{}

// Tick only advances the time. The caller must deliver a Tick if no other event has arrived by the time that
// Core.Wake returns.
type Tick struct{}

func (Applied) event()           {}
func (Restored) event()          {}
func (Leadership) event()        {}
func (BarrierDone) event()       {}
func (Proposed) event()          {}
func (Beat) event()              {}
func (Carrier) event()           {}
func (ProcessDelayed) event()    {}
func (ConnectionRefused) event() {}
func (Servers) event()           {}
func (RaftUnresponsive) event()  {}
func (RaftResponsive) event()    {}
func (MembershipDone) event()    {}
func (Paths) event()             {}
func (OffPath) event()           {}
func (Received) event()          {}
func (Verified) event()          {}
func (RunDone) event()           {}
func (GateAsked) event()         {}
func (PowerDone) event()         {}
func (DeviceChecked) event()     {}
func (SetLinks) event()          {}
func (Connectivity) event()      {}
func (WatchdogFacts) event()     {}
func (WatchdogReady) event()     {}
func (Shutdown) event()          {}
func (Tick) event()              {}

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
// fails, the process must exit.
type Record struct{ Entries []RunEntry }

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

// Message is a message between nodes, which is sent over mutual TLS. Exactly one field is set.
type Message struct {
	Report   *Report              `json:"report,omitempty"`
	Renew    *Renew               `json:"renew,omitempty"`
	Renewed  *Renewed             `json:"renewed,omitempty"`
	Ask      *PermissionRequest   `json:"ask,omitempty"`
	Stand    *PermissionReply     `json:"stand,omitempty"`
	Devices  []plan.DeviceFact    `json:"devices,omitempty"`
	Reach    *ConnectivityMessage `json:"reach,omitempty"`
	Ready    *Ready               `json:"ready,omitempty"`
	Vote     *VoteReport          `json:"vote,omitempty"`
	Checksum *Checksum            `json:"checksum,omitempty"`
	// Cleans lists the groups that a starting node is still stopping. The node repeats the message as long as
	// there are any.
	Cleans []ids.Group `json:"cleans,omitempty"`
	// Cleanup describes a stop that has kept a starting node from announcing itself for a long time. The node
	// repeats the message as long as that is the case.
	Cleanup *plan.BlockedCleanup `json:"cleanup,omitempty"`
}

// Report asks the leader to propose an encoded log entry. The sender repeats it until the state reflects the
// entry, so a lost report causes only a delay.
type Report struct{ Entry []byte }

// Renew is an owner's request to extend its lease. Applied is the index of the newest entry that the owner has
// applied.
type Renew struct {
	Inc     ids.Incarnation `json:"inc"`
	Renewal lease.Renewal   `json:"renewal"`
	Applied uint64          `json:"applied"`
	// Advances lists the stops that have been given more time. Leaders of older versions ignore it.
	Advances []StopProgress `json:"advances,omitempty"`
	// Doings lists the groups whose actual state differs from what the log shows. Leaders of older versions
	// ignore it.
	Doings []plan.GroupActivity `json:"doings,omitempty"`
}

// Renewed is the lease grant for renewal number K. The owner must apply the entry at Index before it acts on
// the grant. That entry is the newest one that was committed when the round began or, in older log formats, the
// LeaseTick.
type Renewed struct {
	Inc   ids.Incarnation `json:"inc"`
	K     uint64          `json:"k"`
	Index uint64          `json:"index"`
}

// PermissionRequest asks the leader whether attempt N of a fence is still valid. An executor sends it
// immediately before each power command (rule 15).
type PermissionRequest struct {
	Fence uint64 `json:"fence"`
	N     int    `json:"n"`
	Nonce uint64 `json:"nonce"`
}

// PermissionReply is the leader's answer to the PermissionRequest with the same Nonce.
type PermissionReply struct {
	Nonce uint64 `json:"nonce"`
	OK    bool   `json:"ok"`
}
