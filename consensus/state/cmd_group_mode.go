package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// GroupMode sets what the operator wants of a group. Starting one clears its failures.
type GroupMode struct {
	Group    ids.Group `json:"group"`
	Stopped  bool      `json:"stopped"`
	Operator string    `json:"operator"`
}

func (cmd GroupMode) apply(c ctx) Result {
	g := c.group(cmd.Group)
	if g == nil || c.s.Config.Group(cmd.Group) == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if r := c.mayOrder(g); !r.OK() {
		return r
	}
	if r := c.s.MayRun(g.Name); !r.OK() && !cmd.Stopped {
		return r
	}
	g.setStopped(cmd.Stopped)
	if cmd.Stopped && c.knows(8) {
		g.StoppedBy = clip(cmd.Operator)
	}
	return Result{}
}

// MayRun refuses an order to start or move a group that the cluster file keeps stopped.
func (s *State) MayRun(g ids.Group) Result {
	if line := s.Config.StoppedFor(g); line != "" {
		return refuse(reason.RefusedStartFalse, "name", string(g), "group", string(line))
	}
	return Result{}
}

func (g *Group) setStopped(stopped bool) {
	g.Stopped, g.StoppedBy = stopped, ""
	if !stopped {
		g.Failures, g.Halted, g.HaltedBy = nil, "", ""
	}
}

func (cmd GroupMode) what() string { return "start or stop of group " + string(cmd.Group) }

func (cmd GroupMode) news(*State, uint64) News {
	is := "started"
	if cmd.Stopped {
		is = "stopped"
	}
	return ofGroup(cmd.Group, reason.Reason{}, "group %s will be %s (requested by %s)", cmd.Group, is, cmd.Operator)
}
