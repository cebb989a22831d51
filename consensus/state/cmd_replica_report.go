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

// FormerOwnerStopped is a node's report that nothing runs there any longer under ownerships that have lapsed (rule 31).
type FormerOwnerStopped struct {
	Inc ids.Incarnation `json:"inc"`
	// Epochs identifies the ownerships, in ascending order.
	Epochs []ids.Epoch `json:"epochs"`
}

func (cmd FormerOwnerStopped) apply(c applyContext) Result {
	if cmd.isReflected(c.s, cmd.Inc) {
		return refuse(reason.RefusedStale, "node", clip(string(cmd.Inc.Node)))
	}
	c.forgetFormerOwners(cmd.covers)
	c.reconcileHeldResources()
	return Result{}
}

// covers reports whether the report ends the record f. It stays true for later processes of the boot, so any of them may make it.
func (cmd FormerOwnerStopped) covers(f FormerOwner) bool {
	_, listed := slices.BinarySearch(cmd.Epochs, f.Epoch)
	return listed && f.Owner.SameBoot(cmd.Inc)
}

func (cmd FormerOwnerStopped) describe() string {
	return "report of " + string(cmd.Inc.Node) + " on its former groups"
}

func (cmd FormerOwnerStopped) event(*State, uint64) Event {
	if n := len(cmd.Epochs); n > 1 {
		return nodeEvent(cmd.Inc.Node, "%s has stopped %d groups that had failed over without its report", cmd.Inc.Node, n)
	}
	return nodeEvent(cmd.Inc.Node, "%s has stopped a group that had failed over without its report", cmd.Inc.Node)
}

var _ selfReport = FormerOwnerStopped{}

func (cmd FormerOwnerStopped) reporter(*State) ids.Node { return cmd.Inc.Node }

func (cmd FormerOwnerStopped) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

func (cmd FormerOwnerStopped) isReflected(s *State, _ ids.Incarnation) bool {
	return !slices.ContainsFunc(s.FormerOwners, cmd.covers)
}

// isRedundant may be wrong on a leader that lags behind the reporting node, which then repeats its report.
func (cmd FormerOwnerStopped) isRedundant(s *State) bool { return cmd.isReflected(s, cmd.Inc) }
