package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ReplicaReport is a node's report on its own replica of a resource.
type ReplicaReport struct {
	Resource ids.Resource `json:"resource"`
	Copy     Copy         `json:"copy"`
}

func (cmd ReplicaReport) apply(c applyContext) Result {
	report := cmd.Copy.Clipped()
	if report.Detached != 0 && !c.has(ruleFencingByReplication) {
		return Result{Refused: c.s.MissingRuleReason("proof: replication", ruleFencingByReplication)}
	}
	if n := c.s.Node(report.Node); n == nil || n.Up.Boot != report.Boot {
		return refuse(reason.RefusedStale, "node", clip(string(report.Node)))
	}
	if !slices.Contains([]CopyState{CopyReady, CopyBusy, CopyFailed, CopyLost, CopyStopped}, report.Is) {
		return refuse(reason.RefusedUnknown, "what", "replica state", "name", clip(string(report.Is)))
	}
	if report.Position.Known() && !c.has(ruleReplicaPosition) {
		return Result{Refused: c.s.MissingRuleReason("the position of a replica", ruleReplicaPosition)}
	}
	if report.Cause != "" && !c.has(ruleReplicaCauses) {
		return Result{Refused: c.s.MissingRuleReason("the cause of a replica's state", ruleReplicaCauses)}
	}
	if report.Async != (AsyncProgress{}) && !c.has(ruleAsyncNodes) {
		return Result{Refused: c.s.MissingRuleReason("async_nodes", ruleAsyncNodes)}
	}
	if report.Unreplicated != "" && !c.has(RuleUnreplicatedData) {
		return Result{Refused: c.s.MissingRuleReason("the report of unreplicated data", RuleUnreplicatedData)}
	}
	if report.Stalled != "" && !c.has(RuleStalledStandbys) {
		return Result{Refused: c.s.MissingRuleReason("the report of stalled standbys", RuleStalledStandbys)}
	}
	r := c.mutableReplica(cmd.Resource)
	if r == nil {
		return refuse(reason.RefusedUnknown, "what", "replicated resource", "name", clip(string(cmd.Resource)))
	}
	r.Copies = upsertByNode(r.Copies, report, func(c Copy) ids.Node { return c.Node })
	// The last in-sync replica stays in the set, because its disk may return and no other node has its data.
	if report.Is == CopyLost && len(r.Complete) > 1 && slices.Contains(r.Complete, report.Node) {
		c.removeFromSync(r, report.Node, report.Why, 0)
		i := slices.IndexFunc(r.Behind, func(b OutOfSyncNode) bool { return b.Node == report.Node })
		r.Behind[i].Restored = report.Cause == CauseBehindStop
	}
	return Result{}
}

// Clipped returns c with its strings truncated as they are in the state.
func (c Copy) Clipped() Copy {
	c.Why, c.Origin, c.Cause = clip(c.Why), clip(c.Origin), CopyCause(clip(string(c.Cause)))
	c.Unreplicated, c.Stalled = clip(c.Unreplicated), clip(c.Stalled)
	return c
}

func (cmd ReplicaReport) describe() string {
	return "report from " + string(cmd.Copy.Node) + " on its replica of " + string(cmd.Resource)
}

// event returns no event. The previous status is not available here, so the reporting node logs the change
// itself.
func (cmd ReplicaReport) event(*State, uint64) Event { return Event{} }

// Author returns the only node that may submit the command.
func (cmd ReplicaReport) Author() ids.Node { return cmd.Copy.Node }
