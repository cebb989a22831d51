package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// GroupManage puts a group into unmanaged mode or returns it to picket's control.
type GroupManage struct {
	Group     ids.Group     `json:"group"`
	Unmanaged bool          `json:"unmanaged"`
	For       time.Duration `json:"for,omitempty"`
	Operator  string        `json:"operator"`
}

func (cmd GroupManage) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	g := c.mutableGroup(cmd.Group)
	// A group that was removed while it was unmanaged could otherwise never fail over or have its owner fenced.
	if g == nil || c.s.Config.Group(cmd.Group) == nil && (cmd.Unmanaged || !c.has(RuleManageRemovedGroup)) {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if g.Unmanaged, g.UnmanagedTerm = cmd.Unmanaged, c.overrideExpiry(cmd.For); !cmd.Unmanaged {
		g.UnmanagedTerm = OverrideExpiry{}
	}
	return Result{}
}

func (cmd GroupManage) describe() string {
	return "change of the managed state of group " + string(cmd.Group)
}

func (cmd GroupManage) event(*State, uint64) Event {
	status := "managed again"
	if cmd.Unmanaged {
		status = "unmanaged" + durationSuffix(cmd.For) + ", so picket does not start or stop its resources"
	}
	return groupEvent(cmd.Group, reason.Reason{}, "group %s is %s (requested by %s)", cmd.Group, status, cmd.Operator)
}

// GroupBan bans a group from a node or, if Lift is set, removes the ban. Lift with an empty Node removes all of
// the group's bans.
type GroupBan struct {
	Group    ids.Group     `json:"group"`
	Node     ids.Node      `json:"node"`
	Lift     bool          `json:"lift,omitempty"`
	For      time.Duration `json:"for,omitempty"`
	Operator string        `json:"operator"`
}

func (cmd GroupBan) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	g, gc := c.s.Group(cmd.Group), c.s.Config.Group(cmd.Group)
	switch {
	case g == nil || gc == nil:
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	case cmd.Lift && cmd.Node == "":
		c.mutableGroup(cmd.Group).Bans = nil
		return Result{}
	case cmd.Lift && g.BanFrom(cmd.Node) == nil:
		return refuse(reason.RefusedUnknown, "what", "ban from node", "name", clip(string(cmd.Node)))
	case !slices.Contains(gc.Nodes, cmd.Node):
		return refuse(reason.RefusedNotAllowed, "node", clip(string(cmd.Node)), "group", string(cmd.Group),
			"why", "it is not in the group's list of nodes")
	}
	g = c.mutableGroup(cmd.Group)
	g.Bans = slices.DeleteFunc(slices.Clone(g.Bans), func(b Ban) bool { return b.Node == cmd.Node })
	if !cmd.Lift {
		g.Bans = append(g.Bans, Ban{Node: cmd.Node, Term: c.overrideExpiry(cmd.For)})
		slices.SortFunc(g.Bans, func(a, b Ban) int { return strings.Compare(string(a.Node), string(b.Node)) })
	}
	if g.MoveTo == cmd.Node && !cmd.Lift {
		g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
	}
	g.Bans = nilIfEmpty(g.Bans)
	return Result{}
}

func (cmd GroupBan) describe() string { return "ban of group " + string(cmd.Group) }

func (cmd GroupBan) event(*State, uint64) Event {
	status := "banned from " + string(cmd.Node) + durationSuffix(cmd.For)
	if cmd.Lift {
		status = "no longer banned from " + cmp.Or(string(cmd.Node), "any node")
	}
	return groupEvent(cmd.Group, reason.Reason{}, "group %s is %s (requested by %s)", cmd.Group, status, cmd.Operator)
}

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
