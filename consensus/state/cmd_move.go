package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Move moves a group to node To, or cancels an earlier move if To is empty. For the duration For, that node
// takes precedence over the configured preference. If For is 0, the move lasts until the group has started
// there or, if failback or prefer_apart would undo it, until a cleanup.
type Move struct {
	Group    ids.Group     `json:"group"`
	To       ids.Node      `json:"to"`
	Operator string        `json:"operator"`
	For      time.Duration `json:"for,omitempty"`
	// AcceptLoss becomes Group.MoveAcceptsLoss (format 11).
	AcceptLoss bool `json:"accept_loss,omitempty"`
}

func (cmd Move) apply(c applyContext) Result {
	gc := c.s.Config.Group(cmd.Group)
	if gc == nil || c.s.Group(cmd.Group) == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if cmd.AcceptLoss && !c.has(RuleUnreplicatedData) {
		return Result{Refused: c.s.MissingRuleReason("a move that accepts a loss", RuleUnreplicatedData)}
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
		if n == nil {
			return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.To))
		}
		if why := cmd.whyTargetRefused(c.s, gc, n); why != "" {
			return refuse(reason.RefusedNotAllowed, "node", string(cmd.To), "group", string(cmd.Group), "why", why)
		}
	}
	g := c.mutableGroup(cmd.Group)
	g.MoveTo, g.MoveTerm = cmd.To, c.overrideExpiry(cmd.For)
	// An owner that is stopping the group needs a new grant, so the move must be kept.
	stays := g.Owner.Node == cmd.To && (g.Phase != PhaseRevoked || !c.has(ruleMoveToStoppingOwner))
	if cmd.To == "" || (stays && !c.s.keepsCompletedMove(gc, cmd.To, false) && cmd.For == 0) {
		g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
	}
	g.MoveAcceptsLoss = cmd.AcceptLoss && g.MoveTo != "" && !stays
	g.Failures = slices.DeleteFunc(slices.Clone(g.Failures), func(f Failure) bool { return f.Node == cmd.To })
	if cmd.To != "" {
		g.clearEvictionsFrom(cmd.To)
		g.retryReplacementsOn(cmd.To)
		g.ClientFailures.retain(func(n ids.Node) bool { return n != cmd.To })
	}
	return Result{}
}

// whyTargetRefused explains why the group cannot move to its target n, or returns "" if it can.
func (cmd Move) whyTargetRefused(s *State, gc *GroupConfig, n *Node) string {
	restriction := s.Restrictions(n, s.Group(cmd.Group)).Forbidding(ActMove).First()
	switch {
	case !slices.Contains(gc.Nodes, cmd.To):
		return "it is not in the group's list of nodes"
	case n.Role != Member:
		return "a witness does not run groups"
	case restriction != Unrestricted && !restriction.IsOfGroup():
		return restriction.moveRefusal(cmd.Group, cmd.To)
	case len(gc.With) > 0:
		anchor := string(gc.With[0])
		return "the group is colocated with group " + anchor + "; run: picket group move " + anchor + " --to " + string(cmd.To)
	case restriction != Unrestricted:
		return restriction.moveRefusal(cmd.Group, cmd.To)
	case n.Up.IsZero() || n.Left || slices.Contains(n.MarkedBoots, n.Up.Boot):
		return "it is not online"
	}
	if r, b := s.OutOfSyncResource(gc, cmd.To); b != nil {
		return "it may lack acknowledged writes of " + string(r) + "; for details, run: picket why " + string(cmd.Group)
	}
	if why := s.whyReadGroupCannotMove(gc, cmd); why != "" {
		return why
	}
	for r := range s.Config.RequiredReplicas(gc) {
		switch x := s.LatestReplicaReport(r.ID, cmd.To); {
		case r.Copies == Followed && (x == nil || x.Is != CopyReady):
			return "the group follows " + string(r.ID) + "; make that node the leader of that service, and the group moves automatically"
		case x != nil && x.Is != CopyReady && x.Is != CopyStopped:
			return "its replica of " + string(r.ID) + " is " + string(x.Is) + ": " + x.Why
		}
	}
	return ""
}

// cancelInterruptedMove ends the pending move of a group with a primary, whose owner has failed. The target may lack writes
// that another replica has, so the data must decide the failover, and a second outage for the move would follow at once.
func (c applyContext) cancelInterruptedMove(g *Group) {
	if c.has(RuleFailoverCancelsMove) && addsPromotable(nil, g.Held) && g.MoveTo != g.Owner.Node && g.MoveTerm.IsZero() {
		g.MoveTo = ""
	}
}

func (cmd Move) describe() string { return "move of group " + string(cmd.Group) }

func (cmd Move) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.Reason{}, "group %s will move to %s%s (requested by %s)", cmd.Group, cmd.To,
		durationSuffix(cmd.For), cmd.Operator)
}
