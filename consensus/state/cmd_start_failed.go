package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// StartFailed is an owner's report that a start failed, and that it has stopped all resources again and
// verified that. It releases the group.
type StartFailed struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Why   string          `json:"why"`
	// Resource is the resource that failed to start. It is "" if several failed.
	Resource ids.Resource `json:"resource,omitempty"`
	// At is the value that Group.HeldAt had for the resources that were started.
	At uint64 `json:"at,omitempty"`
}

func (cmd StartFailed) apply(c applyContext) Result {
	// If the group was already running, this was a failed restart in place, which expires with the restart
	// window like the failure that triggered it. If the resources have been reconfigured since the start began,
	// the failure is not counted against the node.
	first, outdated := true, false
	if g := c.s.Group(cmd.Group); g != nil {
		first, outdated = g.Phase == PhaseGranted, c.has(ruleFailuresNameResource) && cmd.At != g.HeldAt
	}
	r := c.applyRelease(cmd.Group, cmd.Inc, cmd.Epoch,
		reason.New(reason.StartFailedHere, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", clip(cmd.Why)))
	if r.OK() && c.s.Group(cmd.Group) != nil && !outdated {
		c.recordFailedStart(cmd, first)
	}
	return r
}

// recordFailedStart counts a failed start against its node. first is false for a restart in place.
func (c applyContext) recordFailedStart(cmd StartFailed, first bool) {
	f := c.recordFailure(cmd.Group, cmd.Inc.Node, cmd.Resource, cmd.Why)
	f.Start, f.Barred, f.Away = f.Start || first, true, true
	// A move is attempted only once, so that a service that runs elsewhere is not stopped repeatedly for
	// further attempts.
	if g := c.mutableGroup(cmd.Group); c.has(ruleMoveTriedOnce) && first && g.MoveTo == cmd.Inc.Node {
		g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
	}
}

func (cmd StartFailed) describe() string { return "failed start of group " + string(cmd.Group) }

func (cmd StartFailed) event(*State, uint64) Event {
	why := reason.New(reason.StartFailedHere, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", cmd.Why)
	return groupEvent(cmd.Group, why, "group %s failed to start on %s: %s", cmd.Group, cmd.Inc.Node, cmd.Why)
}

var _ ownerReport = StartFailed{}

func (cmd StartFailed) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, cmd.At}
}
func (cmd StartFailed) isReflected(*State, *Group) bool { return false }

func (cmd StartFailed) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }
