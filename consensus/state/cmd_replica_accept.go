package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ReplicaAccept is an operator's decision to use one node's replicas as the group's data and to lose any writes
// that they lack. Loss must equal the number that [State.DataLoss] returns, which shows that the operator has
// seen what will be lost.
type ReplicaAccept struct {
	Group    ids.Group `json:"group"`
	Node     ids.Node  `json:"node"`
	Loss     uint64    `json:"loss"`
	Operator string    `json:"operator"`
	// Restored names a resource whose data on Node has been replaced by a backup. If Node is its last in-sync node, it
	// could not leave the set, and the command accepts the loss nevertheless.
	Restored ids.Resource `json:"restored,omitempty"`
}

func (cmd ReplicaAccept) apply(c applyContext) Result {
	gc := c.s.Config.Group(cmd.Group)
	if gc == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", clip(string(cmd.Group)))
	}
	if gc.AsyncNode(cmd.Node) != nil {
		return refuse(reason.RefusedNotAllowed, "node", string(cmd.Node), "group", string(cmd.Group),
			"why", "it is under 'async_nodes'; to promote it, see docs/how-to/postgresql-second-site.md")
	}
	if c.s.Node(cmd.Node) == nil || !slices.Contains(gc.Nodes, cmd.Node) {
		return refuse(reason.RefusedNotAllowed, "node", clip(string(cmd.Node)), "group", string(cmd.Group), "why", "it is not in the group's list of nodes")
	}
	for _, r := range gc.Resources {
		if g := c.s.groupOfPromotedResource(r.ID); g != nil {
			return refuse(reason.RefusedOwned, "group", string(g.Name), "owner", string(g.Owner.Node))
		}
	}
	resource, behind := c.s.OutOfSyncResource(gc, cmd.Node)
	if cmd.Restored != "" && !c.has(ruleAcceptRestoredData) {
		return Result{Refused: c.s.MissingRuleReason("the recovery of restored data", ruleAcceptRestoredData)}
	}
	if cmd.Restored == "" && behind == nil {
		cmd.Restored = c.s.ResourceBehindStop(gc, cmd.Node)
	}
	if report := c.s.LatestReplicaReport(cmd.Restored, cmd.Node); gc.Resource(cmd.Restored) != nil && report != nil && report.Is == CopyLost {
		resource = cmd.Restored
	} else if behind == nil || cmd.Restored != "" {
		return refuse(reason.RefusedNoLoss, "node", string(cmd.Node), "group", string(cmd.Group))
	}
	if number, cost := c.s.DataLoss(resource, cmd.Node); number != cmd.Loss {
		return refuse(reason.RefusedLoss, "node", string(cmd.Node), "group", string(cmd.Group), "cost", cost, "loss", itoa(number))
	}
	for _, res := range gc.Resources {
		if res.Copies != Promoted || res.ID != cmd.Restored && slices.Contains(c.s.Replica(res.ID).Complete, cmd.Node) {
			continue
		}
		r := c.mutableReplica(res.ID)
		for _, n := range r.Complete {
			c.removeFromSync(r, n, cmd.Operator+storedLossAccepted, 0)
		}
		c.addToSync(r, cmd.Node)
		r.Accepted, r.Stop = c.index, Position{}
		// The other nodes may be gone or need a new base backup, as at the first start. Only a stated minimum outlasts that.
		r.PeakStandbys = min(r.PeakStandbys, res.MinStandbys)
	}
	return Result{}
}

func (cmd ReplicaAccept) describe() string {
	return "acceptance of data loss in group " + string(cmd.Group)
}

func (cmd ReplicaAccept) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.New(reason.LossAccepted, "operator", cmd.Operator, "loss", itoa(cmd.Loss),
		"group", string(cmd.Group), "node", string(cmd.Node)), "")
}
