package state

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// GroupRestart has the owner of a running group stop and start it in place, under the epoch that it has.
type GroupRestart struct {
	Group ids.Group `json:"group"`
	// Resource is the one to restart, with what stands on it; "" for all.
	Resource ids.Resource `json:"resource,omitempty"`
	Operator string       `json:"operator"`
}

// apply has an operator's restart carried out where the group runs. It counts as no failure.
func (cmd GroupRestart) apply(c applyContext) Result {
	g := c.s.Group(cmd.Group)
	if g == nil || c.s.Config.Group(cmd.Group) == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if r := c.requireControllable(g); !r.OK() {
		return r
	}
	if r := c.s.CheckStartAllowed(g.Name); !r.OK() {
		return r
	}
	if g.Phase != PhaseStarted {
		return refuse(reason.RefusedIdleGroup, "group", string(cmd.Group))
	}
	if cmd.Resource != "" && !slices.ContainsFunc(g.Held, func(r ResourceConfig) bool { return r.ID == cmd.Resource }) {
		return refuse(reason.RefusedUnknown, "what", "resource", "name", clip(string(cmd.Resource)))
	}
	restarted := func(r ResourceConfig) bool {
		return !r.RunsEverywhere() && (cmd.Resource == "" || cmd.Resource == r.ID)
	}
	if !slices.ContainsFunc(g.Held, restarted) {
		return refuse(reason.RefusedEverywhere, "what", cmp.Or(string(cmd.Resource), "group "+string(cmd.Group)), "group", string(cmd.Group))
	}
	g = c.mutableGroup(cmd.Group)
	g.Restart, g.RestartAt = cmd.Resource, c.index
	return Result{}
}

func (cmd GroupRestart) describe() string { return "restart of group " + string(cmd.Group) }

func (cmd GroupRestart) event(*State, uint64) Event {
	what := "all resources"
	if cmd.Resource != "" {
		what = string(cmd.Resource) + " and the resources that depend on it"
	}
	return groupEvent(cmd.Group, reason.Reason{}, "group %s will be restarted in place: %s (requested by %s)", cmd.Group,
		what, cmd.Operator)
}
