package state

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// DrainRequestTimeout is how long a drain that has not been completed lasts unless its requester renews it.
const DrainRequestTimeout = time.Minute

// Drain is the drain lock, which is the right of one node to go down (rule 26). The zero value means that no node
// holds the lock.
type Drain struct {
	Node ids.Node `json:"node"`
	// Entry is the log index at which the node acquired the lock. At is the proposer's wall-clock time of that
	// entry in Unix milliseconds, for display only.
	Entry    uint64 `json:"entry"`
	At       int64  `json:"at"`
	Operator string `json:"operator"`
	// Keep is set if the node's return does not release the lock.
	Keep bool `json:"keep,omitempty"`
	// AllowDown lists the groups that the operator allows to be down while the node is drained, sorted by name.
	AllowDown []ids.Group `json:"allow_down,omitempty"`
	// Pending is the time limit of a drain whose requester has not been notified that the node may go down, and
	// is zero afterward. It ends a drain whose requester has disappeared.
	Pending OverrideExpiry `json:"pending,omitzero"`
	// SuspendedFor names the group for which the drain was suspended, because no other node could run it. The node
	// then keeps the lock, but may own groups.
	SuspendedFor ids.Group `json:"suspended_for,omitempty"`
	// Returned is set if the node has rebooted, or has shut down and started again, since the drain was completed.
	// It is never set together with Keep.
	Returned bool `json:"returned,omitempty"`
}

// IsZero reports whether no node holds the lock.
func (d Drain) IsZero() bool { return d.Node == "" }

// IsCompleted reports whether a requester may have been notified that the node can go down.
func (d Drain) IsCompleted() bool { return !d.IsZero() && d.Pending.IsZero() }

// Excludes reports whether the drain keeps groups off node n.
func (d Drain) Excludes(n ids.Node) bool { return !d.IsZero() && d.Node == n && d.SuspendedFor == "" }

// HeldReason returns the reason why no other node may go down.
func (d Drain) HeldReason() reason.Reason {
	return reason.New(reason.DrainHeld, "node", string(d.Node), "since", d.Since(), "operator", d.Operator)
}

// Since returns the time at which the node acquired the lock, for display.
func (d Drain) Since() string { return time.UnixMilli(d.At).UTC().Format("2006-01-02 15:04:05 UTC") }

// IsDrained reports whether node n holds the drain lock, has permission to go down, and owns no group.
func (s *State) IsDrained(n ids.Node) bool {
	return s.Drain.Excludes(n) && s.Drain.IsCompleted() && len(s.OwningBoots(n)) == 0
}

// StopObstacle returns the reason why node n must not go down whatever its groups and the other nodes do, or the
// zero Reason.
func (s *State) StopObstacle(n ids.Node) reason.Reason {
	node := s.Node(n)
	switch {
	case node == nil:
		return reason.New(reason.RefusedUnknown, "what", "node", "name", clip(string(n)))
	case !s.Drain.IsZero() && s.Drain.Node != n:
		return s.Drain.HeldReason()
	}
	if r := s.NodeRestrictions(node).Forbidding(ActManage).First(); r != Unrestricted {
		return r.refusal("", n)
	}
	for i := range s.Fences {
		if f := &s.Fences[i]; f.IsOpen() || slices.ContainsFunc(f.Attempts, Attempt.MayStillPowerOff) {
			return reason.New(reason.UnsafeFencing, "node", string(f.Target.Node))
		}
	}
	return reason.Reason{}
}

// checkSurvivors refuses unless the log agrees that the cluster can do without the command's node. The Raft
// configuration is not part of the state, so it requires half of the possible voters, rounded up. That is the quorum
// of the largest set of voters that rule 23 allows, and in a two-node cluster it is the peer.
func (c applyContext) checkSurvivors(cmd NodeDrain, allowDown []ids.Group) Result {
	if why := c.s.StopObstacle(cmd.Node); !why.IsZero() {
		return Result{Refused: why}
	}
	if cmd.Revision != c.s.Revision {
		return refuse(reason.RefusedRevision, "have", itoa(c.s.Revision), "want", itoa(cmd.Revision))
	}
	var survivors []*Node
	for _, inc := range cmd.Survivors {
		n := c.s.Node(inc.Node)
		if !c.requireCurrent(inc).OK() || n.Leaving {
			return refuse(reason.UnsafeUnconfirmed, "node", clip(string(inc.Node)), "why", "it has stopped or restarted in the meantime")
		}
		if inc.Node != cmd.Node && n.Role != ReplicaOnly && !slices.Contains(survivors, n) {
			survivors = append(survivors, n)
		}
	}
	if total := c.s.CountPossibleVoters(); total > 1 && 2*len(survivors) < total {
		return refuse(reason.UnsafeQuorum, "node", string(cmd.Node), "left", itoa(uint64(len(survivors))), "voters", itoa(uint64(total)),
			"why", "too few nodes are online")
	}
	for i := range c.s.Groups {
		g, gc := &c.s.Groups[i], c.s.Config.Group(c.s.Groups[i].Name)
		if g.Owner.Node != cmd.Node || gc == nil || g.Stopped || slices.Contains(allowDown, g.Name) {
			continue
		}
		if !slices.ContainsFunc(survivors, func(n *Node) bool { return c.s.couldTakeOver(n, g, gc) }) {
			return refuse(reason.UnsafeGroup, "node", string(cmd.Node), "group", string(g.Name), "why", "no other node is eligible to run it")
		}
	}
	return Result{}
}

// couldTakeOver reports whether the log allows node n to own group g, apart from constraints between groups.
func (s *State) couldTakeOver(n *Node, g *Group, gc *GroupConfig) bool {
	_, lacks := s.OutOfSyncResource(gc, n.Name)
	return n.Role == Member && slices.Contains(gc.Nodes, n.Name) && !s.Restrictions(n, g).Forbids(ActGrant) && lacks == nil
}

// recordReturnFromDrain notes that the holder of the drain lock has been down. previous is the node before its
// announcement from the given boot. A daemon that crashes or reloads does not report a shutdown, so the lock
// stays with a node that has yet to reboot.
func (c applyContext) recordReturnFromDrain(previous *Node, boot ids.Boot) {
	if d := &c.s.Drain; d.Node == previous.Name && d.IsCompleted() && !d.Keep && (previous.Leaving || previous.Up.Boot != boot) {
		d.Returned = true
	}
}

// releaseDrainOf releases the drain lock if node n holds it.
func (c applyContext) releaseDrainOf(n ids.Node) {
	if c.s.Drain.Node == n {
		c.s.Drain = Drain{}
	}
}

// checkDrain checks the invariants of the drain lock.
func checkDrain(s *State, violate func(rule, f string, a ...any)) {
	d := s.Drain
	switch {
	case d.IsZero():
	case !s.Has(ruleDrain):
		violate("format", "the drain of %s requires format 9", d.Node)
	case s.Node(d.Node) == nil || d.Entry == 0 || d.Entry > s.Index:
		violate("rule 26", "the drain lock of entry %d is held by %s, which is not a node at index %d", d.Entry, d.Node, s.Index)
	case d.Returned && (d.Keep || !d.IsCompleted()):
		violate("rule 26", "%s has returned from a drain that is kept or was not completed", d.Node)
	}
}

// checkStepDrain checks that the drain lock passes to another node only through a release, that a completed drain
// ends only by an operator's command or the node's return, and that a drained node gets no group (rule 26).
func checkStepDrain(old, new *State, cmd Command, violate func(rule, f string, a ...any)) {
	was, now := old.Drain, new.Drain
	switch {
	case was.IsZero():
		return
	case !now.IsZero() && (now.Node != was.Node || now.Entry != was.Entry):
		violate("rule 26", "the drain lock went from %s to %s without a release", was.Node, now.Node)
	case was.IsCompleted() && !now.IsCompleted() && !was.Returned && !isOperatorRelease(cmd):
		violate("rule 26", "%s lost the drain lock by %T before it returned", was.Node, cmd)
	case !was.IsCompleted() && now.IsCompleted() && len(new.OwningBoots(now.Node)) > 0:
		violate("rule 26", "the drain of %s was completed while it owns a group", now.Node)
	}
	for i := range new.Groups {
		g := &new.Groups[i]
		if o := old.groupAt(i, g.Name); was.Excludes(g.Owner.Node) && (o == nil || o.Epoch != g.Epoch) {
			violate("rule 26", "group %s was granted to %s, which is drained", g.Name, was.Node)
		}
	}
}

// isOperatorRelease reports whether cmd is one with which an operator may release the drain lock.
func isOperatorRelease(cmd Command) bool {
	switch cmd := cmd.(type) {
	case NodeDrain:
		return cmd.Step == DrainRelease
	case NodeMode:
		return !cmd.Standby
	case NodeRemove:
		return true
	}
	return false
}

// drainTime returns Timing.Drain if any resource that the groups' owners may be running needs it, and 0
// otherwise (rule 11).
func (c applyContext) drainTime(groups []ids.Group) time.Duration {
	for _, name := range groups {
		g := c.s.Group(name)
		for _, r := range slices.Concat(g.Held, g.Dropped) {
			exempt := c.has(ruleNoDrainForOwnCopy) && r.ToleratesLateWrites()
			if r.NeedsDrain() && !exempt {
				return c.s.Config.Timing.Drain
			}
		}
	}
	return 0
}

// ToleratesLateWrites reports whether the resource holds data, but loses nothing if its next owner starts while writes of
// the previous one are still in flight. That is true of synchronous PostgreSQL: each node has its own storage, and a write
// that has not reached every in-sync standby has not been acknowledged.
func (r ResourceConfig) ToleratesLateWrites() bool { return r.IsSynchronousPostgreSQL() }

// IsSynchronousPostgreSQL reports whether r is a postgresql resource with 'max_loss: 0'. The answer is derived from the options,
// because a new field would change the definition of every existing database, and thereby restart it.
func (r ResourceConfig) IsSynchronousPostgreSQL() bool {
	if r.Copies != Promoted || r.Kind() != "postgresql" {
		return false
	}
	var options struct {
		MaxLoss int64 `json:"max_loss"`
	}
	err := json.Unmarshal(r.Other.Options, &options)
	return err == nil && options.MaxLoss == 0
}
