package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Move moves a group to node To, or cancels an earlier move if To is empty. For the duration For, that node
// takes precedence over the configured preference. If For is 0, the move lasts until the group has started
// there or, for a group with failback, until a cleanup.
type Move struct {
	Group    ids.Group     `json:"group"`
	To       ids.Node      `json:"to"`
	Operator string        `json:"operator"`
	For      time.Duration `json:"for,omitempty"`
}

func (cmd Move) apply(c applyContext) Result {
	gc := c.s.Config.Group(cmd.Group)
	if gc == nil || c.s.Group(cmd.Group) == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	if r := c.requireControllable(c.s.Group(cmd.Group)); !r.OK() {
		return r
	}
	if r := c.s.CheckStartAllowed(cmd.Group); !r.OK() && cmd.To != "" {
		return r
	}
	if cmd.To != "" {
		n := c.s.Node(cmd.To)
		deny := func(why string) Result {
			return refuse(reason.RefusedNotAllowed, "node", string(cmd.To), "group", string(cmd.Group), "why", why)
		}
		switch {
		case n == nil:
			return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.To))
		case !slices.Contains(gc.Nodes, cmd.To):
			return deny("it is not in the group's list of nodes")
		case n.Role != Member:
			return deny("a witness does not run groups")
		case n.Standby:
			return deny("it is on standby; run: picket node online " + string(cmd.To))
		case c.s.Drain.Node == cmd.To:
			return deny("it holds the drain lock; run: picket node undrain " + string(cmd.To))
		case n.Maintenance:
			return deny("it is in maintenance mode; run: picket node online " + string(cmd.To))
		case n.Quarantined != 0:
			return deny("it is quarantined because it was fenced too often; run: picket node clear " + string(cmd.To))
		case len(gc.With) > 0:
			return deny(
				"the group is colocated with group " + string(gc.With[0]) + "; run: picket group move " + string(
					gc.With[0],
				) + " --to " + string(cmd.To),
			)
		case c.s.Group(cmd.Group).BanFrom(cmd.To) != nil:
			return deny("the group is banned from it; run: picket group unban " + string(cmd.Group))
		case n.Up.IsZero() || n.Left || slices.Contains(n.Condemned, n.Up.Boot):
			return deny("it is not online")
		}
		if r, b := c.s.OutOfSyncResource(gc, cmd.To); b != nil {
			return deny("it may lack acknowledged writes of " + string(r) + "; for details, run: picket why " + string(cmd.Group))
		}
		if why := c.s.whyReadGroupCannotMove(gc, cmd); why != "" {
			return deny(why)
		}
		for r := range c.s.Config.RequiredReplicas(gc) {
			if x := c.s.LatestReplicaReport(r.ID, cmd.To); r.Copies == Followed && (x == nil || x.Is != CopyReady) {
				return deny("the group follows " + string(r.ID) + "; make that node the leader of that service, and the group moves automatically")
			} else if x != nil && x.Is != CopyReady && x.Is != CopyStopped {
				return deny("its replica of " + string(r.ID) + " is " + string(x.Is) + ": " + x.Why)
			}
		}
	}
	g := c.mutableGroup(cmd.Group)
	g.MoveTo, g.MoveTerm = cmd.To, c.overrideExpiry(cmd.For)
	// An owner that is stopping the group needs a new grant, so the move must be kept.
	stays := g.Owner.Node == cmd.To && (g.Phase != PhaseRevoked || !c.has(RuleMoveToStoppingOwner))
	if cmd.To == "" || (stays && !gc.Failback && cmd.For == 0) {
		g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
	}
	g.Failures = slices.DeleteFunc(slices.Clone(g.Failures), func(f Failure) bool { return f.Node == cmd.To })
	if cmd.To != "" {
		g.clearEvictionsFrom(cmd.To)
		g.ClientFailures.retain(func(n ids.Node) bool { return n != cmd.To })
	}
	return Result{}
}

func (cmd Move) describe() string { return "move of group " + string(cmd.Group) }

func (cmd Move) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.Reason{}, "group %s will move to %s%s (requested by %s)", cmd.Group, cmd.To,
		durationSuffix(cmd.For), cmd.Operator)
}
