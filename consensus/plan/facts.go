package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
)

// Facts holds what the leader has observed and the Raft log does not record. All ages are measured on the
// leader's clock. The same facts always give the same plan, regardless of the order in which they were
// collected.
type Facts struct {
	// Self is the leader's name.
	Self ids.Node `json:"self"`
	// Boot is the leader's own boot, which it may not have announced yet. It affects only reasons and troubles.
	Boot ids.Boot `json:"boot,omitempty"`
	// Settled is the time since this leader applied the first entry of its term. Earlier time does not count
	// against any node.
	//
	// Settled, Uptime, NodeFact.Age, NodeFact.TickAge and OrderFact.Age exclude time during which this process
	// did not run (rule 20).
	Settled time.Duration `json:"settled"`
	// Leaderless is how long this process knew of no leader before it was elected. It affects only reasons.
	Leaderless time.Duration `json:"leaderless,omitempty"`
	// Pause is the length of the latest long period in which this leader did not run, or 0 if its term has had none.
	// SincePause is the time since then. They affect only reasons.
	Pause      time.Duration `json:"pause,omitempty"`
	SincePause time.Duration `json:"since_pause,omitempty"`
	// Uptime is the time since this process was first able to receive heartbeats. The initial_dead timeout
	// counts from then.
	Uptime time.Duration `json:"uptime"`
	// SinceAlone is the time since this process last had no contact with any other node, or 0 if that has never
	// happened.
	SinceAlone time.Duration `json:"since_alone,omitempty"`
	Nodes      []NodeFact    `json:"nodes"`
	Fences     []FenceFact   `json:"fences,omitempty"`
	// Devices holds the latest check of each fence device by each node that may use it.
	Devices []DeviceFact `json:"devices,omitempty"`
	Orders  []OrderFact  `json:"revokes,omitempty"`
	Lapses  []LapseFact  `json:"lapses,omitempty"`
	// Reach holds each node's report on its connectivity to the client network. Ahead records which nodes have
	// reached more ping nodes than others, and for how long.
	Reach []ReachFact    `json:"reach,omitempty"`
	Ahead []PingLeadFact `json:"ahead,omitempty"`
	// ClientChecks holds the fresh results of the nodes' probes of service addresses.
	ClientChecks []ClientCheckFact `json:"client_checks,omitempty"`
	// Failures holds the ages of the failures that exclude a node from a group.
	Failures []FailureFact `json:"failures,omitempty"`
	// BridgesCut is true if the leader reaches two voters that are cut off from each other. It is set only if there are replicas.
	BridgesCut bool `json:"bridges_cut,omitempty"`
	// Deaf lists the pairs of nodes that cannot communicate with each other.
	Deaf []BlockedPeerFact `json:"deaf,omitempty"`
	// Endings holds the ages of the state's pending expiries, of the drain lock, and of the entry from which a
	// pending confirmation is measured. The exported methods of Facts require it to be sorted by entry.
	Endings []ExpiryAge `json:"wishes,omitempty"`
	// Doings holds the owners' reports of activity that the Raft log does not show.
	Doings []GroupActivity `json:"doings,omitempty"`
	// Unserved lists the groups that no node is serving according to the Raft log.
	Unserved []Outage `json:"unserved,omitempty"`
	// Cannot lists the resources that nodes were found unable to start.
	Cannot []StartBlocker `json:"cannot,omitempty"`
	// Inspection tells which nodes are known to be ready for a failback. If it is nil, a failback requires no proof, as in
	// shadow clusters and in decisions that older versions have recorded.
	Inspection *Inspection `json:"inspection,omitempty"`
	// Vote is the status of a two-node cluster's witness vote, or nil if the cluster has no witness store.
	Vote *vote.Status `json:"vote,omitempty"`
	// Diverged lists the nodes whose state differs from the leader's, sorted by name.
	Diverged []Divergence `json:"diverged,omitempty"`
	// Skipped describes a committed entry that was recently skipped because it violates an invariant, or is zero.
	Skipped reason.Reason `json:"skipped,omitzero"`
}

// NodeFact holds the leader's observations of one node.
type NodeFact struct {
	Name   ids.Node `json:"name"`
	Ever   bool     `json:"ever"`   // this process has received a heartbeat from it
	Silent bool     `json:"silent"` // its heartbeats have timed out on every link
	// Age is the time since the node's latest heartbeat. It is meaningful only if Ever is true.
	Age time.Duration `json:"age"`
	// Boot is the boot ID in the node's latest heartbeat.
	Boot ids.Boot `json:"boot,omitempty"`
	// Refused is true if the node's kernel refuses connections, which means that the machine is up but the
	// daemon is not running.
	Refused bool `json:"refused,omitempty"`
	// Agreed is true if another voter has reported the node silent since the leader last received a heartbeat
	// from it.
	Agreed bool `json:"agreed,omitempty"`
	// Others is true if another voter still receives the node's heartbeats.
	Others bool `json:"others,omitempty"`
	// Alone is true if no other voter has a link to the node, so that none can confirm its silence.
	Alone bool `json:"alone,omitempty"`
	// TickAge is the time since the node's latest lease renewal, by the leader's own timestamp. It is -1 if
	// this process has seen none.
	TickAge time.Duration `json:"tick_age"`
	// NeverRenewed is true if this process has seen no renewal, or no recent one from a silent node, and TickAge is instead
	// the time since it applied an entry that gives the node time to renew. That is no sign of life, because the entry may be
	// an operator's command, or an old one that was replayed after a restart.
	NeverRenewed bool `json:"never_renewed,omitempty"`
	Voter        bool `json:"voter"`
	// Lag is how long the node has lacked Raft log entries that the leader has, or 0 if it lacks none. Still is
	// how long it has not stored a new entry. Mute is how long it has not answered the leader's Raft messages,
	// or 0 if it is answering.
	Lag   time.Duration `json:"lag,omitempty"`
	Still time.Duration `json:"still,omitempty"`
	Mute  time.Duration `json:"mute,omitempty"`
	// Unmuted is true if the node resumed answering Raft messages so recently that it may not have had time to
	// renew its lease.
	Unmuted bool `json:"unmuted,omitempty"`
	// Answers is true if the node has just answered a Raft message from the leader, whether or not its
	// heartbeats arrive. For the first half of Timing.Dead, a new leader presumes that of its peers.
	Answers bool `json:"answers,omitempty"`
	// NeverAnswered is true if the node has not answered any Raft message in this leader's term. Unlike Answers, it
	// presumes nothing.
	NeverAnswered bool `json:"never_answered,omitempty"`
	// UnansweredCheck is how long a health check on a silent node had been without a result when the node's
	// heartbeats stopped. It affects only reasons.
	UnansweredCheck time.Duration `json:"unanswered_check,omitempty"`
	// HeardLater is how much later than the leader another node last heard a silent node. It affects only reasons.
	HeardLater time.Duration `json:"heard_later,omitempty"`
	// Well is how long the node has been free of problems that would make a group leave it.
	Well time.Duration `json:"well,omitempty"`
	// Leaving is true if the node's daemon is shutting down cleanly.
	Leaving bool `json:"leaving,omitempty"`
	// Cleans lists the groups, sorted by name, that the node's daemon is stopping before it announces itself.
	Cleans []ids.Group `json:"cleans,omitempty"`
	// Cleanup is the stop that has kept the node from announcing itself for a long time, or nil.
	Cleanup *BlockedCleanup `json:"cleanup,omitempty"`
	// DiskShort is true if the disk that holds the node's Raft log is low on space. DiskFull is true if only
	// the log's own reserve is left.
	DiskShort bool `json:"disk_short,omitempty"`
	DiskFull  bool `json:"disk_full,omitempty"`
}

// FenceFact holds the leader's observations of one fence.
type FenceFact struct {
	ID uint64 `json:"id"`
	// SinceProof is the time since the leader learned of the latest attempt that read "off", or -1 if there is
	// none.
	SinceProof time.Duration `json:"since_proof"`
	// Began holds the ages of the attempts that this leader began in its current term. An attempt's readings
	// cannot be older than its age.
	Began []AttemptFact `json:"began,omitempty"`
	// SinceEnd is the time since the latest attempt ended, or -1 if none has ended.
	SinceEnd time.Duration `json:"since_end"`
	// SinceIntent is the time since the leader applied the intent.
	SinceIntent time.Duration `json:"since_intent"`
	// SinceTick is how long the leader has waited for the watchdog bound, measured so that it is safe to use as
	// evidence. It counts from this process's own timestamp of exactly the lease renewal at Fence.TickIndex or,
	// if there is no such timestamp, from when the process first looked for one. The values -1 and 0 never end
	// the wait.
	SinceTick time.Duration `json:"since_tick,omitempty"`
	// Heard is the boot ID in the latest heartbeat that arrived after the intent was applied, or "" if none has
	// arrived.
	Heard ids.Boot `json:"heard,omitempty"`
	// Expired lists the attempts whose deadline passed more than BMCSessionLifetime ago.
	Expired []int `json:"expired,omitempty"`
	// Overdue lists the unfinished attempts that are no longer worth waiting for, because their deadline has
	// passed or their executor has failed. Another attempt may begin while they are open.
	Overdue []int `json:"overdue,omitempty"`
}

// AttemptFact records how long ago fence attempt N began.
type AttemptFact struct {
	N   int           `json:"n"`
	Age time.Duration `json:"age"`
}

// BlockedPeerFact records that Node rejects all messages from To, or that the two nodes exchange heartbeats but
// cannot connect over TCP. They cannot be part of the same quorum unless a third node communicates with both.
type BlockedPeerFact struct {
	Node ids.Node `json:"node"`
	To   ids.Node `json:"to"`
	TCP  bool     `json:"tcp,omitempty"` // neither node can connect to the other
}

func (d BlockedPeerFact) text() string {
	if d.TCP {
		return fmt.Sprintf("%s and %s cannot reach each other over TCP", d.Node, d.To)
	}
	return fmt.Sprintf("%s ignores messages from %s", d.Node, d.To)
}

func (d BlockedPeerFact) remedy() string {
	if d.TCP {
		return fmt.Sprintf("allow TCP traffic between %s and %s (check the firewall and the MTU), and run picket doctor on both nodes", d.Node, d.To)
	}
	return fmt.Sprintf("see what picket status reports about %s", d.To)
}

// FailureFact records how long ago the leader applied the latest failure of a group on a node. Entry is the
// failure's log index.
type FailureFact struct {
	Entry uint64        `json:"entry"`
	Age   time.Duration `json:"age"`
	// Repaired is true if an examination has found that the cause of a failed start is gone.
	Repaired bool `json:"repaired,omitempty"`
}

// sortedFacts returns a copy of f with its lists sorted, so that the order in which they were collected does not
// affect the plan.
func sortedFacts(f Facts) Facts {
	f.Nodes = sortedBy(f.Nodes, func(n NodeFact) string { return string(n.Name) })
	f.Devices = sortedBy(f.Devices, func(d DeviceFact) string {
		return string(d.Node) + "/" + d.Device + "/" + string(d.Executor)
	})
	f.Reach = sortedBy(f.Reach, func(r ReachFact) string { return string(r.Node) })
	f.Ahead = sortedBy(f.Ahead, func(a PingLeadFact) string { return string(a.Node) + "/" + string(a.Than) })
	f.Orders = sortedBy(f.Orders, func(r OrderFact) string { return string(r.Group) })
	f.Lapses = sortedBy(f.Lapses, func(l LapseFact) string { return string(l.Group) })
	f.Diverged = sortedBy(f.Diverged, func(d Divergence) string { return string(d.Node) })
	f.ClientChecks = slices.Clone(f.ClientChecks)
	slices.SortStableFunc(f.ClientChecks, compareClientChecks)
	f.Cannot = slices.Clone(f.Cannot)
	slices.SortStableFunc(f.Cannot, compareByGroupAndNode)
	f.Failures = slices.Clone(f.Failures)
	slices.SortFunc(f.Failures, func(a, b FailureFact) int { return cmp.Compare(a.Entry, b.Entry) })
	f.Endings = slices.Clone(f.Endings)
	slices.SortFunc(f.Endings, func(a, b ExpiryAge) int { return cmp.Compare(a.Entry, b.Entry) })
	f.Fences = slices.Clone(f.Fences)
	slices.SortFunc(f.Fences, func(a, b FenceFact) int {
		switch {
		case a.ID < b.ID:
			return -1
		case a.ID > b.ID:
			return 1
		}
		return 0
	})
	return f
}

func sortedBy[T any](in []T, key func(T) string) []T {
	out := slices.Clone(in)
	slices.SortStableFunc(out, func(a, b T) int {
		ka, kb := key(a), key(b)
		switch {
		case ka < kb:
			return -1
		case ka > kb:
			return 1
		}
		return 0
	})
	return out
}

// node returns the facts about node n and whether the leader has any. If it has none, the result describes a
// node that has never sent a heartbeat.
func (f Facts) node(n ids.Node) (NodeFact, bool) {
	for _, x := range f.Nodes {
		if x.Name == n {
			return x, true
		}
	}
	return NodeFact{Name: n, TickAge: -1}, false
}

// fence returns the facts about a fence. If the leader has none, the result describes a fence in which no
// attempt has ended.
func (f Facts) fence(id uint64) FenceFact {
	for _, x := range f.Fences {
		if x.ID == id {
			return x
		}
	}
	return FenceFact{ID: id, SinceProof: -1, SinceEnd: -1}
}
