package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Started is an owner's report that all resources of the group are running, after the first start or after a
// restart in place.
type Started struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	// Restart is the log index of the restart request that was completed, or 0 for the first start.
	Restart uint64 `json:"restart,omitempty"`
}

func (cmd Started) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.mutableGroup(cmd.Group)
	if c.has(ruleRestartEnd) && cmd.Restart != 0 && g.Phase == PhaseStarted && g.RestartAt == cmd.Restart {
		g.Restart, g.RestartAt, g.Since = "", 0, c.at
		c.forgetCoverage(g)
		c.recordStart(g)
		return Result{}
	}
	if g.Phase != PhaseGranted || cmd.Restart != 0 {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	g.Phase, g.Since = PhaseStarted, c.at
	c.recordStart(g)
	c.clearExclusion(g)
	gc, isAdoption := c.s.Config.Group(cmd.Group), g.Why.Code == reason.RanAlready
	if g.MoveTo == cmd.Inc.Node && gc != nil && !c.s.keepsCompletedMove(gc, g.MoveTo, isAdoption) && g.MoveTerm.IsZero() {
		g.MoveTo = "" // A completed move leaves no constraint behind.
	}
	return Result{}
}

func (cmd Started) describe() string { return "start of group " + string(cmd.Group) }

func (cmd Started) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.New(reason.GroupRuns, "group", string(cmd.Group), "node", string(cmd.Inc.Node)), "")
}

var _ ownerReport = Started{}

func (cmd Started) affectedGroup() ids.Group { return cmd.Group }
func (cmd Started) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, cmd.Restart}
}

func (cmd Started) isReflected(_ *State, g *Group) bool {
	if cmd.Restart != 0 {
		return g.Phase != PhaseStarted || g.RestartAt != cmd.Restart
	}
	return g.Phase != PhaseGranted
}

func (cmd Started) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }
