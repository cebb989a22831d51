package control

import (
	"slices"
	"strings"
	"time"
)

// Values of Status.State, mildest first.
const (
	StateOK       = "ok"        // every node is online, every group runs where it is wanted
	StateDegraded = "degraded"  // a condition of severity warning or critical holds
	StateNoQuorum = "no-quorum" // this node cannot reach a majority of the voters
)

// Values of a Source field: who said it.
const (
	SourceLeader = "leader" // read from the leader, or this node is it
	SourceLog    = "log"    // read from this node's applied log
	SourceLocal  = "local"  // measured by this node itself
	SourceStale  = "stale"  // last known; whoever said it cannot be reached now
)

// Status is the answer of GET /v1/status and of `picket status --json`.
type Status struct {
	Cluster string `json:"cluster"`
	// Shadow says that the cluster decides and touches nothing: another one runs the services.
	Shadow bool `json:"shadow,omitempty"`
	// Node is the node that answers.
	Node string `json:"node"`
	// Leader is the leader this node follows, "" while there is none.
	Leader string `json:"leader"`
	Term   uint64 `json:"term"`
	// Index is the newest log index this node has applied.
	Index  uint64 `json:"index"`
	Quorum Quorum `json:"quorum"`
	// Witness is there where two nodes have their third vote in a store, or will have. It counts among the voters.
	Witness *Witness `json:"witness,omitempty"`
	// State is ok, degraded or no-quorum.
	State string `json:"state"`
	// Conditions are sorted: the most damaging first. Never null.
	Conditions []Condition `json:"conditions"`
	// Nodes and Groups are sorted by name. Never null.
	Nodes  []NodeStatus  `json:"nodes"`
	Groups []GroupStatus `json:"groups"`

	// ClusterID is the identity init gave the cluster.
	ClusterID string `json:"cluster_id,omitempty"`
	// Revision is the revision of the cluster file in force, 0 before the first apply.
	Revision uint64 `json:"revision"`
	// Version is the picket version of the answering daemon.
	Version string `json:"version,omitempty"`
	// Started is when the answering daemon's process began to run the node.
	Started time.Time `json:"started,omitzero"`
	// Agents says how the answering node keeps together what agents and scripts start: "control group DIR" or "process
	// tree (WHY)"; "" where its daemon has run none.
	Agents string `json:"agents,omitempty"`
	// AsOf is the answering node's clock when the answer was made (RFC 3339, with fractions).
	AsOf time.Time `json:"as_of"`
	// Source is leader, log or stale: where Nodes and Groups come from. AgeMS is the time in
	// milliseconds since this node last heard from the leader (0 when it is the leader). If Source is stale, it is
	// the age of the newest Raft log entry, or -1 if the answer comes from a leader that no quorum has confirmed.
	Source string `json:"source"`
	AgeMS  int64  `json:"age_ms"`
	// Troubles are what somebody who is woken has to know first: services that are down, then those in danger, each
	// cause once. Never null.
	Troubles []Trouble `json:"troubles"`
	// Headlines are what a person reads first: each cause once, the worst first. There is always one, if only to say
	// that all is well; an older daemon has none.
	Headlines []Headline `json:"headlines,omitempty"`
	// Brief is the same for a person, with each cause once; an older daemon may have none.
	Brief *Brief `json:"brief,omitempty"`
	// Lately is what happened to services and nodes within a day and is over, the newest first, as the answering node
	// remembers it. Never null.
	Lately []Happening `json:"lately"`
	// Survives says which losses of one node the cluster survives now; absent where no leader says so.
	Survives *Promise `json:"survives,omitempty"`
	// Upgrade is there from the upgrade of the answering node until `picket upgrade finalize`. It is no fault.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
}

// Upgrade is an upgrade that is not final: the cluster decides as the older version does, and nodes can go back to it.
type Upgrade struct {
	// BackTo is the oldest version that a node can go back to.
	BackTo string `json:"back_to"`
	// Older are the nodes that have to be upgraded before it can be made final. Never null.
	Older  []string `json:"older"`
	Text   string   `json:"text"`
	Action string   `json:"action"`
}

// Brief is Troubles and Conditions without repetitions, for a person.
type Brief struct {
	// Troubles and Conditions as in Status. Conditions that differ in the names of nodes and devices only are one,
	// those whose cause Troubles name are left out, and the first one always stands.
	Troubles   []Trouble   `json:"troubles"`
	Conditions []Condition `json:"conditions"`
	// Survives is the text of Status.Survives.
	Survives string `json:"survives,omitempty"`
	// Lately as in Status. Groups that went the same way are one entry, without a Group.
	Lately []Happening `json:"lately,omitempty"`
}

// Happening is something that happened to a service, or to a node, and is over.
type Happening struct {
	// Time is when it was over; of a fence, when the node was proven dead.
	Time time.Time `json:"time"`
	// Group is "" where it happened to a node.
	Group string `json:"group"`
	// Node is the node that started the group at that time, or the one that was fenced and rejoined.
	Node string `json:"node"`
	Text string `json:"text"`
	// Cause is the part of Text that explains a failure, and Code is the reason code of that failure. Both are "" if
	// the entry is not about a failed group.
	Cause string `json:"cause,omitempty"`
	Code  string `json:"code,omitempty"`
	// Count is how often it happened, DownMS the longest time in milliseconds for which it was certainly down.
	Count  int   `json:"count"`
	DownMS int64 `json:"down_ms"`
	// MostMS is how long it was at most, where it may have begun before it was noticed; -1 where nobody can tell.
	MostMS int64 `json:"most_ms,omitempty"`
	// Last is the duration of the newest outage if Count is above 1. Older versions omit it.
	Last *Downtime `json:"last,omitempty"`
	// Planned says that nothing failed: the group was stopped on request. DownMS then counts from the stop.
	Planned bool `json:"planned,omitempty"`
	// Lost is the node whose loss was the cause, if one's was.
	Lost string `json:"lost,omitempty"`
	// Told says, in Brief, that one of Status.Headlines tells it.
	Told bool `json:"told,omitempty"`
}

// Downtime is the duration of one outage. Its fields have the same meaning as in Happening.
type Downtime struct {
	DownMS int64 `json:"down_ms"`
	MostMS int64 `json:"most_ms,omitempty"`
}

// Newest returns h with the duration of its newest outage instead of its longest.
func (h Happening) Newest() Happening {
	if h.Last != nil {
		h.DownMS, h.MostMS = h.Last.DownMS, h.Last.MostMS
	}
	return h
}

// Widen makes the times of h those of the longer of two outages.
func (h *Happening) Widen(o Happening) {
	if h.DownMS = max(h.DownMS, o.DownMS); h.MostMS < 0 || o.MostMS < 0 {
		h.MostMS = -1
	} else {
		h.MostMS = max(h.MostMS, o.MostMS)
	}
}

// Quorum counts voters. Reachable includes the answering node.
type Quorum struct {
	Voters    int  `json:"voters"`
	Reachable int  `json:"reachable"`
	OK        bool `json:"ok"`
}

// Witness is the third vote of two nodes.
type Witness struct {
	// Address is what picket witness use was given, and Place where the vote of Epoch lies. Epoch is "" while there is none.
	Address string `json:"address"`
	Place   string `json:"place,omitempty"`
	Epoch   string `json:"epoch,omitempty"`
	// Holder is the node that has taken it, at Entry of the log.
	Holder string `json:"holder,omitempty"`
	Entry  uint64 `json:"entry,omitempty"`
	Text   string `json:"text"`
}

// Condition is one thing that is not as it should be, from the reason catalogue.
type Condition struct {
	Code string `json:"code"`
	Text string `json:"text"`
	// Action is what the operator may do, "" when nothing is needed.
	Action string `json:"action"`
	// Subject is the node, group or fence device concerned, "" when it is the whole cluster.
	Subject string `json:"subject"`
	// Severity is info, warning or critical. Conditions of severity info do not degrade the state.
	Severity string `json:"severity"`
	// Since is when it began (RFC 3339), the zero time when that is not known.
	Since time.Time `json:"since,omitzero"`
	// Told says, in Brief, that one of Status.Headlines tells it.
	Told bool `json:"told,omitempty"`
}

// NodeStatus is one node as the answering node sees it.
type NodeStatus struct {
	Name string `json:"name"`
	// Role is member (votes, may own) or witness (votes, never owns).
	Role string `json:"role"`
	// State is online, joining, lost, fencing, fenced or left.
	State string `json:"state"`
	// Mode is active, standby, maintenance or quarantined.
	Mode        string `json:"mode"`
	Incarnation string `json:"incarnation"`
	BootID      string `json:"boot_id"`
	// Links are the answering node's links to this node; for the answering node itself, its own.
	Links []LinkStatus `json:"links"`
	// Ping is nil while connectivity is not configured, and while what the node sees is not known to who answers.
	Ping *PingStatus `json:"ping,omitempty"`
	// Watchdog is nil while the node has declared none.
	Watchdog *WatchdogStatus `json:"watchdog,omitempty"`
	Fence    []FenceStatus   `json:"fence"`

	// Voter is false while the node is admitted but does not vote yet.
	Voter bool `json:"voter"`
	// Since is when State was entered (RFC 3339), the zero time when that is not known.
	Since time.Time `json:"since,omitzero"`
	// Source and AgeMS: who said so, and how old its newest word is, in milliseconds; -1: never heard.
	Source string `json:"source,omitempty"`
	AgeMS  int64  `json:"age_ms"`
	// TickAgeMS is the age of the node's newest lease, in milliseconds; nil when it holds none.
	TickAgeMS *int64 `json:"tick_age_ms,omitempty"`
	// Behind is how many entries of the log the node lacks; a few are on their way. Nil where nothing was heard of it.
	Behind *uint64 `json:"behind,omitempty"`
	// Version is the picket version the node runs, "" when it is not known.
	Version string `json:"version,omitempty"`
}

// LinkStatus is one heartbeat link: a local interface and a peer.
type LinkStatus struct {
	Peer      string `json:"peer"`
	Interface string `json:"interface"`
	// State is up, late or dead.
	State string `json:"state"`
	// AgeMS is the age of the newest heartbeat, in milliseconds; -1: none was ever heard.
	AgeMS int64 `json:"age_ms"`
	// Addr is the peer's address on this link.
	Addr string `json:"addr,omitempty"`
}

// PingStatus counts the ping nodes that a node reaches.
type PingStatus struct {
	Reachable int `json:"reachable"`
	Total     int `json:"total"`
	// Missing names those that it does not reach. SinceMS is for how long the node has said just this.
	Missing []string `json:"missing,omitempty"`
	SinceMS int64    `json:"since_ms"`
}

// WatchdogStatus is what a node declared about its watchdog.
type WatchdogStatus struct {
	Device   string `json:"device"`
	Identity string `json:"identity"` // the driver's own name for it
	// TimeoutS is its timeout in seconds, as it was read back from the driver.
	TimeoutS float64 `json:"timeout_s"`
	// Armed says that it runs and is fed by grants of the lease only; a node that owns nothing may have it off.
	Armed bool `json:"armed"`
	// Admissible says that its bound proves the node dead. Doubts are why not, and what watchdog_evidence: any
	// overrides. Never null.
	Admissible bool         `json:"admissible"`
	Doubts     []ReasonText `json:"doubts"`
	// LongestS is the longest time from a feed to the stop of the machine, MeasuredS what the last drill measured, in
	// seconds; 0: never drilled. Held says that PID 1 keeps a duplicate of its descriptor.
	LongestS  float64 `json:"longest_s"`
	MeasuredS float64 `json:"measured_s,omitempty"`
	Held      bool    `json:"held"`
	// Drilled is the day of that drill, by the clock of the node (RFC 3339); the zero time where it is not known.
	Drilled time.Time `json:"drilled,omitzero"`
	// BoundS is how many seconds after the newest renewal of its lease the node is proven dead, and BoundSum the
	// arithmetic; 0 and "" where it is not admissible.
	BoundS   float64 `json:"bound_s,omitempty"`
	BoundSum string  `json:"bound_sum,omitempty"`
}

// FenceStatus is the newest check of one fence device, by whichever node checked it last.
type FenceStatus struct {
	Device string `json:"device"`
	Level  int    `json:"level"`
	// State is ok, failed or unproven (never checked, or its identity is not proven).
	State string `json:"state"`
	// Checked is when it was last checked (RFC 3339), the zero time: never.
	Checked time.Time `json:"checked,omitzero"`
	// AgeMS is the age of that check in milliseconds; -1: never checked.
	AgeMS int64 `json:"age_ms"`
	// By is the node that checked; Text says what is wrong, "" when ok.
	By   string `json:"by,omitempty"`
	Text string `json:"text,omitempty"`
	// NoAnswer is true if the check failed because the device did not respond.
	NoAnswer bool `json:"no_answer,omitempty"`
	// Cut is when it was last seen to cut the power of its node (RFC 3339), and CutMS how long the machine took to go
	// off, in milliseconds. Untested says that it never was; where an older version leads or votes, neither is known.
	Cut      time.Time `json:"cut,omitzero"`
	CutMS    int64     `json:"cut_ms,omitempty"`
	Untested bool      `json:"untested,omitempty"`
}

// GroupStatus is one group.
type GroupStatus struct {
	Name string `json:"name"`
	// Wanted is started or stopped.
	Wanted string `json:"wanted"`
	// State is running, starting, stopping, stopped, held, failed or unmanaged.
	State string `json:"state"`
	// Owner is "" when nobody owns it. A held group names its last, unproven owner.
	Owner     string           `json:"owner"`
	Epoch     uint64           `json:"epoch"`
	Reason    ReasonText       `json:"reason"`
	Resources []ResourceStatus `json:"resources"`
	// Addresses are the group's virtual IPs, without prefix lengths. Older daemons omit them; see VirtualIPs.
	Addresses []string `json:"addresses,omitempty"`
	// Copies are those of its resources that every node of the group has, by resource, in the order of its nodes.
	Copies []CopyStatus `json:"copies,omitempty"`
	// RunsOn are the nodes that serve a group of clones alone. Its Owner serves no more than they do.
	RunsOn []string `json:"runs_on,omitempty"`
	// Proof is expiry where it can be taken over without the death of its owner.
	Proof string    `json:"proof,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Source and AgeMS: who said so and how old it is, in milliseconds.
	Source string `json:"source,omitempty"`
	AgeMS  int64  `json:"age_ms"`
}

// VirtualIPs returns Addresses. If an older daemon omitted them, it derives them from the IDs of the ip resources.
func (g GroupStatus) VirtualIPs() []string {
	if len(g.Addresses) > 0 {
		return g.Addresses
	}
	var out []string
	for _, r := range g.Resources {
		if addr, ok := strings.CutPrefix(r.ID, "ip:"); ok {
			out = append(out, addr)
		}
	}
	return out
}

// CopyStatus is the copy of a resource on one node.
type CopyStatus struct {
	Resource string `json:"resource"`
	// Kind is promoted, cloned or followed.
	Kind string `json:"kind"`
	Node string `json:"node"`
	// State is ready, busy, failed, lost, stopped, or unknown (its node is gone, or has not looked yet).
	State string `json:"state"`
	// Primary says that it is promoted, or is the leader that the group follows.
	Primary bool `json:"primary,omitempty"`
	// Complete says that the log counts it as having every acknowledged write, and Caveat what it may lack all the same.
	Complete bool   `json:"complete,omitempty"`
	Caveat   string `json:"caveat,omitempty"`
	// BehindSince is when it ceased to be complete (RFC 3339); absent where it never was. Cost is what is lost if the group
	// goes on with it.
	BehindSince time.Time `json:"behind_since,omitzero"`
	Cost        string    `json:"cost,omitempty"`
	// LagBytes is how much it lacks now, where the primary tells. Progress is how far it has come with catching up.
	LagBytes *int64 `json:"lag_bytes,omitempty"`
	Progress string `json:"progress,omitempty"`
	// Text says all that for a person.
	Text string `json:"text"`
}

// ReasonText is a reason, rendered.
type ReasonText struct {
	Code   string `json:"code"`
	Text   string `json:"text"`
	Action string `json:"action,omitempty"`
}

// ResourceStatus is one resource of a group.
type ResourceStatus struct {
	ID   string `json:"id"`
	Kind string `json:"kind"`
	// State is running, starting, stopping, stopped, failed, or unknown (it may still run on a lost node).
	State string `json:"state"`
	Text  string `json:"text,omitempty"`
	// Failure is set if a failure of this resource currently affects the group. Unlike a State of failed, which only the
	// leader's own resources have, it is reported for resources on any node.
	Failure *ResourceFailure `json:"failure,omitempty"`
}

// ResourceFailure describes a failed start, stop or health check of a resource.
type ResourceFailure struct {
	Node string `json:"node"`
	// Text is the error, or "" if the node has not reported it.
	Text string `json:"text,omitempty"`
}

// Explanation is the answer of GET /v1/why.
type Explanation struct {
	Subject string `json:"subject"`
	// Shadow as in Status.
	Shadow bool `json:"shadow,omitempty"`
	// Kind is group or node.
	Kind string `json:"kind"`
	// Verdict is one sentence; Code its reason; Action what the operator may do, "" for nothing.
	Verdict string `json:"verdict"`
	Code    string `json:"code"`
	Action  string `json:"action"`
	// Lines has one line per node for a group, and one per group or fact for a node. Never null.
	Lines []WhyLine `json:"lines"`
	// Parts has one line per resource of a group that is held: what proves it harmless on its lost owner, or what is
	// waited for.
	Parts []WhyLine `json:"parts,omitempty"`
	// Copies are those of the group, or those on the node.
	Copies []CopyStatus `json:"copies,omitempty"`
	// Trouble is that of the group in Status.Troubles, nil where it has none.
	Trouble *Trouble `json:"trouble,omitempty"`
	// AsOf, Source and AgeMS as in Status.
	AsOf   time.Time `json:"as_of"`
	Source string    `json:"source"`
	AgeMS  int64     `json:"age_ms"`
}

// WhyLine is one line of an explanation.
type WhyLine struct {
	// Name is the node (for a group) or the group, link or fence device (for a node) concerned.
	Name string `json:"name"`
	// Verdict is chosen, eligible or excluded for a node; free words otherwise.
	Verdict string `json:"verdict"`
	Code    string `json:"code"`
	Text    string `json:"text"`
	// Source and AgeMS: who said so, and how old it is in milliseconds; -1: no age applies.
	Source string `json:"source,omitempty"`
	AgeMS  int64  `json:"age_ms"`
}

// Values of Trouble.State.
const (
	TroubleDown    = "down"    // nobody serves them
	TroubleDanger  = "danger"  // they run, and would not survive the next fault
	TroubleUnknown = "unknown" // their check has no answer, or this node is cut off from those who know
)

// Trouble is one cause, with the services that it keeps from running, or safe.
type Trouble struct {
	Groups []string `json:"groups"`
	// State is down, danger or unknown.
	State string `json:"state"`
	// Text is one sentence: which services, how they are, and why. Action is what the operator may do, "" when nothing
	// is needed.
	Text   string `json:"text"`
	Action string `json:"action"`
	Code   string `json:"code"`
	// Impact and Cause are the parts of Text. Impact completes "the groups are", without a duration. Summary is the
	// beginning of Cause if that names the root cause on its own. Node is the node that Cause is about. An older leader
	// omits all four.
	Impact  string `json:"impact,omitempty"`
	Cause   string `json:"cause,omitempty"`
	Summary string `json:"summary,omitempty"`
	Node    string `json:"node,omitempty"`
	// ForMS is how long they have been down, or have not answered, in milliseconds; absent where that is not known.
	ForMS int64 `json:"for_ms,omitempty"`
	// Ordered says that somebody wants it so: a start or a stop that takes long, a group that is unmanaged.
	Ordered bool `json:"ordered,omitempty"`
}

// Leaderless reports whether the answering node lacks a quorum or knows no leader.
func (s *Status) Leaderless() bool {
	return s.State == StateNoQuorum || s.Leader == "" && (s.Source == SourceLog || s.Source == SourceStale)
}

// Unserved reports whether a service that should run is down, or does not answer, by the word of who leads.
func (s *Status) Unserved() bool {
	return slices.ContainsFunc(s.Troubles, func(t Trouble) bool {
		return t.State == TroubleDown || t.State == TroubleUnknown && s.Source == SourceLeader
	})
}

// Promise says which losses of one node the cluster survives: a quorum is left, and every group that is
// served is served again, with proof as far as the newest checks of the fence devices allow.
type Promise struct {
	// Text completes "survives: ".
	Text string `json:"text"`
	// AnyOne is true where the loss of any one (more) node is survived.
	AnyOne bool `json:"any_one"`
	// Nodes has each node that is here. Never null.
	Nodes []PromiseNode `json:"nodes"`
}

// PromiseNode is what the loss of one node would mean.
type PromiseNode struct {
	Node string `json:"node"`
	OK   bool   `json:"ok"`
	// Down are the groups that would not be served, and Reason why; absent where OK.
	Down   []string    `json:"down,omitempty"`
	Reason *ReasonText `json:"reason,omitempty"`
	// BoundS is how many seconds after its newest lease its watchdog would prove it dead, where no fence device
	// would before.
	BoundS float64 `json:"bound_s,omitempty"`
}
