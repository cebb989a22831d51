package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Grant makes an incarnation the owner of a group. The log index of the entry becomes the epoch.
type Grant struct {
	Group    ids.Group       `json:"group"`
	To       ids.Incarnation `json:"to"`
	Revision uint64          `json:"revision"`
	Why      reason.Reason   `json:"why"`
}

// apply is the only way for a group to get an owner. It enforces rules 1 and 2 by refusing a group that already
// has one.
func (cmd Grant) apply(c applyContext) Result {
	g, gc := c.s.Group(cmd.Group), c.s.Config.Group(cmd.Group)
	if g == nil || gc == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if g.Epoch != 0 {
		return refuse(reason.RefusedOwned, "group", string(cmd.Group), "owner", string(g.Owner.Node))
	}
	if cmd.Revision != c.s.Revision {
		return refuse(reason.RefusedRevision, "have", itoa(c.s.Revision), "want", itoa(cmd.Revision))
	}
	if r := c.requireCurrent(cmd.To); !r.OK() {
		return r
	}
	deny := func(why string) Result {
		return refuse(reason.RefusedNotAllowed, "node", string(cmd.To.Node), "group", string(cmd.Group), "why", why)
	}
	n, act := c.s.Node(cmd.To.Node), ActGrant
	if c.has(ruleLastResort) && cmd.Why.Code == reason.LastResort {
		act = ActLastResort
	}
	restriction := c.s.Restrictions(n, g).Forbidding(act).First()
	switch {
	case n.Role != Member:
		return deny("a " + string(n.Role) + " does not run groups")
	case !slices.Contains(gc.Nodes, cmd.To.Node):
		return deny("it is not in the group's list of nodes")
	case g.Stopped && c.s.Config.StartDisabledBy(g.Name) != "":
		return deny("the cluster configuration keeps the group stopped")
	case g.Stopped:
		return deny("an operator stopped the group")
	case g.Halted != "":
		return deny("the group was stopped after a failure and needs a cleanup")
	case n.Leaving:
		return deny("it is on standby or shutting down")
	case restriction != Unrestricted:
		return deny(restrictionTable[restriction].grantRefusal)
	case c.s.IsBarredByPowerOff(cmd.To.Node, gc.Resources):
		return deny("a power command sent to it may still take effect")
	}
	if r, b := c.s.OutOfSyncResource(gc, cmd.To.Node); b != nil {
		return deny("it may lack acknowledged writes of " + string(r))
	}
	if why := c.s.PrimaryElsewhereReason(gc, cmd.To.Node); !why.IsZero() && c.has(ruleUnexpectedPrimary) {
		return Result{Refused: why}
	}
	if why := c.s.whyPolicyDenies(gc, cmd.To.Node); why != "" {
		return deny(why)
	}
	if nc := c.s.Config.Node(cmd.To.Node); nc != nil && nc.Watchdog != nil && n.Watchdog == nil {
		return refuse(reason.RefusedNoWatchdog, "node", string(cmd.To.Node), "group", string(cmd.Group))
	}
	if !c.s.Config.SingleNode {
		for _, name := range gc.Nodes {
			if c.s.Node(name) == nil {
				return refuse(reason.NodeNotAdmitted, "node", string(name), "group", string(cmd.Group))
			}
		}
	}
	reserved := c.reservedForGrant()
	for i := range gc.Resources {
		if why := reserved.ConflictReason(c.s, cmd.Group, &gc.Resources[i]); !why.IsZero() {
			return Result{Refused: why}
		}
	}
	c.preserveUnexpectedPrimaries(gc)
	c.initInSyncSets(gc)
	g = c.mutableGroup(cmd.Group)
	if c.has(ruleSwitchoverTriedOnce) && addsPromotable(nil, gc.Resources) || c.has(rulePreferences) && g.Why.Code == reason.MovesApart {
		c.backOffIfSwitchoverFailed(g, cmd.To.Node)
	}
	if len(gc.PreferApart) > 0 && !gc.Failback && g.MoveTo != cmd.To.Node && g.MoveTerm.IsZero() {
		g.MoveTo = "" // A move that was kept to override 'prefer_apart' must not act as a failback.
	}
	g.MoveAcceptsLoss = false
	g.Owner = cmd.To
	g.Epoch = ids.Epoch(c.index)
	g.Phase = PhaseGranted
	g.LastEpoch = ids.Epoch(c.index)
	g.Held, g.HeldStart, g.HeldStop = gc.Resources, gc.StartTimeout, gc.StopTimeout
	g.HeldParallel, g.HeldAt, g.Dropped = gc.Parallel, 0, nil
	g.MayBeKept = gc.KeepWithoutQuorum
	g.RevokeAt = 0
	g.RevokeFor = 0
	g.Why = clipReason(cmd.Why)
	g.Since = c.at
	g.MonitorSeen, g.Restart, g.RestartAt = 0, "", 0
	return Result{}
}

// backOffIfSwitchoverFailed cancels a move, or delays the next failback or separation, if the group was released for one node but
// is granted to another. Whether a replica can take over is known only after the demotion, so every further
// attempt would cause another outage.
func (c applyContext) backOffIfSwitchoverFailed(g *Group, to ids.Node) {
	switch target := ids.Node(g.Why.Get("node")); {
	case g.Why.Code == reason.Moved && target != to && g.MoveTo == target:
		g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
	case (g.Why.Code == reason.Failback || g.Why.Code == reason.MovesApart) && target != to && c.s.Node(target) != nil:
		c.delayFailback(g, target, 1)
	}
}

func (cmd Grant) describe() string {
	return "grant of group " + string(cmd.Group) + " to " + string(cmd.To.Node)
}

func (cmd Grant) event(_ *State, index uint64) Event {
	return groupEvent(cmd.Group, cmd.Why, "group %s granted to %s at epoch %d: %s", cmd.Group, cmd.To.Node, index,
		cmd.Why.Text()).withStep(StepGrant)
}

func (cmd Grant) describePlanned() string { return fmt.Sprintf("grant to %s [%s]", cmd.To, cmd.Why) }

func (cmd Grant) affectedGroup() ids.Group { return cmd.Group }
