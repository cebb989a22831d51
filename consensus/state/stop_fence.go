package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// The values of GroupConfig.OnStopFail, which determines the response to a failed stop. By default, at most one
// node is fenced for the group, and none if that would leave another group without a node.
const (
	OnStopFailFence = "fence" // fence the node every time
	OnStopFailBlock = "block" // leave the group in place until an operator stops it
)

// StopFence records the fence that a failed stop of a group caused. The group causes no second fence until one
// of its stops succeeds or its configuration changes, because a group that cannot be stopped on one node is
// unlikely to stop on the next.
type StopFence struct {
	Fence uint64   `json:"fence"` // the fence's ID
	Node  ids.Node `json:"node"`
	Why   string   `json:"why"`
}

// IsForGroupFailure reports whether a failed stop, or the policy "on_fail: fence", was the reason for the fence.
func (f *Fence) IsForGroupFailure() bool {
	return f.Reason.Code == reason.StopFailed || f.Reason.Code == reason.FailedFence
}

// markFencedByOwnFailure sets g.Fenced if g's own failed stop, or its "on_fail: fence" policy, was the reason for the
// confirmed fence f.
func (c applyContext) markFencedByOwnFailure(f *Fence, g *Group) {
	if !c.has(ruleStopFailurePolicy) || !f.IsForGroupFailure() || f.Reason.Get("group") != string(g.Name) {
		return
	}
	g.StopFence = &StopFence{Fence: f.ID, Node: f.Target.Node, Why: clip(f.Reason.Get("why"))}
}
