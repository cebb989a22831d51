// Package state is the replicated state machine of picket: Apply(State, Command) (State, Result),
// the invariants it enforces, and the codec of log entries and snapshots. It is pure: the same
// entries in the same order give the same bytes on every node, whatever its clock or locale.
//
// Apply never mutates its input: every slice that a command changes is cloned first, so a State
// may be read freely while the next one is made.
package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// Bounds on what the state remembers.
const (
	MaxNodes            = 16  // nodes in a cluster
	MaxFences           = 64  // closed fences kept as history
	MaxAttempts         = 32  // attempts kept per fence, beside those under way and those that prove
	MaxAttemptsInFlight = 16  // attempts of one fence under way at once
	MaxRememberedBoots  = 128 // condemned boots, and past boots, remembered per node
	MaxTokens           = 64  // join tokens kept, the newest
	MaxNotes            = 64  // operator notes kept
	MaxLinks            = 8   // links per node
	MaxReason           = 512 // bytes of one free text in an entry
	MaxArgs             = 16  // arguments of one reason
	MaxGroupsLimit      = 4096
	// MaxTimeout bounds every start, stop and revoke: sums of durations stay far from overflowing.
	MaxTimeout = time.Hour
)

// State is everything that the log decides.
type State struct {
	// Index is the log index of the last applied entry.
	Index uint64 `json:"index"`
	// Revision is the log index of the ConfigSet that Config came from; zero means none yet.
	Revision uint64 `json:"revision"`
	Config   Config `json:"config"`
	// History are the newest applied configurations, oldest first; the last one is that in force.
	History []Revision `json:"history,omitempty"`
	Nodes   []Node     `json:"nodes"`  // sorted by name
	Groups  []Group    `json:"groups"` // sorted by name
	Fences  []Fence    `json:"fences"` // in the order of their intents
	Tokens  []Token    `json:"tokens"` // in the order they were minted
	Notes   []Note     `json:"notes"`  // newest last
	// Keys is the ring of heartbeat keys; zero before the first rotation.
	Keys KeyRing `json:"keys,omitzero"`
	// CA is the cluster's; zero before it was first replaced.
	CA Authority `json:"ca,omitzero"`
	// Format is the set of rules in force (format.go); 0 stands for 1.
	Format int `json:"format,omitempty"`
	// Alerts is what was told to those whom Config.Alerts names.
	Alerts Alerts `json:"alerts,omitzero"`
	// Done are the newest commands of operators that came with an id, oldest first.
	Done []AppliedCommand `json:"done,omitempty"`
	// Replicas are the resources of which each node of a group has a copy, sorted; Attributes what their agents tell each other.
	Replicas   []Replica   `json:"replicas,omitempty"`
	Attributes []Attribute `json:"attributes,omitempty"`
	// Witness is the address of where two nodes have their third vote (consensus/vote); "" for none.
	Witness string `json:"witness,omitempty"`
	// Votes records the witness votes that were replaced or overruled.
	Votes VoteRecord `json:"votes,omitzero"`
}

// Role says what a node may do.
type Role string

// Roles: a member votes and may own; a witness votes and never owns.
const (
	Member  Role = "member"
	Witness Role = "witness"
)

// LinkAddr is one NIC of a node and its address on it, without a port.
type LinkAddr struct {
	Interface string `json:"interface"`
	Addr      string `json:"addr"` // netip.Addr in text
}

// Node is one admitted node.
type Node struct {
	Name     ids.Node   `json:"name"`
	Role     Role       `json:"role"`
	Links    []LinkAddr `json:"links"`
	Admitted uint64     `json:"admitted"` // log index of its NodeAdmit
	// Key is the hash of the key that it was admitted with: another machine that shows a certificate of the
	// same name is not this node. "" where an older version admitted it: then any key will do.
	Key string `json:"key,omitempty"`
	// Up is the newest incarnation that announced itself; zero before the first NodeUp.
	Up ids.Incarnation `json:"up"`
	// Session is the announcing process's own mark: the same announcement twice is one.
	Session uint64 `json:"session"`
	// Start is the highest start counter of its state directory that ever announced itself: one behind
	// it comes from a restored backup (rule 18).
	Start uint64 `json:"start,omitempty"`
	// UUID is the machine's DMI product uuid as that incarnation declared it; "" where unreadable.
	UUID string `json:"uuid"`
	// Version is the product version that incarnation declared.
	Version string `json:"version,omitempty"`
	// Watchdog is what that incarnation declares of its hardware watchdog; nil: none. Guard is what counts of it
	// as evidence; nil: nothing.
	Watchdog *Watchdog `json:"watchdog,omitempty"`
	Guard    *Guard    `json:"guard,omitempty"`
	// UpAt is the proposer's wall clock (ms since 1970) at NodeUp; for display only.
	UpAt int64 `json:"up_at"`
	// Leaving is set by the first half of a clean stop, Left by the second. Both are cleared by NodeUp.
	Leaving bool `json:"leaving,omitempty"`
	Left    bool `json:"left,omitempty"`
	// Standby is the operator's order that the node owns nothing.
	Standby     bool           `json:"standby,omitempty"`
	StandbyTerm OverrideExpiry `json:"standby_term,omitzero"`
	// Quarantined is the log index at which it lost the right to own, 0 while it has it: it was fenced too often. Cleared is the
	// index at which an operator gave that back last.
	Quarantined uint64 `json:"quarantined,omitempty"`
	Cleared     uint64 `json:"cleared,omitempty"`
	// Falls are the newest ends of its boots that nobody asked for (format 8), oldest first.
	Falls []Crash `json:"falls,omitempty"`
	// Maintenance is the operator's order that nothing of the node is started, stopped or fenced.
	Maintenance     bool           `json:"maintenance,omitempty"`
	MaintenanceTerm OverrideExpiry `json:"maintenance_term,omitzero"`
	// TickK and TickIndex are the newest accepted lease renewal of any generation of the current boot
	// (consensus/DESIGN.md, rule 8) and the log index of its tick.
	TickK     uint64 `json:"tick_k"`
	TickIndex uint64 `json:"tick_index"`
	// Condemned are the boots with an intent, open or closed, newest last (rule 10).
	Condemned []ids.Boot `json:"condemned,omitempty"`
	// Past are the boots that a NodeUp of a later one replaced, newest last: they never come back.
	Past []ids.Boot `json:"past,omitempty"`
	// Cuts say when each of its fence devices was last seen to cut its power, sorted by device; none: never.
	Cuts []PowerCut `json:"cuts,omitempty"`
}

// Phase says how far the owner of a group has come, as the log knows it.
type Phase string

// Phases of an owned group. A group without an owner has phase "".
const (
	PhaseGranted    Phase = "granted"     // the owner may start it
	PhaseStarted    Phase = "started"     // the owner said that everything runs
	PhaseRevoked    Phase = "revoked"     // the owner must stop it
	PhaseStopFailed Phase = "stop-failed" // the owner could not stop it: it is to be fenced
)

// Group is the ownership of one group.
type Group struct {
	Name ids.Group `json:"name"`
	// Owner and Epoch are set by Grant and cleared only by Released of that owner and epoch, by
	// FenceConfirm of that owner's boot, or by Lapsed of that epoch (rules 1 and 2).
	Owner ids.Incarnation `json:"owner"`
	Epoch ids.Epoch       `json:"epoch"`
	Phase Phase           `json:"phase"`
	// Held is what the owner may have running: the resources of the configuration at the grant. They
	// stay reserved to it until it has released them, whatever the configuration says since (rule 4).
	Held []ResourceConfig `json:"held,omitempty"`
	// Dropped is what the owner may still have running besides, of configurations that were in force earlier in this epoch: gone
	// from the group since, or with other parameters. It stays reserved as Held does, until the owner says that it is stopped
	// (Settled).
	Dropped []ResourceConfig `json:"dropped,omitempty"`
	// Disks are what the owner has found its devices to be, and claimed, before it mounted them in this epoch. They are
	// reserved until it says that they are unmounted.
	Disks []Disk `json:"disks,omitempty"`
	// HeldStart and HeldStop are the timeouts that go with Held.
	HeldStart time.Duration `json:"held_start,omitempty"`
	HeldStop  time.Duration `json:"held_stop,omitempty"`
	// HeldParallel says that they are started and stopped side by side.
	HeldParallel bool `json:"held_parallel,omitempty"`
	// HeldAt is the log index of the configuration that changed Held since the grant, in a way that the owner takes over while it
	// runs; zero for none.
	HeldAt uint64 `json:"held_at,omitempty"`
	// LastEpoch is the newest epoch ever granted.
	LastEpoch ids.Epoch `json:"last_epoch"`
	// Why is the reason of the last change of ownership.
	Why reason.Reason `json:"why"`
	// RevokeAt is the log index of the Revoke, RevokeFor its deadline from the moment it is applied.
	RevokeAt  uint64        `json:"revoke_at,omitempty"`
	RevokeFor time.Duration `json:"revoke_for,omitempty"`
	// LapseAt is the log index of the Lapse, after which no grant extends its addresses; LapseFor how long after the
	// newest grant nothing of it can do harm any more.
	LapseAt  uint64        `json:"lapse_at,omitempty"`
	LapseFor time.Duration `json:"lapse_for,omitempty"`
	// Stopped is the order that nobody runs it: an operator's, or that of the cluster file.
	Stopped bool `json:"stopped,omitempty"`
	// StoppedBy is the operator who ordered it. Of a group that the file keeps stopped it is "" unless an operator's
	// order stands, too.
	StoppedBy string `json:"stopped_by,omitempty"`
	// MoveTo is where an operator sent it; cleared when it has started there and failback is off,
	// when it does not start there, or when its term ends.
	MoveTo   ids.Node       `json:"move_to,omitempty"`
	MoveTerm OverrideExpiry `json:"move_term,omitzero"`
	// Unmanaged is the operator's order that nothing of it is started or stopped.
	Unmanaged     bool           `json:"unmanaged,omitempty"`
	UnmanagedTerm OverrideExpiry `json:"unmanaged_term,omitzero"`
	// Bans are the nodes that an operator keeps it from, sorted by node.
	Bans []Ban `json:"bans,omitempty"`
	// Failures are the nodes on which it failed since the last cleanup, sorted by node.
	Failures []Failure `json:"failures,omitempty"`
	// Left are the nodes that it had to leave and has not been forgiven (format 8), sorted by node.
	Left []Eviction `json:"left,omitempty"`
	// Fenced is the fence that a failed stop of it has cost; nil: none, or its stops go well again.
	Fenced *StopFence `json:"fenced,omitempty"`
	// Added are its resources that have not run since they were added to it while it ran.
	Added []AddedResource `json:"added,omitempty"`
	// HaltedBy is the resource whose failure stopped the group.
	HaltedBy ids.Resource `json:"halted_by,omitempty"`
	// Halted says why a failure stopped the group (on_fail: stop): nobody runs it before a cleanup.
	Halted string `json:"halted,omitempty"`
	// MonitorSeen is the number of the newest failed monitor of this epoch that was counted.
	MonitorSeen uint64 `json:"monitor_seen,omitempty"`
	// Restart is the resource that the owner restarts in place under this epoch ("": all), RestartAt the log index of that order; it is
	// carried out once, and only while the owner's lease holds.
	Restart   ids.Resource `json:"restart,omitempty"`
	RestartAt uint64       `json:"restart_at,omitempty"`
	// Since is the proposer's wall clock (ms since 1970) of the last change; for display only.
	Since int64 `json:"since"`
}

// Failure counts what went wrong with a group on one node. It is forgotten by a cleanup, and, unless a start failed, when
// the window of GroupConfig.Restarts has passed since the last one.
type Failure struct {
	Node  ids.Node `json:"node"`
	Count int      `json:"count"` // all since the last cleanup
	// Times are when (ms since 1970 on the leader's calendar) it failed within the window, oldest first. From format 8 on
	// no calendar decides, and Recent has the log indexes of those failures instead: each ends by an entry (Ending).
	Times  []int64  `json:"times,omitempty"`
	Recent []uint64 `json:"recent,omitempty"`
	// Start says that a start failed: the node is not tried again before a cleanup.
	Start bool `json:"start,omitempty"`
	// Barred says that it failed more often than GroupConfig.Restarts allows, or could not be restarted in place: the node
	// is not tried again within the window. Away says that the group left the node because of it: other nodes come first.
	Barred bool   `json:"barred,omitempty"`
	Away   bool   `json:"away,omitempty"`
	Why    string `json:"why"`
	Index  uint64 `json:"index"`
	// Resource is the one that failed last; "" where that is not known.
	Resource ids.Resource `json:"resource,omitempty"`
}

// RecentCount counts its failures within the window.
func (f Failure) RecentCount() int { return len(f.Times) + len(f.Recent) }

// ExcludesNode reports whether the node may not own the group for what failed there.
func (f Failure) ExcludesNode() bool { return f.Start || f.Barred }

// MaxRestarts is the largest Count of GroupConfig.Restarts.
const MaxRestarts = 100

// Fence is one decision to make a boot provably dead, with everything that was tried.
type Fence struct {
	ID     uint64          `json:"id"` // log index of the intent
	Target ids.Incarnation `json:"target"`
	// UUID is what the target's machine declared at NodeUp: the identity its fence device must show.
	UUID string `json:"uuid"`
	// Devices are those of the configuration in force while the fence is open, and of its proof since (devices.go).
	// Before format 7 they are those of the intent (rule 11).
	Devices []FenceDevice `json:"devices,omitempty"`
	// Corrected is how many attempts had begun when they last changed.
	Corrected int           `json:"corrected,omitempty"`
	Revision  uint64        `json:"revision"`
	Reason    reason.Reason `json:"reason"`
	Operator  string        `json:"operator,omitempty"`
	// Drill is the fence device that is tried out by this fence, with those of its level; "": it is no drill. Back is
	// the wall clock of the announcement that ended the drill, ms; display only.
	Drill string `json:"drill,omitempty"`
	Back  int64  `json:"back,omitempty"`
	// NoPower marks the intent that a new boot's NodeUp opened: the new boot is the proof, and no power
	// command is needed unless that boot falls silent before it is heard again.
	NoPower bool `json:"no_power,omitempty"`
	// Drain is how long after the proof a takeover waits for writes on their way; zero where no owned
	// resource holds data.
	Drain time.Duration `json:"drain"`
	// Watchdog is what the target's boot had declared at the intent, with the longest time and the hold that
	// count; WatchdogAny whether software and virtual ones are taken. Nil: that boot declared none.
	Watchdog    *Watchdog `json:"watchdog,omitempty"`
	WatchdogAny bool      `json:"watchdog_any,omitempty"`
	// TickIndex is the entry from whose application on the bound counts: the intent itself from format 7 on, and before
	// that the boot's newest tick, or a newer declaration of its watchdog.
	TickIndex uint64 `json:"tick_index,omitempty"`
	// Bound is W, and BoundDrain the drain time in it: after the bound, counted on the clock of the voter that
	// waits, nothing of that boot runs. Zero: no watchdog whose evidence is taken.
	Bound      time.Duration `json:"bound,omitempty"`
	BoundDrain time.Duration `json:"bound_drain,omitempty"`
	// Groups are those the target owned at the intent.
	Groups   []ids.Group `json:"groups,omitempty"`
	Attempts []Attempt   `json:"attempts,omitempty"`
	// Begun counts all attempts ever begun: the next one is Begun+1.
	Begun     int       `json:"begun"`
	Confirmed uint64    `json:"confirmed,omitempty"` // log index of the FenceConfirm; zero while open
	Evidence  *Evidence `json:"evidence,omitempty"`
	At        int64     `json:"at"`      // wall clock of the intent, ms; display only
	DoneAt    int64     `json:"done_at"` // wall clock of the confirm, ms; display only
}

// Open reports whether the fence still waits for proof.
func (f *Fence) Open() bool { return f.Confirmed == 0 }

// Attempt is one try of one executor at one fence device.
type Attempt struct {
	N        int      `json:"n"`
	Begin    uint64   `json:"begin"` // log index
	Executor ids.Node `json:"executor"`
	Device   string   `json:"device"`
	// Former says that the fence has another device of that id by now, or none.
	Former   bool          `json:"former,omitempty"`
	Op       fencing.Op    `json:"op"`
	Deadline time.Duration `json:"deadline"` // on the executor's clock, from its question to the leader
	End      uint64        `json:"end,omitempty"`
	// Report is what the executor saw; nil while the attempt runs.
	Report *fencing.Report `json:"report,omitempty"`
	// Settled is the log index at which the life of the BMC's session was waited out, for an attempt that
	// ended with a command sent and nothing read off: until then the command may still strike.
	Settled uint64 `json:"settled,omitempty"`
	// EndedBy is a moment at which the attempt had ended, on the clock of the machine that waits for that (format 8).
	EndedBy Uptime `json:"ended_by,omitzero"`
	// Struck is the log index at which a later boot was found silent when the command was over: it may have been hit.
	Struck uint64 `json:"struck,omitempty"`
	At     int64  `json:"at"`
	DoneAt int64  `json:"done_at,omitempty"`
}

// EvidenceKind says why a boot is believed dead.
type EvidenceKind string

// The admissible kinds of evidence (rule 9).
const (
	PowerOff EvidenceKind = "power-off" // sent, then read back off twice, identity proven in the same session
	Rebooted EvidenceKind = "rebooted"  // same machine, new boot id, heard after the intent
	Human    EvidenceKind = "human"     // an operator's audited word
	// ByWatchdog: the bound of the boot's grant-fed watchdog has passed since its newest tick was applied.
	ByWatchdog EvidenceKind = "watchdog"
)

// Evidence is the proof in a FenceConfirm.
type Evidence struct {
	Kind EvidenceKind `json:"kind"`
	// Attempt is the attempt that read off (power-off). Where several devices of its level had to, Apart is the longest
	// time that may lie between their readings, on the proposer's clock (format 8).
	Attempt int           `json:"attempt,omitempty"`
	Apart   time.Duration `json:"apart,omitempty"`
	// NewBoot is the boot heard since (rebooted).
	NewBoot ids.Boot `json:"new_boot,omitempty"`
	// Operator and Why are the human's name and reason (human).
	Operator string `json:"operator,omitempty"`
	Why      string `json:"why,omitempty"`
	// Tick is the log index of the tick that was timed, Waited its age on the proposer's clock (watchdog); of a power-off
	// the time since it was read (format 8).
	Tick   uint64        `json:"tick,omitempty"`
	Waited time.Duration `json:"waited,omitempty"`
}

// Token is a join token: only its hash is ever stored.
type Token struct {
	Hash    string   `json:"hash"`    // hex SHA-256 of the secret
	Expires int64    `json:"expires"` // ms since 1970, on the leader's wall clock at use
	By      string   `json:"by"`
	UsedBy  ids.Node `json:"used_by,omitempty"`
	Used    uint64   `json:"used,omitempty"` // log index
	// Key is the key of the node that used it: the same machine may repeat a join that was cut short.
	Key string `json:"key,omitempty"`
	// Ended is the log index of the entry that ended it unused, EndedBy who did (format 8).
	Ended   uint64 `json:"ended,omitempty"`
	EndedBy string `json:"ended_by,omitempty"`
}

// Note is an operator's audited action that has no other place in the state.
type Note struct {
	Index    uint64 `json:"index"`
	At       int64  `json:"at"`
	Operator string `json:"operator"`
	Text     string `json:"text"`
}

// Node returns the node of that name, or nil.
func (s *State) Node(n ids.Node) *Node {
	i := searchByName(len(s.Nodes), string(n), func(i int) string { return string(s.Nodes[i].Name) })
	if i < 0 {
		return nil
	}
	return &s.Nodes[i]
}

// Group returns the group of that name, or nil.
func (s *State) Group(g ids.Group) *Group {
	i := searchByName(len(s.Groups), string(g), func(i int) string { return string(s.Groups[i].Name) })
	if i < 0 {
		return nil
	}
	return &s.Groups[i]
}

// Fence returns the fence with that intent index, or nil.
func (s *State) Fence(id uint64) *Fence {
	for i := range s.Fences {
		if s.Fences[i].ID == id {
			return &s.Fences[i]
		}
	}
	return nil
}

// OpenFence returns the open fence of that boot, or nil.
func (s *State) OpenFence(n ids.Node, b ids.Boot) *Fence {
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.Open() && f.Target.Node == n && f.Target.Boot == b {
			return f
		}
	}
	return nil
}

// OwnedGroups returns the groups that any generation of that boot owns, sorted by name.
func (s *State) OwnedGroups(n ids.Node, b ids.Boot) []ids.Group {
	var out []ids.Group
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Owner.Node == n && g.Owner.Boot == b && g.Epoch != 0 {
			out = append(out, g.Name)
		}
	}
	return out
}

// OwningBoots returns the boots of a node that own something, in order of their groups.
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

// IsMarkedForFencing reports whether that boot has an intent, open or closed (rule 10).
func (s *State) IsMarkedForFencing(n ids.Node, b ids.Boot) bool {
	node := s.Node(n)
	return node != nil && slices.Contains(node.Condemned, b)
}
