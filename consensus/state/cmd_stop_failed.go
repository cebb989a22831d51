package state

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// StopFailed is an owner's report that a resource of the group may still be running after a stop, so that the
// node is to be fenced.
type StopFailed struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Why   string          `json:"why"`
	// Down is how long ago the first resource of the group was stopped, or 0 if unknown. It is used only in events.
	Down time.Duration `json:"down,omitempty"`
}

func (cmd StopFailed) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	// No StartFailed follows this report, so a move or a failback would otherwise bring the group straight back.
	if c.has(ruleStuckStartCounts) && c.s.Group(cmd.Group).Phase == PhaseGranted {
		c.recordFailedStart(StartFailed{Group: cmd.Group, Inc: cmd.Inc, Why: cmd.Why}, true)
	}
	g := c.mutableGroup(cmd.Group)
	g.Phase, g.Since = PhaseStopFailed, c.at
	g.Why = reason.New(reason.StopFailed, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", clip(cmd.Why))
	return Result{}
}

func (cmd StopFailed) describe() string { return "failed stop of group " + string(cmd.Group) }

func (cmd StopFailed) event(*State, uint64) Event {
	why := reason.New(reason.StopFailed, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", cmd.Why)
	return groupEvent(cmd.Group, withDowntime(why, cmd.Down), "group %s failed to stop on %s: %s", cmd.Group, cmd.Inc.Node, cmd.Why)
}

var _ ownerReport = StopFailed{}

func (cmd StopFailed) ownership() ownershipRef             { return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, 0} }
func (cmd StopFailed) isReflected(_ *State, g *Group) bool { return g.Phase == PhaseStopFailed }

func (cmd StopFailed) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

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
