package plan

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// describeExpiry says when an order ends, for the end of a sentence.
func (f Facts) describeExpiry(t state.OverrideExpiry) string {
	if t.IsZero() {
		return "until an operator ends it"
	}
	return "for another " + formatDuration(max(0, t.For-f.entryAge(t.Entry)).Round(time.Second))
}

func maintenanceReason(f Facts, n *state.Node) reason.Reason {
	return reason.New(reason.NodeMaintenance, "node", string(n.Name), "until", f.describeExpiry(n.MaintenanceTerm))
}

// standbyReason is the reason of a node on standby; the end of it is told where there is one.
func standbyReason(f Facts, n *state.Node) reason.Reason {
	if n.StandbyTerm.IsZero() {
		return reason.New(reason.NodeStandby, "node", string(n.Name))
	}
	return reason.New(reason.NodeStandbyFor, "node", string(n.Name), "until", f.describeExpiry(n.StandbyTerm))
}

func unmanagedReason(f Facts, g *state.Group) reason.Reason {
	return reason.New(reason.GroupUnmanaged, "group", string(g.Name), "until", f.describeExpiry(g.UnmanagedTerm))
}

// banReason says that an operator keeps a group from a node, or nothing.
func banReason(f Facts, g *state.Group, n ids.Node) reason.Reason {
	b := g.Ban(n)
	if b == nil {
		return reason.Reason{}
	}
	return reason.New(reason.GroupBanned, "group", string(g.Name), "node", string(n), "until", f.describeExpiry(b.Term))
}

// suspensionReason says why nothing is done about a group although it has an owner, or nothing.
func suspensionReason(s state.State, f Facts, g *state.Group) reason.Reason {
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

// isBootUnmanaged reports whether nothing that a boot owns is worth its death for now: nobody would be given it.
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
