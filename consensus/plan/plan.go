// Package plan decides what the leader wants done: Decide(State, Facts) Plan. It is pure and leader
// only; what it decides is proposed as log entries, and the state machine verifies each of them
// again. Every decision, and every thing not done, carries a reason.
package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// Facts is what the leader knows and the log does not. All ages are on the leader's own clock. Facts
// are values: the same facts give the same plan, in whatever order they were collected.
type Facts struct {
	Self ids.Node `json:"self"`
	// Boot is the leader's own, which it may not have announced yet. It affects only reasons and troubles.
	Boot ids.Boot `json:"boot,omitempty"`
	// Settled is the time since this leader's first applied entry of its term: nothing older is held
	// against anybody. Here, and in Uptime, Age, TickAge and the age of a revoke, the time does not
	// count during which this process itself did not run (rule 20).
	Settled time.Duration `json:"settled"`
	// Leaderless is how long this process knew of no leader before it was elected. It affects only reasons.
	Leaderless time.Duration `json:"leaderless,omitempty"`
	// Uptime is the time since this process could first hear others: initial_dead counts from it.
	Uptime time.Duration `json:"uptime"`
	// SinceAlone is the time since this process last heard nobody at all; 0: that never happened.
	SinceAlone time.Duration `json:"since_alone,omitempty"`
	Nodes      []NodeFact    `json:"nodes"`
	Fences     []FenceFact   `json:"fences,omitempty"`
	// Devices are the newest checks of fence devices by the nodes that may use them.
	Devices []DeviceFact `json:"devices,omitempty"`
	Revokes []RevokeFact `json:"revokes,omitempty"`
	Lapses  []LapseFact  `json:"lapses,omitempty"`
	// Reach is what the nodes say of their clients' network, Ahead who has seen more of it than whom, and for how long.
	Reach []ReachFact    `json:"reach,omitempty"`
	Ahead []PingLeadFact `json:"ahead,omitempty"`
	// Failures are the ages of failures that keep a group from a node.
	Failures []FailureFact `json:"failures,omitempty"`
	// Deaf are the nodes that listen to nothing that some other says.
	Deaf []BlockedPeerFact `json:"deaf,omitempty"`
	// Endings are the ages of what ends by itself.
	Endings []ExpiryAge `json:"wishes,omitempty"`
	// Doings are what owners say of their groups beside the log.
	Doings []GroupActivity `json:"doings,omitempty"`
	// Unserved are the groups that nobody serves, by the log.
	Unserved []Outage `json:"unserved,omitempty"`
	// Cannot is what nodes were found to be unable to start.
	Cannot []StartBlocker `json:"cannot,omitempty"`
	// Inspection tells which nodes are known to be ready for a failback. If it is nil, a failback requires no proof, as in
	// shadow clusters and in decisions that older versions have recorded.
	Inspection *Inspection `json:"inspection,omitempty"`
	// Vote is the third one of two nodes; nil where the cluster has no such witness.
	Vote *vote.Standing `json:"vote,omitempty"`
	// Diverged lists the nodes whose state differs from the leader's, sorted by name.
	Diverged []Divergence `json:"diverged,omitempty"`
}

// NodeFact is what the leader knows of one node.
type NodeFact struct {
	Name   ids.Node `json:"name"`
	Ever   bool     `json:"ever"`   // heard by this process at least once
	Silent bool     `json:"silent"` // dead on every link
	// Age is the time since its newest heartbeat; meaningless unless Ever.
	Age time.Duration `json:"age"`
	// Boot is the boot of its newest heartbeat.
	Boot ids.Boot `json:"boot,omitempty"`
	// Refused says that its kernel refuses connections: the daemon is dead and the machine is not.
	Refused bool `json:"refused,omitempty"`
	// Agreed says that another quorate member reported it silent, since it fell silent here.
	Agreed bool `json:"agreed,omitempty"`
	// Others says that another quorate member still hears it.
	Others bool `json:"others,omitempty"`
	// Alone says that no other quorate member has a link to it, so that none has a word on its silence.
	Alone bool `json:"alone,omitempty"`
	// TickAge is the age of its newest tick by the leader's own stamp; -1 where none was applied here.
	TickAge time.Duration `json:"tick_age"`
	Voter   bool          `json:"voter"`
	// Lag is for how long it has lacked entries of the log that the leader has, 0 while it lacks none, and Still for how
	// long it has not taken in a new one. Mute is for how long the leader's raft has had no answer from it; 0 while it
	// answers.
	Lag   time.Duration `json:"lag,omitempty"`
	Still time.Duration `json:"still,omitempty"`
	Mute  time.Duration `json:"mute,omitempty"`
	// Unmuted says that Mute has ended so shortly ago that it may not have had the time to renew its lease.
	Unmuted bool `json:"unmuted,omitempty"`
	// Answers says that it has just answered the leader's raft, whatever becomes of heartbeats.
	Answers bool `json:"answers,omitempty"`
	// Well is for how long nothing has happened to it that would drive a group away.
	Well time.Duration `json:"well,omitempty"`
	// Leaving says that its process is stopping cleanly.
	Leaving bool `json:"leaving,omitempty"`
	// Cleans are the groups, sorted by name, that its daemon is stopping there before it announces itself.
	Cleans []ids.Group `json:"cleans,omitempty"`
	// Cleanup is the stop that has kept it from announcing itself for a long time, or nil.
	Cleanup *BlockedCleanup `json:"cleanup,omitempty"`
	// DiskShort says that its log has little room left on its disk, DiskFull that it has none but its own reserve.
	DiskShort bool `json:"disk_short,omitempty"`
	DiskFull  bool `json:"disk_full,omitempty"`
}

// FenceFact is what the leader knows of one fence.
type FenceFact struct {
	ID uint64 `json:"id"`
	// SinceProof is the time since the leader learned of the newest attempt that read off, or -1.
	SinceProof time.Duration `json:"since_proof"`
	// Began are the ages of the attempts that this leader has begun itself, in its term: nothing was read before.
	Began []AttemptFact `json:"began,omitempty"`
	// SinceEnd is the time since the newest attempt ended, or -1 while none has.
	SinceEnd time.Duration `json:"since_end"`
	// SinceIntent is the time since the leader applied the intent.
	SinceIntent time.Duration `json:"since_intent"`
	// SinceTick is the age, for evidence, of this process's own stamp of the tick of exactly Fence.TickIndex; where it
	// never stamped that one, the time since it first wanted to know. -1, and 0, never end a wait.
	SinceTick time.Duration `json:"since_tick,omitempty"`
	// Heard is the boot of the newest heartbeat that arrived after the intent was applied; "" for none.
	Heard ids.Boot `json:"heard,omitempty"`
	// Expired are the attempts whose deadline, and the life of the BMC session after it, have passed.
	Expired []int `json:"expired,omitempty"`
	// Overdue are the open attempts that need not be waited for: their deadline is over, or their
	// executor is gone. Another attempt may begin beside them.
	Overdue []int `json:"overdue,omitempty"`
}

// AttemptFact is how long ago an attempt was begun.
type AttemptFact struct {
	N   int           `json:"n"`
	Age time.Duration `json:"age"`
}

// BlockedPeerFact is a node that refuses whatever another one says, or that cannot speak with it over TCP though each hears the other: without a
// third that has both, the two are no majority.
type BlockedPeerFact struct {
	Node ids.Node `json:"node"`
	To   ids.Node `json:"to"`
	TCP  bool     `json:"tcp,omitempty"` // neither reaches the other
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

// RevokeFact is how long ago the leader applied the revoke of a group.
type RevokeFact struct {
	Group ids.Group     `json:"group"`
	Age   time.Duration `json:"age"`
}

// FailureFact is how long ago the leader applied the newest failure of a group on a node, that of a log index.
type FailureFact struct {
	Entry uint64        `json:"entry"`
	Age   time.Duration `json:"age"`
}

// Op is one thing to be done: the command to propose. Key is stable: while an op of that key is on its
// way it is not proposed again.
type Op struct {
	Key string
	Cmd state.Command
}

// Verdict is what is true of one node with respect to one group.
type Verdict struct {
	Node ids.Node `json:"node"`
	// Is is owner, chosen, eligible or excluded.
	Is     string        `json:"is"`
	Reason reason.Reason `json:"reason"`
}

// GroupView is one group as the plan sees it.
type GroupView struct {
	Name ids.Group `json:"name"`
	// State is running, starting, stopping, stopped, held or failed.
	State  string        `json:"state"`
	Reason reason.Reason `json:"reason"`
	Nodes  []Verdict     `json:"nodes"`
}

// FailoverTarget is the node that gets the group once its owner is proven dead, or "".
func (g GroupView) FailoverTarget() ids.Node {
	for _, x := range g.Nodes {
		if x.Reason.Code == reason.NextAfterFence {
			return x.Node
		}
	}
	return ""
}

// NodeView is one node as the plan sees it.
type NodeView struct {
	Name ids.Node `json:"name"`
	// State is online, joining, lost, fencing, fenced or left.
	State  string        `json:"state"`
	Reason reason.Reason `json:"reason"`
}

// Condition is something an operator should know; the most damaging comes first.
type Condition struct {
	Subject string        `json:"subject"`
	Reason  reason.Reason `json:"reason"`
}

// Plan is one decision: what to do, and how everything stands and why.
type Plan struct {
	Ops        []Op
	Nodes      []NodeView
	Groups     []GroupView
	Conditions []Condition
	// Next is who gets each group that Ops revoke although it is well where it is.
	Next map[ids.Group]ids.Node
	// Yield says that the leader itself is to be fenced: another has to lead, since nobody condemns itself.
	Yield bool
}

// Timing of the fence ladder.
const (
	// AttemptDeadline is how long one power attempt may take.
	AttemptDeadline = 15 * time.Second
	// maxAttemptDeadline is how long one may take at a device that was too slow for that.
	maxAttemptDeadline = time.Minute
	// BMCSessionLifetime is how long a BMC may keep acting on a session that was given up: 60 s is the
	// session inactivity timeout of IPMI 2.0 section 6.12.15.
	BMCSessionLifetime = 63 * time.Second
	// minFenceBackoff and maxFenceBackoff bound the pause between two attempts.
	minFenceBackoff = 1 * time.Second
	maxFenceBackoff = 30 * time.Second
)

// Decide is the whole planner, as stages that each return a new value: how the nodes are, what must be
// fenced, what must be released, where the rest belongs.
func Decide(s state.State, f Facts) Plan {
	f = sortFacts(f)
	p, v, placements := decideOps(s, f)
	p.Nodes = v.export(f)
	p.Groups = groupViews(s, f, v, placements)
	for i := range p.Nodes {
		x := v.get(p.Nodes[i].Name)
		if fe := s.OpenFence(x.node.Name, x.node.Up.Boot); fe != nil {
			p.Nodes[i].Reason = fenceWaitReason(s, f, v, fe)
		}
	}
	p.Conditions = slices.Concat(divergenceConditions(f), collectConditions(s, f, v, p.Groups), voteConditions(f), startBlockerConditions(f))
	return p
}

// decideOps is the part of a decision that does something: all of it that a forecast needs on its way.
func decideOps(s state.State, f Facts) (Plan, nodeViews, []placement) {
	v := assessNodes(s, f)
	p := Plan{Ops: slices.Concat(expiryOps(s, f), quarantineOps(s))}
	p.Ops = append(p.Ops, dropOpsIfDiverged(&s, f, fenceOps(s, f, v))...)
	v.markForFencing(p.Ops)
	if x := v.get(f.Self); x != nil {
		p.Yield = len(fenceIntentOps(s, f, v, *x)) > 0 || mustYieldForPowerOff(s, v, x)
	}
	p.Ops = append(p.Ops, dropOpsIfDiverged(&s, f, lapseOps(s, f, v))...)
	placements := computePlacements(s, f, v)
	p.Ops = append(p.Ops, revokeOps(placements)...)
	p.Next = switchoverTargets(placements)
	p.Ops = append(p.Ops, grantOps(s, placements)...)
	return p, v, placements
}

// sortFacts sorts the facts, so that the order in which they were collected does not matter.
func sortFacts(f Facts) Facts {
	f.Nodes = sortedBy(f.Nodes, func(n NodeFact) string { return string(n.Name) })
	f.Devices = sortedBy(f.Devices, func(d DeviceFact) string {
		return string(d.Node) + "/" + d.Device + "/" + string(d.Executor)
	})
	f.Reach = sortedBy(f.Reach, func(r ReachFact) string { return string(r.Node) })
	f.Ahead = sortedBy(f.Ahead, func(a PingLeadFact) string { return string(a.Node) + "/" + string(a.Than) })
	f.Revokes = sortedBy(f.Revokes, func(r RevokeFact) string { return string(r.Group) })
	f.Lapses = sortedBy(f.Lapses, func(l LapseFact) string { return string(l.Group) })
	f.Diverged = sortedBy(f.Diverged, func(d Divergence) string { return string(d.Node) })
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

func (f Facts) node(n ids.Node) (NodeFact, bool) {
	for _, x := range f.Nodes {
		if x.Name == n {
			return x, true
		}
	}
	return NodeFact{Name: n, TickAge: -1}, false
}

func (f Facts) fence(id uint64) FenceFact {
	for _, x := range f.Fences {
		if x.ID == id {
			return x
		}
	}
	return FenceFact{ID: id, SinceProof: -1, SinceEnd: -1}
}
