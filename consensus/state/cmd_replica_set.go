package state

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ReplicaSet is an owner's report that another node has every acknowledged write, or may lack some from now on (rule
// 24). A primary that lost its disk and has recovered all data can also add itself.
type ReplicaSet struct {
	Resource ids.Resource    `json:"resource"`
	Inc      ids.Incarnation `json:"inc"`
	Epoch    ids.Epoch       `json:"epoch"`
	Node     ids.Node        `json:"node"`
	// Complete adds the node to the in-sync set, and its absence removes the node. An addition requires that
	// the set still has the Version that the owner read before it checked the replica, so that a delayed report
	// cannot undo a newer one.
	Complete bool   `json:"complete,omitempty"`
	Version  uint64 `json:"version,omitempty"`
	// Why is the reason for a removal, and Bytes is a lower bound on the data that the node lacks.
	Why   string `json:"why,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	// Stop, if it is known, makes the entry record Replica.Stop instead of changing the set. Node is then the owner.
	// Like a removal, such an entry delays the release of the group. A primary that is still running also sets Version,
	// which is then checked and increased as for an addition (format 11).
	Stop Position `json:"stop,omitzero"`
}

func (cmd ReplicaSet) apply(c applyContext) Result {
	g := c.s.groupOfPromotedResource(cmd.Resource)
	if g == nil {
		return refuse(reason.RefusedUnknown, "what", "promoted resource", "name", clip(string(cmd.Resource)))
	}
	if r := c.requireOwner(g.Name, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	// An owner that is about to be powered off must not become the only in-sync replica.
	if c.s.IsMarkedForFencing(cmd.Inc.Node, cmd.Inc.Boot) {
		return refuse(reason.RefusedFenced, "node", string(cmd.Inc.Node))
	}
	// A deposed owner would remove the standbys that detach from it, and then no node could take over.
	if g.LapseAt != 0 {
		return refuse(reason.RefusedNotOwner, "node", string(cmd.Inc.Node), "group", string(g.Name), "epoch", itoa(uint64(cmd.Epoch)))
	}
	if cmd.Stop.Known() {
		return c.recordStop(cmd)
	}
	addsSelf := cmd.Complete && cmd.Node == cmd.Inc.Node && c.has(ruleOwnerRejoinsInSyncSet)
	if c.s.Node(cmd.Node) == nil || cmd.Node == cmd.Inc.Node && !addsSelf {
		return refuse(reason.RefusedUnknown, "what", "other node", "name", clip(string(cmd.Node)))
	}
	if cmd.Complete && !addsSelf && c.has(ruleOnlyListedNodesJoinSync) && !c.s.listsNodeFor(cmd.Resource, cmd.Node) {
		return refuse(reason.RefusedLate, "resource", string(cmd.Resource))
	}
	r := c.mutableReplica(cmd.Resource)
	others := slices.ContainsFunc(r.Complete, func(n ids.Node) bool { return n != cmd.Node })
	switch {
	case cmd.Complete && (cmd.Version != r.Version || !addsSelf && !slices.Contains(r.Complete, cmd.Inc.Node)):
		return refuse(reason.RefusedLate, "resource", string(cmd.Resource))
	case cmd.Complete:
		c.addToSync(r, cmd.Node)
	case !others:
		return refuse(reason.RefusedOpen, "what", "the in-sync replicas of "+string(cmd.Resource), "why", "only "+string(cmd.Node)+" has all of the data")
	default:
		c.removeFromSync(r, cmd.Node, cmd.Why, cmd.Bytes)
	}
	return Result{}
}

// listsNodeFor reports whether the configuration lists node n for the group of resource r.
func (s *State) listsNodeFor(r ids.Resource, n ids.Node) bool {
	gc := s.Config.Group(s.GroupOf(r))
	return gc != nil && slices.Contains(gc.Nodes, n)
}

func (cmd ReplicaSet) describe() string {
	return "report from " + string(cmd.Inc.Node) + " on the replica of " + string(cmd.Resource) + " on " + string(cmd.Node)
}

func (cmd ReplicaSet) event(s *State, index uint64) Event {
	g := s.GroupOf(cmd.Resource)
	switch b := s.Replica(cmd.Resource).OutOfSyncRecord(cmd.Node); {
	case cmd.Complete:
		return groupEvent(g, reason.New(reason.CopyComplete, "node", string(cmd.Node), "resource", string(cmd.Resource)), "")
	case b.Since == index:
		return groupEvent(g, b.Reason(g, cmd.Resource), "")
	}
	return Event{}
}

// Author returns the only node that may submit the command.
func (cmd ReplicaSet) Author() ids.Node { return cmd.Inc.Node }

// storedLossAccepted follows the operator's name in Behind.Why. It is part of the replicated state and cannot be reworded.
const storedLossAccepted = " gave its newer writes up"

// Cause returns Why in the wording that is used for display.
func (b OutOfSyncNode) Cause() string {
	if operator, ok := strings.CutSuffix(b.Why, storedLossAccepted); ok {
		return operator + " accepted the loss of its newer writes"
	}
	return b.Why
}

// Reason returns a reason that explains why the node cannot take over group g, whose resource r is out of sync
// there.
func (b OutOfSyncNode) Reason(g ids.Group, r ids.Resource) reason.Reason {
	why := b.Cause()
	if why == "" {
		why = "its replica has not been in sync since the node joined the group"
	}
	return reason.New(reason.CopyBehind, "node", string(b.Node), "group", string(g), "resource", string(r), "why", why)
}
