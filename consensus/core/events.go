package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// An Event is an input to Core.Step: something that happened to the node. Only this package defines events.
type Event interface{ event() }

// Applied delivers a committed log entry after it has been applied to the replicated state. Entries arrive in
// order, each exactly once. State is the state after the entry, and Term is the term of the leader that created
// it. In an AppliedBatch, State already includes the later entries of that batch.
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

// Beat delivers a heartbeat that arrived on a NIC and that a heartbeat.ReplayFilter has accepted as new.
type Beat struct {
	Interface string
	Beat      heartbeat.Beat
	// QueuedAt is when the heartbeat began to wait for this step, or 0 if it did not wait.
	QueuedAt time.Duration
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

// RaftUncommitted names the oldest entry that this leader has stored but not committed. Index is 0 if there is none, or if the leader's
// own disk is busy. The caller delivers it whenever Index changes.
type RaftUncommitted struct{ Index uint64 }

// RaftResponsive lists the servers that have answered this leader's Raft messages within half of Timing.Dead.
// On a follower, it lists the leader if the leader has sent a Raft message within that time. The caller
// delivers it whenever the list changes.
type RaftResponsive struct{ Nodes []ids.Node }

// RaftAnswered lists the servers that have answered this node's Raft messages since it became the leader of Term. The
// caller delivers it before the term's BarrierDone, and whenever the list grows. Without it, every server counts as
// having answered.
type RaftAnswered struct {
	Term  uint64
	Nodes []ids.Node
}

// MembershipDone reports that a Membership action has ended, whether or not it succeeded.
type MembershipDone struct{ Name ids.Node }

// Paths replaces the set of links that the failure detector monitors.
type Paths struct{ Paths []heartbeat.Path }

// RoutedPaths lists the paths whose ends share no subnet, each with the name of the peer's NIC. The addresses do not show
// which NICs such a path connects.
type RoutedPaths struct{ PeerNICs map[heartbeat.Path]string }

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
// Core.NextWakeTime returns.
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
func (RaftUncommitted) event()   {}
func (RaftAnswered) event()      {}
func (RaftResponsive) event()    {}
func (MembershipDone) event()    {}
func (Paths) event()             {}
func (RoutedPaths) event()       {}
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
