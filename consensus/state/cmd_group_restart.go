package state

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// GroupRestart asks the owner of a running group to stop and start it in place, within the current epoch.
type GroupRestart struct {
	Group ids.Group `json:"group"`
	// Resource is the resource to restart, together with those that depend on it. If it is "", all resources
	// are restarted.
	Resource ids.Resource `json:"resource,omitempty"`
	Operator string       `json:"operator"`
}

// apply records the restart request. The restart does not count as a failure.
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
