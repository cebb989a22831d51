package plan

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// describeExpiry returns a phrase that says when an operator's override ends, such as "for another 5m0s".
func (f Facts) describeExpiry(t state.OverrideExpiry) string {
	if t.IsZero() {
		return "until an operator ends it"
	}
	return "for another " + formatDuration(max(0, t.For-f.pendingExpiryAge(t.Entry)).Round(time.Second))
}

func maintenanceReason(f Facts, n *state.Node) reason.Reason {
	return reason.New(reason.NodeMaintenance, "node", string(n.Name), "until", f.describeExpiry(n.MaintenanceTerm))
}

// standbyReason returns the reason for a node on standby, including the remaining time if the standby is
// temporary.
func standbyReason(f Facts, n *state.Node) reason.Reason {
	if n.StandbyTerm.IsZero() {
		return reason.New(reason.NodeStandby, "node", string(n.Name))
	}
	return reason.New(reason.NodeStandbyFor, "node", string(n.Name), "until", f.describeExpiry(n.StandbyTerm))
}

func unmanagedReason(f Facts, g *state.Group) reason.Reason {
	return reason.New(reason.GroupUnmanaged, "group", string(g.Name), "until", f.describeExpiry(g.UnmanagedTerm))
}

// banReason returns the reason for an operator's ban of group g from node n, or the zero Reason if there is no
// ban.
func banReason(f Facts, g *state.Group, n ids.Node) reason.Reason {
	b := g.BanFrom(n)
	if b == nil {
		return reason.Reason{}
	}
	return reason.New(reason.GroupBanned, "group", string(g.Name), "node", string(n), "until", f.describeExpiry(b.Term))
}

// unmanagedOrMaintenanceReason returns the reason why picket does not act on an owned group: the group is unmanaged, or its
// owner is in maintenance mode. It returns the zero Reason if neither applies.
func unmanagedOrMaintenanceReason(s state.State, f Facts, g *state.Group) reason.Reason {
	switch {
	case !s.IsUnmanaged(g):
		return reason.Reason{}
	case g.Unmanaged:
		return unmanagedReason(f, g)
	}
	return maintenanceReason(f, s.Node(g.Owner.Node))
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
	if n := s.Node(inc.Node); n != nil && n.Maintenance {
		return true
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Epoch != 0 && g.Owner.SameBoot(inc) && !g.Unmanaged {
			return false
		}
	}
	return true
}
