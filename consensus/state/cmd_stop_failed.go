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
