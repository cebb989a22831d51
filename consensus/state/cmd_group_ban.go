package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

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
