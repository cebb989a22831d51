package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// describeExpiry returns a phrase that says when an operator's override ends, such as "for another 5m0s".
func (f Facts) describeExpiry(t state.OverrideExpiry) string {
	if t.IsZero() {
		return "until further notice"
	}
	return "for another " + formatDuration(max(0, t.For-f.pendingExpiryAge(t.Entry)).Round(time.Second))
}

func unmanagedReason(f Facts, g *state.Group) reason.Reason {
	return reason.New(reason.GroupUnmanaged, "group", string(g.Name), "until", f.describeExpiry(g.UnmanagedTerm))
}

// restrictionReason returns the reason for restriction r on the node, or the zero Reason for state.Unrestricted. g may be nil
// unless r belongs to a group.
func (x *nodeView) restrictionReason(f *Facts, r state.Restriction, g *state.Group) reason.Reason {
	name := string(x.node.Name)
	switch r {
	case state.RestrictionStandby:
		if x.node.StandbyTerm.IsZero() {
			return reason.New(reason.NodeStandby, "node", name)
		}
		return reason.New(reason.NodeStandbyFor, "node", name, "until", f.describeExpiry(x.node.StandbyTerm))
	case state.RestrictionDrain, state.RestrictionReturnedDrain, state.RestrictionSuspendedDrain:
		return reason.New(reason.NodeDrained, "node", name)
	case state.RestrictionMaintenance:
		return reason.New(reason.NodeMaintenance, "node", name, "until", f.describeExpiry(x.node.MaintenanceTerm))
	case state.RestrictionQuarantine:
		return x.quarantine
	case state.RestrictionUnmanaged:
		return unmanagedReason(*f, g)
	case state.RestrictionBan:
		return reason.New(reason.GroupBanned, "group", string(g.Name), "node", name, "until", f.describeExpiry(g.BanFrom(x.node.Name).Term))
	case state.Unrestricted:
	}
	return reason.Reason{}
}

// barringRestriction returns the restriction of group g that keeps it off node n, or state.Unrestricted. One that suspends
// the management of the group does not count, because it only delays the grant.
func barringRestriction(g *state.Group, n ids.Node) state.Restriction {
	return g.Restrictions(n).Forbidding(state.ActGrant).Allowing(state.ActManage).First()
}

// evacuationReason returns the reason why owner x must release a group that can move, or the zero Reason. Unlike a node
// on standby, a drained node keeps a group that has nowhere else to go, unless the operator allows that group to be down.
func (p *placement) evacuationReason(s *state.State, f *Facts, x *nodeView) reason.Reason {
	canMove := !p.best.IsZero() && p.waitReason.IsZero()
	mayBeDown := s.Drain.Node == x.node.Name && slices.Contains(s.Drain.AllowDown, p.group.Name) && p.waitReason.Code != reason.WaitsForLog
	if !canMove && !mayBeDown {
		return reason.Reason{}
	}
	return x.restrictionReason(f, s.Restrictions(x.node, p.group).Forbidding(state.ActKeepMovable).First(), p.group)
}

// unmanagedOrMaintenanceReason returns the reason why picket does not act on an owned group: the group is unmanaged, or its
// owner is in maintenance mode. It returns the zero Reason if neither applies.
func unmanagedOrMaintenanceReason(s state.State, f Facts, g *state.Group) reason.Reason {
	r := s.UnmanagedBy(g)
	if r == state.Unrestricted {
		return reason.Reason{}
	}
	owner := nodeView{node: s.Node(g.Owner.Node)}
	return owner.restrictionReason(&f, r, g)
}

// resumeCommand returns the command that ends the unmanaged state or the maintenance mode that a reason describes.
func resumeCommand(why reason.Reason) string {
	if why.Code == reason.GroupUnmanaged {
		return "picket group manage " + why.Get("group")
	}
	return "picket node online " + why.Get("node")
}

// isBootUnmanaged reports whether the boot's node is in maintenance mode or all the groups that the boot owns
// are unmanaged. Fencing such a boot is pointless for now, because none of its groups would be granted to
// another node.
func isBootUnmanaged(s state.State, inc ids.Incarnation) bool {
	if n := s.Node(inc.Node); n != nil && s.NodeRestrictions(n).Forbids(state.ActFence) {
		return true
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Epoch != 0 && g.Owner.SameBoot(inc) && !g.Restrictions(inc.Node).Forbids(state.ActManage) {
			return false
		}
	}
	return true
}
