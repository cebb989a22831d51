package state

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// MonitorFailed is an owner's report that a running resource failed its health check. Apply decides the
// response from the resource's OnFail setting and the group's restart limit.
type MonitorFailed struct {
	Group    ids.Group       `json:"group"`
	Inc      ids.Incarnation `json:"inc"`
	Epoch    ids.Epoch       `json:"epoch"`
	Resource ids.Resource    `json:"resource"`
	Why      string          `json:"why"`
	// N numbers the reports of one epoch from 1, so that a repeated report is counted once. The value 0 means
	// the next number.
	N uint64 `json:"n,omitempty"`
	// Ago is how long the resource had already been failing, if picket did not act on the failure at first.
	// Otherwise it is 0.
	Ago time.Duration `json:"ago,omitempty"`
}

// apply counts the failure and selects the response: restart the resource in place, revoke the group, or have
// its owner fenced. The planner decides where the group starts next.
func (cmd MonitorFailed) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.s.Group(cmd.Group)
	if (g.Phase != PhaseStarted && g.Phase != PhaseGranted) || (cmd.N != 0 && cmd.N <= g.MonitorSeen) {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	if r := c.requireManaged(g); !r.OK() {
		return r
	}
	policy := g.OnFail(cmd.Resource)
	if policy == OnFailIgnore {
		return refuse(reason.RefusedNotAllowed, "node", string(cmd.Inc.Node), "group", string(cmd.Group),
			"why", "on_fail of "+clip(string(cmd.Resource))+" is ignore")
	}
	limit := c.s.Config.Group(cmd.Group).RestartLimit()
	args := []string{"resource", clip(string(cmd.Resource)), "node", string(cmd.Inc.Node),
		"group", string(cmd.Group), "why", clip(cmd.Why)}
	f := c.recordFailure(cmd.Group, cmd.Inc.Node, cmd.Resource, cmd.Why)
	g = c.s.Group(cmd.Group) // recordFailure has cloned the groups, so g may be modified.
	g.MonitorSeen = max(g.MonitorSeen+1, cmd.N)
	f.Barred = f.Barred || f.RecentCount() > limit.Count
	if policy == OnFailRestart && !f.Barred {
		g.Restart, g.RestartAt = cmd.Resource, c.index
		return Result{}
	}
	f.Away = true
	g.Since, g.Why = c.at, reason.New(reason.MonitorFailed, args...)
	if policy == OnFailFence && g.StopFence == nil { // A group may cause one node to be fenced, but not the next one as well.
		g.Phase, g.Why = PhaseStopFailed, reason.New(reason.FailedFence, args...)
		return Result{}
	}
	if policy == OnFailStop {
		// Nodes compare a hash of their state across versions, so this text must not depend on the reason
		// catalogue.
		g.Halted = "resource " + g.Why.Get("resource") + " failed on " + g.Why.Get("node") + ": " + g.Why.Get("why")
		if c.has(ruleFailuresNameResource) {
			g.HaltedBy = cmd.Resource
		}
	}
	g.Phase, g.RevokeAt, g.RevokeFor = PhaseRevoked, c.index, g.HeldStop
	return Result{}
}

func (cmd MonitorFailed) describe() string {
	return "failed health check of group " + string(cmd.Group)
}

// event also describes the response to the failure.
func (cmd MonitorFailed) event(s *State, index uint64) Event {
	then := ""
	if g := s.Group(cmd.Group); g != nil && g.Epoch == cmd.Epoch {
		switch {
		case g.RestartAt == index:
			then = "; it will be restarted there"
		case g.Phase == PhaseStopFailed:
			then = "; the node will be fenced"
		case g.Halted != "":
			then = "; the group is stopped until a cleanup"
		}
	}
	why := reason.New(reason.MonitorFailed, "resource", string(cmd.Resource), "node", string(cmd.Inc.Node),
		"group", string(cmd.Group), "why", cmd.Why)
	if cmd.Ago > 0 {
		why.Args = append(why.Args, reason.Arg{Key: "ago", Value: cmd.Ago.String()})
	}
	return groupEvent(cmd.Group, why, "resource %s of group %s failed on %s: %s%s", cmd.Resource, cmd.Group,
		cmd.Inc.Node, cmd.Why, then)
}

var _ ownerReport = MonitorFailed{}

func (cmd MonitorFailed) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, 0}
}

func (cmd MonitorFailed) isReflected(s *State, g *Group) bool {
	return (g.Phase != PhaseGranted && g.Phase != PhaseStarted) || s.IsUnmanaged(g) || (cmd.N != 0 && g.MonitorSeen >= cmd.N)
}

func (cmd MonitorFailed) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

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
