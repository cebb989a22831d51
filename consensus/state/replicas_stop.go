package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Precedes reports whether data that ends at p lacks writes from before stop. A history that branched off in an earlier epoch
// lacks them however long it is. An epoch of 0 is unknown.
func (p Position) Precedes(stop Position) bool {
	return p.Offset < stop.Offset || p.Epoch != 0 && p.Epoch < stop.Epoch
}

// recordStop applies a ReplicaSet with a Stop. A position stays valid until an operator accepts a loss, because every later
// primary continues the same history, so an earlier one never replaces it.
func (c applyContext) recordStop(cmd ReplicaSet) Result {
	if !c.has(ruleStopPosition) {
		return Result{Refused: c.s.MissingRuleReason("the position at which a primary stopped", ruleStopPosition)}
	}
	if cmd.Complete || cmd.Node != cmd.Inc.Node {
		return refuse(reason.RefusedLate, "resource", string(cmd.Resource))
	}
	// A running primary has judged the set of this Version, and has not considered a node whose addition is in flight.
	if cmd.Version != 0 && c.has(RuleConfirmedPosition) {
		if cmd.Version != c.s.Replica(cmd.Resource).Version {
			return refuse(reason.RefusedLate, "resource", string(cmd.Resource))
		}
		c.mutableReplica(cmd.Resource).Version = c.index
	}
	if cmd.Stop.Offset > c.s.Replica(cmd.Resource).Stop.Offset {
		c.mutableReplica(cmd.Resource).Stop = cmd.Stop
	}
	return Result{}
}

// ResourceBehindStop returns a resource of g for which node n is still in the in-sync set although it reports CauseBehindStop,
// or "". That happens to the last node of the set.
func (s *State) ResourceBehindStop(g *GroupConfig, n ids.Node) ids.Resource {
	for i := range g.Resources {
		id := g.Resources[i].ID
		if c := s.LatestReplicaReport(id, n); c != nil && c.Cause == CauseBehindStop && slices.Contains(s.Replica(id).Complete, n) {
			return id
		}
	}
	return ""
}

// SwitchoverLoss describes the data of resource r that is lost if its primary moves between two nodes, according to their latest
// reports. It returns "" if nothing is. to is "" if the target is not known.
func (s *State) SwitchoverLoss(r ids.Resource, from, to ids.Node) string {
	if c := s.LatestReplicaReport(r, from); c != nil && c.Unreplicated != "" {
		return c.Unreplicated
	}
	if c := s.LatestReplicaReport(r, to); c != nil && c.Cause == CauseMissingSlots {
		return "the replication slots that " + string(to) + " has not copied yet"
	}
	return ""
}

// UnreplicatedDataNode returns the in-sync node that has data of resource r which no other replica has, or "".
func (s *State) UnreplicatedDataNode(r ids.Resource) ids.Node {
	x := s.Replica(r)
	if x == nil {
		return ""
	}
	i := slices.IndexFunc(x.Complete, func(n ids.Node) bool { return s.SwitchoverLoss(r, n, "") != "" })
	if i < 0 {
		return ""
	}
	return x.Complete[i]
}
