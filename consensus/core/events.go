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

// Event is something that happened to the node: a closed set.
type Event interface{ event() }

// Action is something that the caller must do: a closed set. Actions of one call are carried out in
// their order; a Record must be on disk before the Runs that follow it begin.
type Action interface{ action() }

// Applied is a committed entry, after it was applied to the state machine. Entries come in order,
// each once. State is the state after it, Term that of the leader which made the entry.
type Applied struct {
	Index  uint64
	Term   uint64
	Entry  state.Entry
	Result state.Result
	State  state.State
}

// Restored replaces the whole state by a snapshot's.
type Restored struct{ State state.State }

// Leadership is a change of who leads, as raft reports it. Leader is "" while nobody is known to.
type Leadership struct {
	Leader ids.Node
	Term   uint64
}

// BarrierDone answers a Barrier: with OK everything committed before it has been applied here.
type BarrierDone struct {
	Term uint64
	OK   bool
}

// Proposed answers a Propose. Known is false where the outcome is open: the entry may still commit.
type Proposed struct {
	ID    uint64
	OK    bool // it committed (and was applied, or refused, by an Applied before this)
	Known bool
}

// Beat is a heartbeat that came in on a NIC and is news: a heartbeat.ReplayFilter accepted it.
type Beat struct {
	Interface string
	Beat      heartbeat.Beat
}

// Carrier is a change of a NIC's carrier.
type Carrier struct {
	Interface string
	Up        bool
}

// ProcessDelayed says that this process did not run for that long, up to now: nobody is blamed for that time.
type ProcessDelayed struct{ By time.Duration }

// ConnectionRefused says whether a peer's kernel refuses connections on every link that answers.
type ConnectionRefused struct {
	Peer ids.Node
	Is   bool
}

// Servers is raft's current configuration: the nodes, and the third vote of two.
type Servers struct {
	List []Server
	Vote vote.Vote
}

// Server is one raft server.
type Server struct {
	Name  ids.Node
	Voter bool
}

// RaftUnresponsive lists the servers that have not answered raft for Timing.Dead while this node leads; it comes when that changes.
type RaftUnresponsive struct{ Nodes []ids.Node }

// RaftResponsive lists the servers that have answered raft within half of Timing.Dead while this node leads, or else the
// leader that has spoken within that time; it comes when that changes.
type RaftResponsive struct{ Nodes []ids.Node }

// MembershipDone answers a Membership action.
type MembershipDone struct{ Name ids.Node }

// Paths replaces the links that the detector follows.
type Paths struct{ Paths []heartbeat.Path }

// OffPath is an authentic heartbeat of a node that came in where no path to it is known. It proves no link, and tells
// that its boot lives.
type OffPath struct {
	From ids.Node
	Boot ids.Boot
	Seq  uint64
}

// Received is a message of another node (or of this one, looped back).
type Received struct {
	From ids.Node
	Msg  Message
}

// Verified answers a Verify: with OK this node was still the leader after the question came. Commit is the newest
// command that was committed when the round began, as far as this node's raft knew.
type Verified struct {
	Nonce  uint64
	OK     bool
	Commit uint64
}

// RunDone is the result of one resource operation. Serial is the Run's.
type RunDone struct {
	Serial uint64
	Result resources.Result
}

// GateAsked says that a power command is about to be sent, unless the answer is no.
type GateAsked struct {
	Fence uint64
	N     int
	Token uint64
}

// PowerDone is the end of a power attempt that this node executed.
type PowerDone struct {
	Fence  uint64
	N      int
	Report fencing.Report
}

// DeviceChecked is this node's newest check of a fence device.
type DeviceChecked struct{ Fact plan.DeviceFact }

// WatchdogFacts is what the node's watchdog is now, as its device package knows it: at the start, after a change of
// the configuration, and whenever it changes. Facts is nil where none is configured or none can be used; Err then
// says why. While the watchdog is armed it tells of that, never of what is only wanted.
type WatchdogFacts struct {
	Facts *state.Watchdog
	Err   string
}

// WatchdogReady answers a WatchdogHold. At is a reading, taken after the device was opened and its timeout was set
// and read back, after which nothing but a grant feeds it; where it was armed before, the reading of that time. Not
// OK: it could not be armed, for the reason Err, and nothing feeds it.
type WatchdogReady struct {
	OK    bool
	At    time.Duration
	Facts *state.Watchdog
	Err   string
}

// SetLinks gives this node other addresses: its node file has changed.
type SetLinks struct{ Links []state.LinkAddr }

// Shutdown asks for a clean stop.
type Shutdown struct{}

// Tick lets time pass; it comes at the latest when core wants to be woken (Core.Wake).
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

// Propose asks for an entry to be committed. Exactly one Proposed answers it.
type Propose struct {
	ID  uint64
	Cmd state.Command
}

// Barrier asks raft to apply everything committed so far, as the leader of that term.
type Barrier struct{ Term uint64 }

// Verify asks raft whether this node leads, by a quorum round begun now.
type Verify struct{ Nonce uint64 }

// Send sends a message to a node; To may be this node. Messages may be lost.
type Send struct {
	To  ids.Node
	Msg Message
}

// Membership changes raft's configuration: as a non-voter, as a voter, or not at all.
type Membership struct {
	Name   ids.Node
	Voter  bool
	Remove bool
}

// Record writes what may run on this boot from now on to a place that a reboot clears. It must be
// durable against a crash of the process before anything that follows is done; a failure to write
// it ends the process.
type Record struct{ Entries []RunEntry }

// RunEntry is one group that may be running on this boot.
type RunEntry struct {
	Group ids.Group              `json:"group"`
	Epoch ids.Epoch              `json:"epoch"`
	Held  []state.ResourceConfig `json:"held"`
	// Dropped may run besides: a change of the group was under way, and these were to be stopped (state.Group.Dropped).
	Dropped []state.ResourceConfig `json:"dropped,omitempty"`
	Start   time.Duration          `json:"start"`
	Stop    time.Duration          `json:"stop"`
	// Parallel says that its resources are started and stopped side by side.
	Parallel bool `json:"parallel,omitempty"`
	// Grace is how long the next process of this boot may leave it running without a grant, while it
	// does not know the configuration yet.
	Grace time.Duration `json:"grace"`
	// Armed is the timeout of the watchdog that guards it; zero where none does. It runs on when this process
	// ends, whatever the configuration says by then.
	Armed time.Duration `json:"armed,omitempty"`
}

// Run asks for one resource operation; exactly one Ran with the same Serial answers it.
type Run struct {
	// Serial tells the lives of one group's runner apart: a result that comes after its group was
	// granted anew belongs to nobody.
	Serial   uint64
	Resource state.ResourceConfig
	Request  resources.Request
}

// Prepare lets a resource do the part of a start that claims nothing, before its group is granted to this node or while
// that still waits for a lease. Former still runs it, and gives it up; "" where nobody does. Nothing answers it.
type Prepare struct {
	Resource state.ResourceConfig
	Former   ids.Node
}

// Power runs one power attempt against a fence device. Before each command the executor must ask with
// GateAsked and wait for GateAnswer. Exactly one PowerDone answers it.
type Power struct {
	Fence    uint64
	N        int
	Node     ids.Node
	Device   state.FenceDevice
	Op       fencing.Op
	UUID     string
	Deadline time.Duration
	// Ran says that the machine was heard so lately that it neither hibernates nor has booted since.
	Ran bool
}

// GateAnswer answers a GateAsked. With OK the command may be sent until Until on this node's clock.
type GateAnswer struct {
	Token uint64
	OK    bool
	Until time.Duration
}

// NotifyCommit asks raft to tell the followers now what is committed. Losing it costs some ten milliseconds.
type NotifyCommit struct{}

// StepDown asks raft to hand the leadership to a node, or, where To is empty, to the first of Heirs among
// the voters that are heard and caught up.
type StepDown struct{ To ids.Node }

// WatchdogHold asks for the watchdog to be armed (opened, its timeout set and read back) and fed by WatchdogFeed
// only from now on. Exactly one WatchdogReady answers each, also where it is armed already.
//
// With Adopt an earlier process of this boot may have left it armed over something that runs: the opening takes
// the place of feeding for the grant that has just come, as opening feeds. Nothing is set then that the device
// has already, for setting feeds once more; what must be changed waits for a WatchdogFeed.
type WatchdogHold struct{ Adopt bool }

// WatchdogFeed says that the renewal sent at Sent, a reading of this node's clock, was granted: the watchdog is
// fed once unless something has fed it since Sent (lease.Feeder). Nothing answers it.
type WatchdogFeed struct{ Sent time.Duration }

// ExtendAddresses says that a renewal was granted: the addresses of these groups which expire may be set and extended up to
// Until, a reading of this node's clock. Nothing answers it.
type ExtendAddresses struct {
	Until  time.Duration
	Groups []ids.Group
}

// WatchdogRelax says that nothing runs here, verified: the watchdog is disarmed by a magic close where the driver
// allows it, and fed freely where not. Nothing answers it.
type WatchdogRelax struct{}

// SendHeartbeat asks for a heartbeat to be sent at once: what it carries has changed.
type SendHeartbeat struct{}

// SelfReset asks the machine to be reset at once, without any orderly stop.
type SelfReset struct{ Why reason.Reason }

// Exit says that the clean stop is complete and the process may end.
type Exit struct{ Clean bool }

// Journal is a line for the log and the event stream.
type Journal struct {
	Kind  string // link, node, fence, group, config, lease
	Index uint64 // log index, zero for local observations
	// History says that this node reads an entry before it has caught up: the log of its time has it. At is
	// when it was proposed, in Unix milliseconds, and 0 where the entry is younger than the daemon.
	History bool
	At      int64
	// Proposed is that time of every entry, for a node that reads it late.
	Proposed int64
	Reason   reason.Reason
	Text     string
	// Subject is the node or group the line is about.
	Subject string
	// Line is what the log says instead of Text, in the words that an administrator of Heartbeat knows
	// (docs/how-to/migrate-heartbeat.md); "" for Text.
	Line string
	// Step identifies the log entry for programs; it is empty for most lines.
	Step state.Step
}

// LinkChanged says that a link to a peer changed, or, with this node itself as the peer, the carrier of its own NIC.
type LinkChanged struct {
	heartbeat.Path
	State heartbeat.LinkState
	// Told is what people hear of it, unless it happens too often.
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

// Message travels between nodes over mutual TLS. Exactly one field is set.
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
	// Cleans are the groups that a node which has just started is still stopping. It is repeated while there are any.
	Cleans []ids.Group `json:"cleans,omitempty"`
	// Cleanup is a stop that has kept such a node from announcing itself for long. It is repeated while that lasts.
	Cleanup *plan.BlockedCleanup `json:"cleanup,omitempty"`
}

// Report is a command that a node asks the leader to propose. It is repeated until its effect is seen
// in the state, so losing one costs time only.
type Report struct{ Entry []byte }

// Renew is an owner's request for a lease.
type Renew struct {
	Inc     ids.Incarnation `json:"inc"`
	Renewal lease.Renewal   `json:"renewal"`
	Applied uint64          `json:"applied"`
	// Advances are the stops that were given more time; an older leader does not know them.
	Advances []StopProgress `json:"advances,omitempty"`
	// Doings are the groups that are not as the log has them, likewise.
	Doings []plan.GroupActivity `json:"doings,omitempty"`
}

// Renewed is the grant of one renewal. Index is the entry that the owner must have applied to act on it: what was
// committed when the round began, or the tick.
type Renewed struct {
	Inc   ids.Incarnation `json:"inc"`
	K     uint64          `json:"k"`
	Index uint64          `json:"index"`
}

// PermissionRequest is an executor's question, immediately before a power command, whether its attempt stands.
type PermissionRequest struct {
	Fence uint64 `json:"fence"`
	N     int    `json:"n"`
	Nonce uint64 `json:"nonce"`
}

// PermissionReply is the leader's answer.
type PermissionReply struct {
	Nonce uint64 `json:"nonce"`
	OK    bool   `json:"ok"`
}
