package state

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// StopFailed says that something of the group may still run: the node is to be fenced.
type StopFailed struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Why   string          `json:"why"`
	// Down is how long ago the first resource of the group was stopped, or 0 if unknown. It is only reported (format 9).
	Down time.Duration `json:"down,omitempty"`
}

func (cmd StopFailed) apply(c ctx) Result {
	if r := c.owns(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.group(cmd.Group)
	g.Phase, g.Since = PhaseStopFailed, c.at
	g.Why = reason.New(reason.StopFailed, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", clip(cmd.Why))
	return Result{}
}

func (cmd StopFailed) what() string { return "failed stop of group " + string(cmd.Group) }

func (cmd StopFailed) news(*State, uint64) News {
	why := reason.New(reason.StopFailed, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", cmd.Why)
	return ofGroup(cmd.Group, withDowntime(why, cmd.Down), "group %s failed to stop on %s: %s", cmd.Group, cmd.Inc.Node, cmd.Why)
}

var _ ofOwner = StopFailed{}

func (cmd StopFailed) word() word                    { return word{cmd.Group, cmd.Inc, cmd.Epoch, 0} }
func (cmd StopFailed) shown(_ *State, g *Group) bool { return g.Phase == PhaseStopFailed }

func (cmd StopFailed) by(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }
