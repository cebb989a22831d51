package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Cleanup clears the failure history of a group, as well as its move and its bans.
type Cleanup struct {
	Group    ids.Group `json:"group"`
	Operator string    `json:"operator"`
}

func (cmd Cleanup) apply(c applyContext) Result {
	g := c.mutableGroup(cmd.Group)
	if g == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	g.clearEvictionsFrom("")
	g.Failures = nil
	g.ClientFailures = ClientFailures{}
	g.retryReplacementsOn("")
	g.MoveTo = ""
	g.MoveTerm = OverrideExpiry{}
	g.Bans = nil
	g.Halted = ""
	g.HaltedBy = ""
	if g.Phase != PhaseStopFailed { // In that phase, clearing Fenced would power off a node that an operator is inspecting.
		g.StopFence = nil
	}
	return Result{}
}

func (cmd Cleanup) describe() string { return "cleanup of group " + string(cmd.Group) }

func (cmd Cleanup) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.Reason{}, "the failure history of group %s was cleared by %s", cmd.Group, cmd.Operator)
}
