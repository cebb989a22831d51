package control

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// The values of [Status.State], from least to most severe.
const (
	StateOK       = "ok"        // every node is online, and every group is running where it should
	StateDegraded = "degraded"  // there is a condition of severity warning or critical
	StateNoQuorum = "no-quorum" // the responding node cannot reach a majority of the voters
)

// The values of the Source fields, which give the origin of the data.
const (
	SourceLeader = "leader" // from the leader, which may be the responding node
	SourceLog    = "log"    // from the Raft log entries that the responding node has applied
	SourceLocal  = "local"  // measured by the responding node
	SourceStale  = "stale"  // the last known value, whose origin is unreachable or unconfirmed
)

// Status is the state of the cluster as one node sees it. It is the response of GET /v1/status and the output
// of "picket status --json".
//
// State gives the overall health, and Nodes and Groups give the details. Conditions lists every problem,
// Troubles groups the problems that affect services by root cause, and Headlines and Brief summarize both for
// display.
type Status struct {
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// Shadow is true in shadow mode, in which another cluster manager runs the services and picket makes
	// decisions without acting on them.
	Shadow bool `json:"shadow,omitempty"`
	// Node is the name of the responding node.
	Node string `json:"node"`
	// Leader is the Raft leader that the responding node knows, or "" if it knows none.
	Leader string `json:"leader"`
	// Term is the Raft term.
	Term uint64 `json:"term"`
	// Index is the last Raft log index that the responding node has applied.
	Index uint64 `json:"index"`
	// Quorum shows whether the responding node can reach a quorum.
	Quorum Quorum `json:"quorum"`
	// Witness is set if a two-node cluster has, or is about to have, a witness vote in a witness store. That
	// vote counts among the voters in Quorum.
	Witness *Witness `json:"witness,omitempty"`
	// State is [StateOK], [StateDegraded] or [StateNoQuorum].
	State string `json:"state"`
	// Conditions lists all current problems, most severe first. It is never null.
	Conditions []Condition `json:"conditions"`
	// Nodes lists the nodes, sorted by name. It is never null.
	Nodes []NodeStatus `json:"nodes"`
	// Groups lists the resource groups, sorted by name. It is never null.
	Groups []GroupStatus `json:"groups"`

	// ClusterID is the identifier that "picket init" assigned to the cluster.
	ClusterID string `json:"cluster_id,omitempty"`
	// Revision is the revision of the active cluster configuration, or 0 if none has been applied.
	Revision uint64 `json:"revision"`
	// Version is the picket version of the responding daemon.
	Version string `json:"version,omitempty"`
	// Started is when the responding daemon began to run the node. It also changes after a reload.
	Started time.Time `json:"started,omitzero"`
	// RotatingKey is true while a rotation of the heartbeat key is due or in progress.
	RotatingKey bool `json:"rotating_key,omitempty"`
	// Agents describes how the responding node tracks the processes that agents and scripts start: "control
	// group DIR" or "process tree (WHY)". It is empty until the daemon has run an agent or a script.
	Agents string `json:"agents,omitempty"`
	// AsOf is when the response was produced, by the responding node's clock.
	AsOf time.Time `json:"as_of"`
	// Source is the origin of Nodes and Groups: [SourceLeader], [SourceLog] or [SourceStale].
	Source string `json:"source"`
	// AgeMS is the time in milliseconds since the responding node last heard from the leader, or 0 if it is the
	// leader. If Source is [SourceStale], it is the age of the newest Raft log entry, or -1 if the data comes
	// from a leader that no quorum has confirmed.
	AgeMS int64 `json:"age_ms"`
	// Troubles has one entry for each root cause that affects services. Outages come first, followed by
	// services at risk. It is never null.
	Troubles []Trouble `json:"troubles"`
	// Headlines summarizes the status for a person, with one entry for each root cause, most severe first. There is
	// always at least one entry, even in a healthy cluster.
	Headlines []Headline `json:"headlines,omitempty"`
	// Brief is a version of Troubles, Conditions and Lately without repetitions, for display.
	Brief *Brief `json:"brief,omitempty"`
	// Lately lists the incidents of the last 24 hours that have ended, newest first, as far as the responding
	// node knows them. It is never null.
	Lately []Happening `json:"lately"`
	// Survives shows which single node failures the cluster would currently tolerate. It is nil if no leader is
	// available to compute it.
	Survives *Promise `json:"survives,omitempty"`
	// Drain describes the drain lock. It is nil if no node holds it.
	Drain *Drain `json:"drain,omitempty"`
	// Upgrade is set from the upgrade of the responding node until "picket upgrade finalize". It does not
	// indicate a problem.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
	// PendingConfirmation is set while the active configuration is rolled back unless it is confirmed in time. It
	// does not indicate a problem.
	PendingConfirmation *PendingConfirmation `json:"pending_confirmation,omitempty"`
	// RolledBack is set from an automatic rollback of the configuration until the next configuration is applied.
	RolledBack *AutomaticRollback `json:"rolled_back,omitempty"`
}

// Upgrade describes an upgrade that has not been finalized. Until then, the cluster makes decisions as the
// older version does, and nodes can be downgraded.
type Upgrade struct {
	// BackTo is the oldest version to which a node can be downgraded.
	BackTo string `json:"back_to"`
	// Older lists the nodes that must be upgraded before the upgrade can be finalized. It is never null.
	Older []string `json:"older"`
	// FinalizeAt is when picket finalizes the upgrade automatically. It is omitted while a node is older or unreachable.
	FinalizeAt time.Time `json:"finalize_at,omitzero"`
	// Text describes the state of the upgrade.
	Text string `json:"text"`
	// Action suggests the next step.
	Action string `json:"action"`
}

// Brief is the part of a [Status] that describes problems, with repetitions removed for display.
type Brief struct {
	// Troubles corresponds to [Status.Troubles].
	Troubles []Trouble `json:"troubles"`
	// Conditions corresponds to [Status.Conditions]. Conditions that differ only in the names of nodes and
	// devices are merged, and those whose cause already appears in Troubles are omitted. The first condition is
	// always kept.
	Conditions []Condition `json:"conditions"`
	// Survives is the text of [Status.Survives].
	Survives string `json:"survives,omitempty"`
	// Lately corresponds to [Status.Lately]. Groups that had the same incident share one entry, whose Group is
	// empty.
	Lately []Happening `json:"lately,omitempty"`
}

// Happening is an incident that affected a resource group or a node and has ended.
type Happening struct {
	// Time is when the incident ended. For fencing, it is when the node was confirmed down.
	Time time.Time `json:"time"`
	// Group is the affected resource group. It is empty if the incident concerns a node.
	Group string `json:"group"`
	// Node is the node that started the group at the end of the incident, or the node that was fenced and has
	// rejoined.
	Node string `json:"node"`
	// Text describes the incident.
	Text string `json:"text"`
	// Cause is the part of Text that explains a failure. It is empty if the incident is not the failure of a
	// group.
	Cause string `json:"cause,omitempty"`
	// Code is the reason code for Cause.
	Code string `json:"code,omitempty"`
	// Signature is an opaque value that is equal for incidents of the same kind with the same cause.
	Signature string `json:"signature,omitempty"`
	// Count is the number of occurrences.
	Count int `json:"count"`
	// DownMS is a lower bound on the duration of the longest outage, in milliseconds.
	DownMS int64 `json:"down_ms"`
	// MostMS is the corresponding upper bound, for an outage that may have begun before it was detected. It is
	// -1 if no upper bound is known.
	MostMS int64 `json:"most_ms,omitempty"`
	// Last is the duration of the newest outage if Count is above 1.
	Last *Downtime `json:"last,omitempty"`
	// Planned is true if nothing failed and the group was stopped on request, as in a switchover. DownMS then
	// counts from the stop.
	Planned bool `json:"planned,omitempty"`
	// Undo is the advice for the removal of a running group, which Cause then describes.
	Undo reason.Step `json:"undo,omitzero"`
	// Lost is the node whose failure caused the incident, if any.
	Lost string `json:"lost,omitempty"`
	// Told is true if one of [Status.Headlines] already covers this entry. It is set only in [Brief].
	Told bool `json:"told,omitempty"`
}

// IsLike reports whether two incidents have the same cause and outcome, whichever groups they affected.
func (h Happening) IsLike(o Happening) bool {
	return h.Signature == o.Signature && h.Code == o.Code && h.Node == o.Node && h.Lost == o.Lost && (h.Signature != "" || h.Cause == o.Cause)
}

// Downtime is the duration of one outage. Its fields have the same meaning as in [Happening].
type Downtime struct {
	DownMS int64 `json:"down_ms"`
	MostMS int64 `json:"most_ms,omitempty"`
}

// WithNewestOutage returns h with the duration of its newest outage instead of its longest.
func (h Happening) WithNewestOutage() Happening {
	if h.Last != nil {
		h.DownMS, h.MostMS = h.Last.DownMS, h.Last.MostMS
	}
	return h
}

// KeepLongerOutage raises the DownMS and MostMS of h to those of o where o's are greater. If either upper bound is
// unknown, so is the result's.
func (h *Happening) KeepLongerOutage(o Happening) {
	if h.DownMS = max(h.DownMS, o.DownMS); h.MostMS < 0 || o.MostMS < 0 {
		h.MostMS = -1
	} else {
		h.MostMS = max(h.MostMS, o.MostMS)
	}
}

// Quorum counts the voters of the cluster.
type Quorum struct {
	// Voters is the total number of voters.
	Voters int `json:"voters"`
	// Reachable is the number of voters that are reachable, including the responding node.
	Reachable int `json:"reachable"`
	// OK is true if the responding node has quorum.
	OK bool `json:"ok"`
}

// Witness describes the tie-breaking vote that a two-node cluster keeps in a witness store.
type Witness struct {
	// Address is the address that was given to "picket witness use".
	Address string `json:"address"`
	// Place describes the witness store that holds the vote of Epoch.
	Place string `json:"place,omitempty"`
	// Epoch identifies the current witness vote. It is empty while there is none.
	Epoch string `json:"epoch,omitempty"`
	// Holder is the node that has taken the vote, if any.
	Holder string `json:"holder,omitempty"`
	// Entry is the Raft log index at which Holder took the vote.
	Entry uint64 `json:"entry,omitempty"`
	// Moving is true while the vote is not stored at Address yet, or is about to be removed.
	Moving bool `json:"moving,omitempty"`
	// Text describes the state of the vote.
	Text string `json:"text"`
}

// Condition is a current problem or a noteworthy state of the cluster.
type Condition struct {
	// Code is the reason code. "picket explain" describes each code.
	Code string `json:"code"`
	// Text describes the condition.
	Text string `json:"text"`
	// Action suggests what the operator can do. It is empty if nothing is needed.
	Action string `json:"action"`
	// Subject is the node, group or fence device concerned. It is empty if the condition concerns the whole
	// cluster.
	Subject string `json:"subject"`
	// Severity is "info", "warning" or "critical". A condition of severity "info" does not make [Status.State]
	// degraded.
	Severity string `json:"severity"`
	// Since is when the condition began, or the zero time if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// Problem is the structured form of Text and Action.
	Problem *reason.Problem `json:"problem,omitempty"`
	// Told is true if one of [Status.Headlines] already covers this entry. It is set only in [Brief].
	Told bool `json:"told,omitempty"`
}

// NodeStatus is the state of one node as the responding node sees it.
type NodeStatus struct {
	// Name is the name of the node.
	Name string `json:"name"`
	// Role is "member" for a node that votes and may run groups, "witness" for a node that only votes, or "replica"
	// for a node that does neither.
	Role string `json:"role"`
	// State is "online", "joining", "lost" (unreachable), "fencing", "fenced" or "left".
	State string `json:"state"`
	// Mode is "active", "standby", "maintenance", "quarantined", "draining" or "drained".
	Mode string `json:"mode"`
	// Incarnation identifies one run of the node's daemon, in the form node/boot/generation.
	Incarnation string `json:"incarnation"`
	// BootID identifies the current boot of the node's machine.
	BootID string `json:"boot_id"`
	// Links lists the responding node's links to this node. In the responding node's own entry, it lists that
	// node's local links.
	Links []LinkStatus `json:"links"`
	// Ping holds the results of the node's connectivity checks. It is nil if none are configured, or if the
	// responding node does not know the results.
	Ping *PingStatus `json:"ping,omitempty"`
	// Watchdog describes the node's watchdog. It is nil if the node has not declared one.
	Watchdog *WatchdogStatus `json:"watchdog,omitempty"`
	// AddressDeadline is nil unless the node may run a group whose failover an address deadline would shorten.
	AddressDeadline *AddressDeadlineStatus `json:"address_deadline,omitempty"`
	// Fence lists the fence devices that can power off the node.
	Fence []FenceStatus `json:"fence"`

	// SafeToStop is true if the cluster would keep its quorum, its groups and their in-sync replicas if the node
	// were shut down now. It reserves nothing, so two nodes can be safe to stop although both together are not.
	SafeToStop bool `json:"safe_to_stop"`
	// NotSafeToStop is the reason why SafeToStop is false.
	NotSafeToStop *ReasonText `json:"not_safe_to_stop,omitempty"`
	// Drained is true if the node holds the drain lock, its drain has been completed, and it runs no groups.
	Drained bool `json:"drained"`
	// Voter is false while the node has been admitted but does not vote yet.
	Voter bool `json:"voter"`
	// Since is when the node's daemon last announced itself, or the zero time if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// Source is the origin of this entry, such as [SourceLeader].
	Source string `json:"source,omitempty"`
	// AgeMS is the time in milliseconds since the node was last heard from, or -1 if it never was.
	AgeMS int64 `json:"age_ms"`
	// TickAgeMS is the time in milliseconds since the node's lease was last renewed. It is nil if the node
	// holds no lease.
	TickAgeMS *int64 `json:"tick_age_ms,omitempty"`
	// Behind is the number of Raft log entries that the node lacks. A small number is normal, because entries
	// are in transit. It is nil if the node has not reported its position.
	Behind *uint64 `json:"behind,omitempty"`
	// Version is the picket version that the node runs, or "" if it is unknown.
	Version string `json:"version,omitempty"`
}

// AddressDeadlineStatus says how soon a node's kernel stops answering for expiring virtual IPs after the node has failed.
type AddressDeadlineStatus struct {
	// Armed is true if the Raft log records a deadline for the node. DeadlineMS is that deadline in milliseconds.
	Armed      bool  `json:"armed"`
	DeadlineMS int64 `json:"deadline_ms,omitempty"`
	// WaitMS is how long a failover waits after the node's last lease renewal, with or without a deadline.
	WaitMS int64 `json:"wait_ms"`
	// Why explains why no deadline is armed.
	Why string `json:"why,omitempty"`
}

// LinkStatus is the state of the heartbeat link between a local network interface and a peer.
type LinkStatus struct {
	// Peer is the node at the other end.
	Peer string `json:"peer"`
	// Interface is the network interface of the responding node.
	Interface string `json:"interface"`
	// State is "up", "late" or "dead".
	State string `json:"state"`
	// AgeMS is the age of the newest heartbeat in milliseconds, or -1 if none has arrived.
	AgeMS int64 `json:"age_ms"`
	// Addr is the peer's address on this link.
	Addr string `json:"addr,omitempty"`
}

// PingStatus holds the results of a node's connectivity checks.
type PingStatus struct {
	// Reachable is the number of ping targets that the node can reach.
	Reachable int `json:"reachable"`
	// Total is the number of ping targets.
	Total int `json:"total"`
	// Missing names the targets that the node cannot reach.
	Missing []string `json:"missing,omitempty"`
	// SinceMS is how long the node has been reporting this result, in milliseconds.
	SinceMS int64 `json:"since_ms"`
}

// WatchdogStatus describes the watchdog that a node has declared to the cluster.
type WatchdogStatus struct {
	// Device is the path of the watchdog device.
	Device string `json:"device"`
	// Identity is the name that the driver reports.
	Identity string `json:"identity"`
	// TimeoutS is the timeout in seconds, as read back from the driver.
	TimeoutS float64 `json:"timeout_s"`
	// Armed is true if the watchdog is running and is fed only when the node's lease is renewed. A node that
	// runs no groups may leave it disarmed.
	Armed bool `json:"armed"`
	// Admissible is true if the cluster accepts the expiry of BoundS as evidence that the node is down.
	Admissible bool `json:"admissible"`
	// Doubts lists the reasons for not accepting that evidence, including those that "watchdog_evidence: any"
	// overrides. It is never null.
	Doubts []ReasonText `json:"doubts"`
	// LongestS is the longest time from a feed until the machine stops, in seconds.
	LongestS float64 `json:"longest_s"`
	// MeasuredS is that time as measured by the latest watchdog test, or 0 if there has been none.
	MeasuredS float64 `json:"measured_s,omitempty"`
	// Held is true if PID 1 keeps a duplicate of the device's file descriptor.
	Held bool `json:"held"`
	// Drilled is the date of the latest watchdog test by the node's clock, or the zero time if it is unknown.
	Drilled time.Time `json:"drilled,omitzero"`
	// BoundS is the number of seconds after the node's last lease renewal at which it is confirmed down. It is
	// 0 if Admissible is false.
	BoundS float64 `json:"bound_s,omitempty"`
	// BoundSum shows how BoundS was calculated. It is empty if Admissible is false.
	BoundSum string `json:"bound_sum,omitempty"`
}

// FenceStatus is the result of the latest check of a fence device, by whichever node checked it last.
type FenceStatus struct {
	// Device is the name of the fence device.
	Device string `json:"device"`
	// Level is the device's fencing level. Devices of the same level are used together.
	Level int `json:"level"`
	// State is "ok", "failed" or "unproven". A device is unproven if it has never been checked, or if its
	// identity has not been verified.
	State string `json:"state"`
	// Checked is when the device was last checked, or the zero time if it never was.
	Checked time.Time `json:"checked,omitzero"`
	// AgeMS is the age of that check in milliseconds, or -1 if there has been none.
	AgeMS int64 `json:"age_ms"`
	// By is the node that ran the check.
	By string `json:"by,omitempty"`
	// Text describes the problem. It is empty if State is "ok".
	Text string `json:"text,omitempty"`
	// NoAnswer is true if the check failed because the device did not respond.
	NoAnswer bool `json:"no_answer,omitempty"`
	// Cut is when the device was last seen to power off its node.
	Cut time.Time `json:"cut,omitzero"`
	// CutMS is how long the machine then took to go off, in milliseconds.
	CutMS int64 `json:"cut_ms,omitempty"`
	// Untested is true if the device has never been seen to power off its node. While the leader or a voter
	// runs an older version, neither Cut nor Untested is set.
	Untested bool `json:"untested,omitempty"`
}

// GroupStatus is the state of one resource group.
type GroupStatus struct {
	// Name is the name of the group.
	Name string `json:"name"`
	// Wanted is the requested state: "started" or "stopped".
	Wanted string `json:"wanted"`
	// State is "running", "starting", "stopping", "stopped", "held", "failed" or "unmanaged". A held group is
	// blocked until it is safe to start, usually because fencing has not been confirmed.
	State string `json:"state"`
	// Service says whether the group's clients are served. Older daemons omit it; see [Status.ServiceOf].
	Service Service `json:"service,omitzero"`
	// Owner is the group's active node, or "" if it has none. For a held group, it is the previous active node,
	// which has not been confirmed down.
	Owner string `json:"owner"`
	// Epoch is the Raft log index at which the group was assigned to Owner. It increases with each assignment.
	Epoch uint64 `json:"epoch"`
	// Reason explains the group's state and location.
	Reason ReasonText `json:"reason"`
	// Pending is a change that the cluster has accepted and that State does not show yet, such as a restart that the
	// active node has not begun. It is nil if there is none.
	Pending *ReasonText `json:"pending,omitempty"`
	// TimeoutInMS is the time until the start or stop that the group is waiting for times out, in milliseconds. It is omitted
	// if that is unknown.
	TimeoutInMS int64 `json:"timeout_in_ms,omitempty"`
	// MoveTo is the node to which an operator has moved the group, for as long as that request is in effect.
	MoveTo string `json:"move_to,omitempty"`
	// Resources lists the group's resources in start order.
	Resources []ResourceStatus `json:"resources"`
	// Addresses lists the group's virtual IPs, without prefix lengths. Older daemons omit it; see
	// [GroupStatus.VirtualIPs].
	Addresses []string `json:"addresses,omitempty"`
	// Copies lists the replicas of the resources that have an instance on every node of the group. It is
	// ordered by resource, and then in the order of the group's nodes.
	Copies []CopyStatus `json:"copies,omitempty"`
	// RunsOn lists the nodes that serve a group that consists only of clones. The Owner of such a group has no
	// special role in serving it.
	RunsOn []string `json:"runs_on,omitempty"`
	// Proof is "expiry" if the group can fail over by address expiry, without its active node being confirmed
	// down, and "replication" if a standby must also detach from its primary.
	Proof string `json:"proof,omitempty"`
	// Deadline says what the kernel of the active node silences if the node fails. It is nil unless Proof is set.
	Deadline *DeadlineCoverage `json:"deadline,omitempty"`
	// ClientCheck is the state of the group's client check, or nil if it has none.
	ClientCheck *ClientCheckStatus `json:"client_check,omitempty"`
	// Since is when the group entered State, or the zero time if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// Source is the origin of this entry, such as [SourceLeader].
	Source string `json:"source,omitempty"`
	// AgeMS is the age of this entry, in milliseconds.
	AgeMS int64 `json:"age_ms"`
}

// ClientCheckStatus is the state of a client check, in which the other nodes probe a group's service address.
type ClientCheckStatus struct {
	// Kind is "http", "tcp" or "postgresql_login". Target is the host that is probed, followed by an optional port and path.
	Kind   string `json:"kind"`
	Target string `json:"target"`
	// Moves is how often the check has moved the group since that count was last reset. At MoveLimit, it no longer
	// moves the group.
	Moves     int `json:"moves"`
	MoveLimit int `json:"move_limit"`
	// FailedOn lists the nodes that the group has left because of the check.
	FailedOn []string `json:"failed_on,omitempty"`
	// Probers lists the nodes other than the active one. It is empty unless the group is running and the status comes
	// from the leader.
	Probers []ProberStatus `json:"probers,omitempty"`
}

// ProberStatus is one node's result of a client check.
type ProberStatus struct {
	// Node is the node that makes the probes.
	Node string `json:"node"`
	// State is "reachable", "unreachable", "pending" (too few probes since the start), "unavailable" (the node cannot
	// make the probe) or "unknown" (it has not reported).
	State string `json:"state"`
	// Discounted is true if the node's failures do not count, because it also failed while another node succeeded.
	Discounted bool `json:"discounted,omitempty"`
	// Text is the error of the latest probe that did not succeed.
	Text string `json:"text,omitempty"`
}

// VirtualIPs returns Addresses.
func (g GroupStatus) VirtualIPs() []string { return g.Addresses }

// CopyStatus is the state of one node's replica of a replicated, cloned or followed resource.
type CopyStatus struct {
	// Resource is the ID of the resource.
	Resource string `json:"resource"`
	// Kind is "promoted", "cloned" or "followed".
	Kind string `json:"kind"`
	// Node is the node that has the replica.
	Node string `json:"node"`
	// State is "ready", "busy", "failed", "lost", "stopped" or "unknown". It is unknown if the node is
	// unreachable or has not checked the replica yet.
	State string `json:"state"`
	// Primary is true if the replica has been promoted, or is the externally elected leader that the group
	// follows.
	Primary bool `json:"primary,omitempty"`
	// Complete is true if the replica is in sync, which means that the Raft log records it as having every
	// acknowledged write.
	Complete bool `json:"complete,omitempty"`
	// Unverified is true if Complete is based only on what an agent reports, because picket cannot read the replica itself.
	Unverified bool `json:"unverified,omitempty"`
	// Async is true if the node is among the group's async_nodes. ReplayDelayS is its replay delay in seconds.
	Async        bool    `json:"async,omitempty"`
	ReplayDelayS float64 `json:"replay_delay_s,omitempty"`
	// Caveat describes the writes that the replica may lack even though Complete is true.
	Caveat string `json:"caveat,omitempty"`
	// BehindSince is when the replica ceased to be in sync. It is the zero time if the replica has never been
	// in sync.
	BehindSince time.Time `json:"behind_since,omitzero"`
	// Cost describes the data that would be lost if the group continued with this replica.
	Cost string `json:"cost,omitempty"`
	// LagBytes is how far the replica is currently behind. It is nil unless the primary reports it.
	LagBytes *int64 `json:"lag_bytes,omitempty"`
	// UnappliedBytes is how much the replica has received, but does not show to its clients yet.
	UnappliedBytes int64 `json:"unapplied_bytes,omitempty"`
	// Progress describes how far the replica has caught up.
	Progress string `json:"progress,omitempty"`
	// Text summarizes the replica's state for a person.
	Text string `json:"text"`
}

// ReasonText explains a state or a decision.
type ReasonText struct {
	// Code is a stable reason code, such as "FENCE_UNPROVEN". "picket explain" describes each code.
	Code string `json:"code"`
	// Text is the explanation for a person. It can change in any release.
	Text string `json:"text"`
	// Action suggests what the operator can do, if anything.
	Action string `json:"action,omitempty"`
	// Risky is the part of Action that can destroy data.
	Risky string `json:"risky,omitempty"`
}

// ResourceStatus is the state of one resource of a group.
type ResourceStatus struct {
	// ID has the form TYPE:NAME, for example "ip:192.168.60.200".
	ID string `json:"id"`
	// Kind is the resource type, for example "ip".
	Kind string `json:"kind"`
	// State is "running", "starting", "stopping", "stopped", "failed" or "unknown". It is unknown if the
	// resource may still be running on an unreachable node.
	State string `json:"state"`
	// Text gives details of the state, if there are any.
	Text string `json:"text,omitempty"`
	// Failure is set if a failure of this resource currently affects the group. It is reported for resources on
	// any node, whereas State is "failed" only for resources on the leader.
	Failure *ResourceFailure `json:"failure,omitempty"`
}

// ResourceFailure describes a failed start, stop or health check of a resource.
type ResourceFailure struct {
	// Node is the node on which the resource failed.
	Node string `json:"node"`
	// Text is the error, or "" if the node has not reported it.
	Text string `json:"text,omitempty"`
}

// Explanation explains the state of a resource group or a node. It is the response of GET /v1/why.
type Explanation struct {
	// Subject is the name of the group or node.
	Subject string `json:"subject"`
	// Shadow is true in shadow mode; see [Status.Shadow].
	Shadow bool `json:"shadow,omitempty"`
	// Kind is "group" or "node".
	Kind string `json:"kind"`
	// Verdict summarizes the explanation in one sentence.
	Verdict string `json:"verdict"`
	// Code is the reason code for Verdict.
	Code string `json:"code"`
	// Action suggests what the operator can do. It is empty if nothing is needed.
	Action string `json:"action"`
	// Remedy has the steps of Action.
	Remedy reason.Remedy `json:"remedy,omitempty"`
	// Lines has one line for each node if the subject is a group, and one line for each group or fact if the
	// subject is a node. It is never null.
	Lines []WhyLine `json:"lines"`
	// Parts has one line for each resource of a held group. The line states the evidence that the resource can
	// do no harm on its unreachable node, or the evidence that is still missing.
	Parts []WhyLine `json:"parts,omitempty"`
	// Copies lists the replicas of the group, or the replicas on the node.
	Copies []CopyStatus `json:"copies,omitempty"`
	// FailedActions lists the group's recent failures on the reachable nodes, newest first.
	FailedActions []FailedAction `json:"failed_actions,omitempty"`
	// Trouble is the group's entry in [Status.Troubles], or nil if it has none.
	Trouble *Trouble `json:"trouble,omitempty"`
	// Service is the group's [GroupStatus.Service], and Headline is its most urgent problem.
	Service  Service   `json:"service,omitzero"`
	Headline *Headline `json:"headline,omitempty"`
	// AsOf, Source and AgeMS have the same meaning as in [Status].
	AsOf   time.Time `json:"as_of"`
	Source string    `json:"source"`
	AgeMS  int64     `json:"age_ms"`
}

// WhyLine is one line of an [Explanation].
type WhyLine struct {
	// Name is what the line is about. For a group, it is a node. For a node, it is a group, a link or a fence
	// device.
	Name string `json:"name"`
	// Verdict is "chosen", "eligible" or "excluded" if the line is about a node as a candidate for a group.
	// Otherwise it is free text.
	Verdict string `json:"verdict"`
	// Code is the reason code.
	Code string `json:"code"`
	// Text explains Verdict.
	Text string `json:"text"`
	// Source is the origin of the information, such as [SourceLeader].
	Source string `json:"source,omitempty"`
	// AgeMS is the age of the information in milliseconds, or -1 if no age applies.
	AgeMS int64 `json:"age_ms"`
}

// The values of [Trouble.State].
const (
	TroubleDown    = "down"    // no node is known to serve the groups; see [Trouble.Unconfirmed]
	TroubleDanger  = "danger"  // the groups are running but would not survive another failure
	TroubleUnknown = "unknown" // a health check is not responding, or the responding node is cut off
)

// Trouble is one root cause, with the resource groups that it has taken down or put at risk.
type Trouble struct {
	// Groups lists the affected groups.
	Groups []string `json:"groups"`
	// State is [TroubleDown], [TroubleDanger] or [TroubleUnknown].
	State string `json:"state"`
	// Text names the groups, their state and the cause in one sentence.
	Text string `json:"text"`
	// Action suggests what the operator can do. It is empty if nothing is needed.
	Action string `json:"action"`
	// Code is the reason code of the cause.
	Code string `json:"code"`
	// Impact is the part of Text that completes "the groups are", without a duration.
	Impact string `json:"impact,omitempty"`
	// Cause is the part of Text that explains the problem.
	Cause string `json:"cause,omitempty"`
	// Summary is the beginning of Cause if that names the root cause on its own.
	Summary string `json:"summary,omitempty"`
	// Node is the node that Cause is about.
	Node string `json:"node,omitempty"`
	// ForMS is how long the groups have been down or unresponsive, in milliseconds. It is 0 if that is unknown.
	ForMS int64 `json:"for_ms,omitempty"`
	// Ordered is true if the state results from a request, such as a start or stop that is taking long, or a
	// group that is unmanaged.
	Ordered bool `json:"ordered,omitempty"`
	// Unconfirmed is true if State is [TroubleDown], but the groups may still be serving clients on a node that picket
	// no longer controls.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Reachable is true if Unconfirmed is, and the client check still succeeds.
	Reachable bool `json:"reachable,omitempty"`
	// Problem is the structured form of Cause and Action.
	Problem *reason.Problem `json:"problem,omitempty"`
}

// LacksLeaderOrQuorum reports whether the answering node lacks a quorum or knows no leader.
func (s *Status) LacksLeaderOrQuorum() bool {
	return s.State == StateNoQuorum || s.Leader == "" && (s.Source == SourceLog || s.Source == SourceStale)
}

// HasServiceOutage reports whether a service that should be running is down or, according to the leader, is not
// responding to its health check.
func (s *Status) HasServiceOutage() bool {
	return slices.ContainsFunc(s.Troubles, func(t Trouble) bool {
		return t.State == TroubleDown || t.State == TroubleUnknown && s.Source == SourceLeader
	})
}

// Promise shows which single node failures the cluster would tolerate. A failure is tolerated if quorum remains
// and every group that is running would run again. The latest checks of the fence devices determine whether
// fencing is expected to succeed.
type Promise struct {
	// Text is a summary that completes the phrase "survives: ".
	Text string `json:"text"`
	// AnyOne is true if the cluster would tolerate the failure of any one node, in addition to those that have
	// already failed.
	AnyOne bool `json:"any_one"`
	// Nodes has an entry for each node that is currently present. It is never null.
	Nodes []PromiseNode `json:"nodes"`
}

// PromiseNode describes what would happen if one node failed.
type PromiseNode struct {
	// Node is the node that is assumed to fail.
	Node string `json:"node"`
	// OK is true if the cluster would tolerate the failure.
	OK bool `json:"ok"`
	// Down lists the groups that would be unavailable. It is empty if OK is true.
	Down []string `json:"down,omitempty"`
	// Reason explains why the failure would not be tolerated. It is nil if OK is true.
	Reason *ReasonText `json:"reason,omitempty"`
	// BoundS is the number of seconds after the node's last lease renewal at which its watchdog would confirm
	// it down. It is set only if no fence device would do so earlier.
	BoundS float64 `json:"bound_s,omitempty"`
}

// IsReplicaOnly reports whether the node has the role "replica", and so never votes.
func (n NodeStatus) IsReplicaOnly() bool { return n.Role == string(state.ReplicaOnly) }

// PossibleVoters returns the nodes that vote or may get a vote.
func (s Status) PossibleVoters() []NodeStatus {
	return slices.DeleteFunc(slices.Clone(s.Nodes), NodeStatus.IsReplicaOnly)
}
