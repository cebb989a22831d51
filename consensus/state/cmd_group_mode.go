package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// GroupMode records an operator's request to stop or start a group. Starting a group clears its failures.
type GroupMode struct {
	Group    ids.Group `json:"group"`
	Stopped  bool      `json:"stopped"`
	Operator string    `json:"operator"`
}

func (cmd GroupMode) apply(c applyContext) Result {
	g := c.mutableGroup(cmd.Group)
	if g == nil || c.s.Config.Group(cmd.Group) == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if r := c.requireControllable(g); !r.OK() {
		return r
	}
	if r := c.s.CheckStartAllowed(g.Name); !r.OK() && !cmd.Stopped {
		return r
	}
	g.setStopped(cmd.Stopped)
	if cmd.Stopped && c.has(ruleStoppedByConfig) {
		g.StoppedBy = clip(cmd.Operator)
	}
	return Result{}
}

// CheckStartAllowed returns a refusal if the cluster configuration keeps group g stopped, in which case an
// operator may not start, restart or move it.
func (s *State) CheckStartAllowed(g ids.Group) Result {
	if disabledBy := s.Config.StartDisabledBy(g); disabledBy != "" {
		return refuse(reason.RefusedStartFalse, "name", string(g), "group", string(disabledBy))
	}
	return Result{}
}

func (g *Group) setStopped(stopped bool) {
	g.Stopped, g.StoppedBy = stopped, ""
	if !stopped {
		g.Failures, g.Halted, g.HaltedBy = nil, "", ""
	}
}

func (cmd GroupMode) describe() string { return "start or stop of group " + string(cmd.Group) }

func (cmd GroupMode) event(*State, uint64) Event {
	status := "started"
	if cmd.Stopped {
		status = "stopped"
	}
	return groupEvent(cmd.Group, reason.Reason{}, "group %s will be %s (requested by %s)", cmd.Group, status, cmd.Operator)
}
