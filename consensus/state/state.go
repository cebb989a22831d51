// Package state implements picket's replicated state machine. It defines the cluster state and configuration,
// the commands of the Raft log, the encoding of entries and snapshots, and the checks of the safety invariants.
//
// [Apply] is deterministic: the same entries in the same order produce the same bytes on every node, regardless
// of its clock or locale. Apply never modifies its input. A command clones each slice before changing it, so a
// State may be read while the next one is being computed.
//
// The owner of a resource group is its active node. A boot is one run of a machine's kernel, and an incarnation
// is one daemon process within a boot. A format is a version of the state machine's rules and fields; see
// [Format]. Numbered rules refer to consensus/DESIGN.md.
package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// Limits on the size of the state.
const (
	MaxNodes            = 16  // nodes in a cluster
	MaxFences           = 64  // confirmed fences kept as history
	MaxAttempts         = 32  // attempts kept per fence, except those in flight or needed as proof
	MaxAttemptsInFlight = 16  // concurrent attempts per fence
	MaxRememberedBoots  = 128 // marked boots, and past boots, kept per node
	MaxTokens           = 64  // most recent join tokens kept
	MaxNotes            = 64  // operator notes kept
	MaxLinks            = 8   // links per node
	MaxReason           = 512 // bytes in one free-form string of an entry
	MaxArgs             = 16  // arguments of one reason
	// MaxGroupsLimit is the largest number of groups that CheckConfig accepts.
	MaxGroupsLimit = 4096
	// MaxTimeout limits every start, stop and revoke timeout, so that sums of durations cannot overflow.
	MaxTimeout = time.Hour
)

// State is the replicated cluster state, which results from applying the Raft log. The zero value is the state
// before the first entry.
type State struct {
	// Index is the log index of the last applied entry.
	Index uint64 `json:"index"`
	// Revision is the log index of the entry that installed Config, or 0 if there has been none.
	Revision uint64 `json:"revision"`
	Config   Config `json:"config"`
	// History lists the most recently applied configurations, oldest first. The last one is the current
	// configuration.
	History []Revision `json:"history,omitempty"`
	Nodes   []Node     `json:"nodes"`  // sorted by name
	Groups  []Group    `json:"groups"` // sorted by name
	Fences  []Fence    `json:"fences"` // in order of creation
	Tokens  []Token    `json:"tokens"` // in order of creation
	Notes   []Note     `json:"notes"`  // oldest first
	// Removed lists the most recently removed nodes, oldest first. It distinguishes a repeated removal from a mistyped
	// name.
	Removed []ids.Node `json:"removed,omitempty"`
	// Keys holds the heartbeat keys. It is zero until the first rotation is due or begins.
	Keys KeyRing `json:"keys,omitzero"`
	// CA identifies the cluster's certificate authority. It is zero until the CA is first replaced.
	CA Authority `json:"ca,omitzero"`
	// Format is the log format that the cluster has enabled; see the constant [Format]. The value 0 means
	// format 1.
	Format int `json:"format,omitempty"`
	// Alerts records the alerts for the targets in Config.Alerts.
	Alerts Alerts `json:"alerts,omitzero"`
	// AppliedCommands lists the most recently applied operator commands that had an ID, oldest first.
	AppliedCommands []AppliedCommand `json:"done,omitempty"`
	// Replicas has one record for each replicated or cloned resource, sorted by resource. Attributes holds the
	// values that resource agents share with each other.
	Replicas   []Replica   `json:"replicas,omitempty"`
	Attributes []Attribute `json:"attributes,omitempty"`
	// Witness is the address of the witness store of a two-node cluster (see package consensus/vote), or "" if
	// there is none.
	Witness string `json:"witness,omitempty"`
	// Votes records the witness votes that were replaced or overruled.
	Votes VoteRecord `json:"votes,omitzero"`
	// Bootstrap records the pre-shared secret with which machines may join.
	Bootstrap Bootstrap `json:"bootstrap,omitzero"`
	// Confirmation is set while the current configuration is waiting for an operator's confirmation. RolledBack
	// describes the latest rollback of such a configuration.
	Confirmation *PendingConfirmation `json:"confirmation,omitempty"`
	RolledBack   RollbackRecord       `json:"rolled_back,omitzero"`
	// Drain is the drain lock.
	Drain Drain `json:"drain,omitzero"`
	// FormerOwners lists the lapsed ownerships whose resources have not been reported as stopped, oldest first.
	FormerOwners []FormerOwner `json:"former_owners,omitempty"`
}

// Role determines whether a node may own groups.
type Role string

// The roles of a node. A member votes and may own groups. A witness votes but never owns a group. A node that is
// ReplicaOnly does neither, so it may be far away.
const (
	Member      Role = "member"
	Witness     Role = "witness"
	ReplicaOnly Role = "replica"
)

// LinkAddr is a network interface of a node and the node's IP address on it, without a port.
type LinkAddr struct {
	Interface string `json:"interface"`
	Addr      string `json:"addr"` // text form of a netip.Addr
}

// Node is the state of a node that has been admitted to the cluster.
type Node struct {
	Name     ids.Node   `json:"name"`
	Role     Role       `json:"role"`
	Links    []LinkAddr `json:"links"`
	Admitted uint64     `json:"admitted"` // log index of its NodeAdmit
	// Key is the hash of the public key with which the node was admitted. A machine that presents a certificate
	// with the same name but another key is not this node. Key is "" if an older version admitted the node, and
	// any key is then accepted.
	Key string `json:"key,omitempty"`
	// Up is the latest incarnation that has announced itself. It is zero before the first NodeUp.
	Up ids.Incarnation `json:"up"`
	// Session is the identifier that the announcing process chose for itself. It makes a repeated NodeUp
	// idempotent.
	Session uint64 `json:"session"`
	// Start is the highest start counter that the node has announced. An announcement that does not exceed it
	// comes from a state directory that was restored from a backup (rule 18).
	Start uint64 `json:"start,omitempty"`
	// UUID is the machine's DMI product UUID as reported by Up, or "" if it was unreadable.
	UUID string `json:"uuid"`
	// Version is the version string that Up reported; see [VersionWithFormat].
	Version string `json:"version,omitempty"`
	// Watchdog is the hardware watchdog that Up has declared, or nil. Guard holds the watchdog settings on
	// which fencing may rely, or nil if it may rely on none.
	Watchdog *Watchdog `json:"watchdog,omitempty"`
	Guard    *Guard    `json:"guard,omitempty"`
	// AddressDeadline is the latest declaration by Up.
	AddressDeadline AddressDeadline `json:"address_deadline,omitzero"`
	// UpAt is the proposer's wall-clock time of the NodeUp, in Unix milliseconds. It is for display only.
	UpAt int64 `json:"up_at"`
	// Leaving is set by the first step of a clean shutdown, and Left by the second; see [NodeLeave]. NodeUp
	// clears both.
	Leaving bool `json:"leaving,omitempty"`
	Left    bool `json:"left,omitempty"`
	// Standby is set while an operator has put the node on standby, so that it must not own groups. StandbyTerm
	// is the time limit of that override, if any.
	Standby     bool           `json:"standby,omitempty"`
	StandbyTerm OverrideExpiry `json:"standby_term,omitzero"`
	// Quarantined is the log index at which the node was quarantined for being fenced too often, or 0 if it is
	// not quarantined. QuarantineClearedAt is the log index at which an operator last cleared its quarantine.
	Quarantined         uint64 `json:"quarantined,omitempty"`
	QuarantineClearedAt uint64 `json:"cleared,omitempty"`
	// Crashes lists the node's most recent crashes, oldest first.
	Crashes []Crash `json:"falls,omitempty"`
	// Maintenance is set while an operator has put the node in maintenance mode, in which its resources are not
	// started or stopped and it is not fenced. MaintenanceTerm is the time limit of that override, if any.
	Maintenance     bool           `json:"maintenance,omitempty"`
	MaintenanceTerm OverrideExpiry `json:"maintenance_term,omitzero"`
	// LastLeaseTick is the sequence number of the latest renewal that a LeaseTick accepted from the current process.
	// TickIndex is the log index of the latest LeaseTick that renewed the lease of any generation of the
	// current boot (consensus/DESIGN.md, rule 8).
	LastLeaseTick uint64 `json:"tick_k"`
	TickIndex     uint64 `json:"tick_index"`
	// MarkedBoots lists the boots that have been marked for fencing, whether or not the fence is confirmed,
	// oldest first (rule 10).
	MarkedBoots []ids.Boot `json:"condemned,omitempty"`
	// PastBoots lists the boots that the NodeUp of a later boot has replaced, oldest first. They can never announce
	// themselves again.
	PastBoots []ids.Boot `json:"past,omitempty"`
	// PowerCuts records when each fence device was last seen to cut the node's power, sorted by device. A device
	// that has never done so has no element.
	PowerCuts []PowerCut `json:"cuts,omitempty"`
	// Drilled lists the fence devices whose identity a drill has proved (format 11).
	Drilled DrilledLevels `json:"drilled,omitempty"`
}

// Phase is the stage of a group's ownership, as recorded in the Raft log.
type Phase string

// The phases of an owned group. A group without an owner has the phase "".
const (
	PhaseGranted    Phase = "granted"     // the owner may start the group
	PhaseStarted    Phase = "started"     // the owner reported that all resources run
	PhaseRevoked    Phase = "revoked"     // the owner must stop the group
	PhaseStopFailed Phase = "stop-failed" // the owner could not stop the group and is to be fenced
)

// Group is the state of a resource group: its owner, the resources reserved for that owner, operator overrides
// and failure history.
type Group struct {
	Name ids.Group `json:"name"`
	// Owner and Epoch are set by Grant. They are cleared only by a Released or StartFailed from that owner in
	// that epoch, by a FenceConfirm for the owner's boot, or by a Lapsed for that epoch (rules 1 and 2).
	Owner ids.Incarnation `json:"owner"`
	Epoch ids.Epoch       `json:"epoch"`
	Phase Phase           `json:"phase"`
	// Held lists the resources that the owner may be running. A grant sets it from the configuration. The
	// resources stay reserved for the owner until it has released them, regardless of later configurations
	// (rule 4).
	Held []ResourceConfig `json:"held,omitempty"`
	// Dropped lists additional resources that the owner may still be running: those that a configuration change
	// in this epoch removed from the group or gave different parameters. Like Held, they stay reserved until
	// the owner reports with Settled that they are stopped.
	Dropped []ResourceConfig `json:"dropped,omitempty"`
	// Disks lists the disks that the owner has identified and claimed in this epoch before mounting them. They
	// stay reserved until the owner reports that they are unmounted.
	Disks []Disk `json:"disks,omitempty"`
	// HeldStart and HeldStop are the group's start and stop timeouts at the time of the grant.
	HeldStart time.Duration `json:"held_start,omitempty"`
	HeldStop  time.Duration `json:"held_stop,omitempty"`
	// HeldParallel is set if the resources in Held start and stop in parallel.
	HeldParallel bool `json:"held_parallel,omitempty"`
	// HeldAt is the log index of the entry that last changed Held after the grant, or 0 if none has. The owner
	// applies such a change while the group keeps running.
	HeldAt uint64 `json:"held_at,omitempty"`
	// LastEpoch is the epoch of the most recent grant. It remains set when the group has no owner. It can also be
	// inherited from the group that had one of this group's promotable resources.
	LastEpoch ids.Epoch `json:"last_epoch"`
	// Why is the reason for the last change of ownership.
	Why reason.Reason `json:"why"`
	// RevokeAt is the log index of the entry that revoked the group. RevokeFor is the time that the owner has
	// to stop it; see [Revoke].
	RevokeAt  uint64        `json:"revoke_at,omitempty"`
	RevokeFor time.Duration `json:"revoke_for,omitempty"`
	// LapseAt is the log index of the Lapse, after which lease renewals no longer extend the group's addresses.
	// LapseFor is how long after the last renewal the group's resources are certain to be harmless.
	LapseAt  uint64        `json:"lapse_at,omitempty"`
	LapseFor time.Duration `json:"lapse_for,omitempty"`
	// LapseDeadline is the address deadline on which LapseFor is based, or 0 if it is based on the lifetime.
	LapseDeadline time.Duration `json:"lapse_deadline,omitempty"`
	// MayBeKept is set while the owner may keep the group running without a lease, so that no proof that depends on time
	// is accepted (rule 32). It outlasts GroupConfig.KeepWithoutQuorum until the owner reports KeepEnded.
	MayBeKept bool `json:"may_be_kept,omitempty"`
	// Promised lists the owner's resources that were allowed to run twice, but that the configuration has since put into a group
	// that relies on fencing. The ownership cannot lapse while one of them may be running (rule 31, format 11).
	Promised []ids.Resource `json:"promised,omitempty"`
	// Coverage is the owner's latest report on the service deadline. Read it with [Group.VerifiedCoverage].
	Coverage ServiceCoverage `json:"coverage,omitzero"`
	// Stopped is set if an operator or the cluster configuration requires that no node runs the group.
	Stopped bool `json:"stopped,omitempty"`
	// StoppedBy names the operator who stopped the group. For a group that the configuration keeps stopped, it
	// is "" unless an operator has stopped the group as well.
	StoppedBy string `json:"stopped_by,omitempty"`
	// MoveTo is the node to which an operator moved the group. It is cleared when the group starts there
	// (unless failback or prefer_apart would undo it, or it has a time limit), when the group fails to start there, or
	// when the time limit in MoveTerm expires.
	MoveTo   ids.Node       `json:"move_to,omitempty"`
	MoveTerm OverrideExpiry `json:"move_term,omitzero"`
	// MoveAcceptsLoss is set if the move may lose the data that only a primary has. It means nothing without MoveTo, and ends with
	// the next grant, because a move that remains in effect can cause further switchovers (format 11).
	MoveAcceptsLoss bool `json:"move_accepts_loss,omitempty"`
	// Unmanaged is set while an operator has forbidden picket to start or stop the group's resources.
	// UnmanagedTerm is the time limit of that override, if any.
	Unmanaged     bool           `json:"unmanaged,omitempty"`
	UnmanagedTerm OverrideExpiry `json:"unmanaged_term,omitzero"`
	// Bans lists the nodes from which an operator has banned the group, sorted by node.
	Bans []Ban `json:"bans,omitempty"`
	// Failures lists the nodes on which the group has failed since the last cleanup, sorted by node.
	Failures []Failure `json:"failures,omitempty"`
	// Evictions lists the group's unexpired evictions, sorted by node.
	Evictions []Eviction `json:"left,omitempty"`
	// ReadReports holds each node's latest report for a read group, sorted by node.
	ReadReports []ReadReport `json:"reads,omitempty"`
	// ClientFailures records the moves that the group's client check has caused. StartedAt is the log index of the
	// latest Started in this epoch, and is set only for a group with a client check.
	ClientFailures ClientFailures `json:"client_failures,omitzero"`
	StartedAt      uint64         `json:"started_at,omitempty"`
	// StopFence records the fence that a failed stop of the group caused. It is nil if there was none, or if a
	// stop has succeeded since.
	StopFence *StopFence `json:"fenced,omitempty"`
	// Added lists the resources that were added to the running group and have not run yet.
	Added []AddedResource `json:"added,omitempty"`
	// HaltedBy is the resource whose failure stopped the group.
	HaltedBy ids.Resource `json:"halted_by,omitempty"`
	// Halted describes the failure that stopped the group under "on_fail: stop". While it is set, the group is
	// not granted to any node. A cleanup clears it.
	Halted string `json:"halted,omitempty"`
	// MonitorSeen is the sequence number of the last MonitorFailed report that was counted in this epoch.
	MonitorSeen uint64 `json:"monitor_seen,omitempty"`
	// Restart is the resource that the owner must restart in place in this epoch, or "" for all resources.
	// RestartAt is the log index of that request. The owner performs the restart once, and only while its lease
	// is valid.
	Restart   ids.Resource `json:"restart,omitempty"`
	RestartAt uint64       `json:"restart_at,omitempty"`
	// Since is the proposer's wall-clock time of the last change, in Unix milliseconds. It is for display only.
	Since int64 `json:"since"`
}

// Failure records the failures of a group on one node. A cleanup removes the record. Unless a start failed, it
// is also removed when the window of GroupConfig.Restarts has passed since the last failure.
type Failure struct {
	Node  ids.Node `json:"node"`
	Count int      `json:"count"` // total since the last cleanup
	// Times lists the failures within the window by the leader's wall clock, in Unix milliseconds, oldest
	// first. From format 8 on, wall clocks decide nothing, and Recent lists the log indexes of those failures
	// instead. Each of them is removed by an Expire entry; see [PendingExpiry].
	Times  []int64  `json:"times,omitempty"`
	Recent []uint64 `json:"recent,omitempty"`
	// Start is set if a start failed. The node is then excluded until a cleanup, or until the planner retries it.
	Start bool `json:"start,omitempty"`
	// Barred is set if the group failed more often than GroupConfig.Restarts allows, or could not be restarted
	// in place. The node is then excluded for the duration of the window. Away is set if the group left the
	// node because of the failure, in which case other nodes are preferred.
	Barred bool   `json:"barred,omitempty"`
	Away   bool   `json:"away,omitempty"`
	Why    string `json:"why"`
	Index  uint64 `json:"index"`
	// Resource is the resource that failed last, or "" if that is unknown.
	Resource ids.Resource `json:"resource,omitempty"`
}

// RecentCount returns the number of failures within the restart window.
func (f Failure) RecentCount() int { return len(f.Times) + len(f.Recent) }

// ExcludesNode reports whether the failures forbid the node to own the group.
func (f Failure) ExcludesNode() bool { return f.Start || f.Barred }

// MaxRestarts is the largest valid Count in GroupConfig.Restarts.
const MaxRestarts = 100

// Fence records the decision to fence one boot of a node, the power attempts made for it, and the evidence that
// confirmed it.
type Fence struct {
	ID     uint64          `json:"id"` // log index of the intent (the entry that opened the fence)
	Target ids.Incarnation `json:"target"`
	// UUID is the machine UUID that the target reported in its NodeUp. A fence device must report the same
	// identity.
	UUID string `json:"uuid"`
	// Devices lists the target's fence devices. It follows the configuration while the fence is open, and no
	// longer changes after the confirmation (see devices.go). Before format 7, it is fixed when the fence is
	// opened (rule 11).
	Devices []FenceDevice `json:"devices,omitempty"`
	// Corrected is the value that Begun had when Devices last changed.
	Corrected int           `json:"corrected,omitempty"`
	Revision  uint64        `json:"revision"`
	Reason    reason.Reason `json:"reason"`
	Operator  string        `json:"operator,omitempty"`
	// Drill is the fence device that this fence tests, together with the other devices of its level, or "" if
	// the fence is not a drill. PoweredOnAt is the wall-clock time of the NodeUp that ended the drill, in Unix
	// milliseconds, for display only.
	Drill       string `json:"drill,omitempty"`
	PoweredOnAt int64  `json:"back,omitempty"`
	// Drilled is the value that Node.Drilled had when the fence was opened. If Identifies is set, the fence is a drill that
	// assumes the identity of its devices in order to prove it, and Drilled includes them. Survived refutes that (format 11).
	Drilled    DrilledLevels `json:"drilled,omitempty"`
	Identifies bool          `json:"identifies,omitempty"`
	Survived   bool          `json:"survived,omitempty"`
	// NoPower is set if the NodeUp of a new boot opened the fence. The new boot is the evidence, so no power
	// command is needed unless that boot stops responding before another heartbeat from it arrives.
	NoPower bool `json:"no_power,omitempty"`
	// Drain is how long a failover waits after the evidence for in-flight writes to reach storage. It is 0 if
	// none of the target's resources holds data.
	Drain time.Duration `json:"drain"`
	// Watchdog is the watchdog that the target's boot had declared when the fence was opened, or nil if it had
	// declared none. If the fence has a Bound, Longest and Held are the values from which it was computed.
	// WatchdogAny is set if software and virtual watchdogs are accepted.
	Watchdog    *Watchdog `json:"watchdog,omitempty"`
	WatchdogAny bool      `json:"watchdog_any,omitempty"`
	// TickIndex is the log index of the entry from whose application Bound is measured. From format 7 on, that
	// entry is the intent itself. Before format 7, it is the boot's latest LeaseTick or watchdog declaration,
	// whichever is later.
	TickIndex uint64 `json:"tick_index,omitempty"`
	// Bound is the watchdog bound W, and BoundDrain is the drain time that it includes. Once Bound has elapsed
	// on the clock of the waiting voter, the target's boot is no longer running. Bound is 0 if the target has
	// no watchdog that is acceptable as evidence.
	Bound      time.Duration `json:"bound,omitempty"`
	BoundDrain time.Duration `json:"bound_drain,omitempty"`
	// Groups lists the groups that the target owned when the fence was opened.
	Groups   []ids.Group `json:"groups,omitempty"`
	Attempts []Attempt   `json:"attempts,omitempty"`
	// Begun counts all attempts that were ever begun, so the next attempt has the number Begun+1.
	Begun     int       `json:"begun"`
	Confirmed uint64    `json:"confirmed,omitempty"` // log index of the FenceConfirm, or 0 while open
	Evidence  *Evidence `json:"evidence,omitempty"`
	At        int64     `json:"at"`      // time of the intent in Unix ms; display only
	DoneAt    int64     `json:"done_at"` // time of the confirmation in Unix ms; display only
}

// IsOpen reports whether the fence has not been confirmed yet.
func (f *Fence) IsOpen() bool { return f.Confirmed == 0 }

// Attempt records one attempt by one node, the executor, to switch the power with one fence device.
type Attempt struct {
	N        int      `json:"n"`
	Begin    uint64   `json:"begin"` // log index
	Executor ids.Node `json:"executor"`
	Device   string   `json:"device"`
	// Former is set if the device has since been removed from the fence or reconfigured.
	Former   bool          `json:"former,omitempty"`
	Op       fencing.Op    `json:"op"`
	Deadline time.Duration `json:"deadline"` // measured by the executor from its request to the leader
	End      uint64        `json:"end,omitempty"`
	// Report is the result that the executor observed, or nil while the attempt is in flight.
	Report *fencing.Report `json:"report,omitempty"`
	// Settled applies to an attempt that sent a command but did not read back the requested power state. Such a
	// command may take effect until the BMC's session has expired. Settled is the log index at which the leader
	// finished waiting for that, or 0.
	Settled uint64 `json:"settled,omitempty"`
	// PowerReturned is set if the machine was read as off, but then came on without a power-on command. The command may
	// not have been executed yet, so the attempt must be settled like one without that reading.
	PowerReturned bool `json:"power_returned,omitempty"`
	// EndedBy is a time by which the attempt had ended, on the clock of the machine that waits for the command to
	// expire.
	EndedBy Uptime `json:"ended_by,omitzero"`
	// LaterBootLostAt is the log index at which a later boot was found unreachable after the command had finished or
	// expired, or 0. The command may have powered that boot off.
	LaterBootLostAt uint64 `json:"struck,omitempty"`
	At              int64  `json:"at"`
	DoneAt          int64  `json:"done_at,omitempty"`
}

// EvidenceKind identifies how a boot was confirmed to be down.
type EvidenceKind string

// The admissible kinds of evidence (rule 9).
const (
	PowerOff EvidenceKind = "power-off" // command sent, off read back twice, identity verified in the same session
	Rebooted EvidenceKind = "rebooted"  // the same machine responds with a new boot ID after the intent
	Human    EvidenceKind = "human"     // an operator's audited manual confirmation
	// ByWatchdog means that the bound of the boot's watchdog, which only lease renewals feed, has elapsed since
	// the entry Fence.TickIndex was applied.
	ByWatchdog EvidenceKind = "watchdog"
)

// Evidence supports the claim in a FenceConfirm that a boot is down. Which fields are set depends on Kind.
type Evidence struct {
	Kind EvidenceKind `json:"kind"`
	// Attempt is the number of the attempt that read the power state as off (PowerOff). If its level has several
	// devices, Apart is an upper bound on the time between their readings, on the proposer's clock.
	Attempt int           `json:"attempt,omitempty"`
	Apart   time.Duration `json:"apart,omitempty"`
	// NewBoot is the boot that has replaced the target (Rebooted).
	NewBoot ids.Boot `json:"new_boot,omitempty"`
	// Operator and Why are the name and the justification of the person who confirmed (Human).
	Operator string `json:"operator,omitempty"`
	Why      string `json:"why,omitempty"`
	// Tick is the log index of the entry from which the wait was measured, and Waited is the length of the wait on the
	// proposer's clock (ByWatchdog). For PowerOff, Waited is the time since the power state was read.
	Tick   uint64        `json:"tick,omitempty"`
	Waited time.Duration `json:"waited,omitempty"`
}

// Token is a join token. Only the hash of its secret is stored.
type Token struct {
	Hash    string   `json:"hash"`    // hex SHA-256 of the secret
	Expires int64    `json:"expires"` // Unix ms, compared with the leader's wall clock at use
	By      string   `json:"by"`
	UsedBy  ids.Node `json:"used_by,omitempty"`
	Used    uint64   `json:"used,omitempty"` // log index
	// Key is the key hash of the node that used the token. It allows the same machine to retry an interrupted
	// join.
	Key string `json:"key,omitempty"`
	// Ended is the log index of the entry that revoked the unused token, and EndedBy names who revoked it.
	Ended   uint64 `json:"ended,omitempty"`
	EndedBy string `json:"ended_by,omitempty"`
}

// Note is the audit record of an operator action that is recorded nowhere else in the state.
type Note struct {
	Index    uint64 `json:"index"`
	At       int64  `json:"at"`
	Operator string `json:"operator"`
	Text     string `json:"text"`
}

// Node returns the named node, or nil. The caller must not modify it.
func (s *State) Node(n ids.Node) *Node {
	i := searchByName(len(s.Nodes), string(n), func(i int) string { return string(s.Nodes[i].Name) })
	if i < 0 {
		return nil
	}
	return &s.Nodes[i]
}

// Group returns the named group, or nil. The caller must not modify it.
func (s *State) Group(g ids.Group) *Group {
	i := searchByName(len(s.Groups), string(g), func(i int) string { return string(s.Groups[i].Name) })
	if i < 0 {
		return nil
	}
	return &s.Groups[i]
}

// Fence returns the fence with the given ID, or nil. The caller must not modify it.
func (s *State) Fence(id uint64) *Fence {
	for i := range s.Fences {
		if s.Fences[i].ID == id {
			return &s.Fences[i]
		}
	}
	return nil
}

// OpenFence returns the open fence for boot b of node n, or nil.
func (s *State) OpenFence(n ids.Node, b ids.Boot) *Fence {
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.IsOpen() && f.Target.Node == n && f.Target.Boot == b {
			return f
		}
	}
	return nil
}

// OwnedGroups returns the groups that any generation of boot b of node n owns, sorted by name.
func (s *State) OwnedGroups(n ids.Node, b ids.Boot) []ids.Group {
	var out []ids.Group
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Owner.Node == n && g.Owner.Boot == b && g.Epoch != 0 {
			out = append(out, g.Name)
		}
	}
	return out
}

// OwningBoots returns one incarnation for each boot of node n that owns a group, in the order of the groups.
func (s *State) OwningBoots(n ids.Node) []ids.Incarnation {
	var out []ids.Incarnation
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Epoch == 0 || g.Owner.Node != n {
			continue
		}
		if !slices.ContainsFunc(out, func(o ids.Incarnation) bool { return o.SameBoot(g.Owner) }) {
			out = append(out, g.Owner)
		}
	}
	return out
}

// IsMarkedForFencing reports whether a fence has been opened for boot b of node n, whether or not it is
// confirmed (rule 10).
func (s *State) IsMarkedForFencing(n ids.Node, b ids.Boot) bool {
	node := s.Node(n)
	return node != nil && slices.Contains(node.MarkedBoots, b)
}
