package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ReplicaReport is the word of a node on its own copy of a resource.
type ReplicaReport struct {
	Resource ids.Resource `json:"resource"`
	Copy     Copy         `json:"copy"`
}

func (cmd ReplicaReport) apply(c applyContext) Result {
	report := cmd.Copy.Clipped()
	if n := c.s.Node(report.Node); n == nil || n.Up.Boot != report.Boot {
		return refuse(reason.RefusedStale, "node", clip(string(report.Node)))
	}
	if !slices.Contains([]CopyState{CopyReady, CopyBusy, CopyFailed, CopyLost, CopyStopped}, report.Is) {
		return refuse(reason.RefusedUnknown, "what", "replica state", "name", clip(string(report.Is)))
	}
	if report.Position.Known() && !c.formatEnabled(9) {
		return Result{Refused: c.s.TooNewReason("the position of a replica", 9)}
	}
	r := c.mutableReplica(cmd.Resource)
	if r == nil {
		return refuse(reason.RefusedUnknown, "what", "replicated resource", "name", clip(string(cmd.Resource)))
	}
	r.Copies = upsertByNode(r.Copies, report, func(c Copy) ids.Node { return c.Node })
	// The last one stays: its disk may come back, and nobody else has what was on it.
	if report.Is == CopyLost && len(r.Complete) > 1 && slices.Contains(r.Complete, report.Node) {
		c.removeFromSync(r, report.Node, report.Why, 0)
	}
	return Result{}
}

// Clipped is the word as the log keeps it.
func (c Copy) Clipped() Copy {
	c.Why, c.Origin = clip(c.Why), clip(c.Origin)
	return c
}

func (cmd ReplicaReport) describe() string {
	return "report from " + string(cmd.Copy.Node) + " on its replica of " + string(cmd.Resource)
}

// event is nothing: an entry does not know what was before it, so the node itself tells what has changed.
func (cmd ReplicaReport) event(*State, uint64) Event { return Event{} }

// Author is the only node that may say it.
func (cmd ReplicaReport) Author() ids.Node { return cmd.Copy.Node }
