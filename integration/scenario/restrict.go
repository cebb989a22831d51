package scenario

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Restrict returns a copy of s in which restriction r applies to group g on node n. It sets the fields directly, so
// that a test can combine restrictions freely, in any log format.
func Restrict(s state.State, r state.Restriction, n ids.Node, g ids.Group) state.State {
	s.Nodes, s.Groups = slices.Clone(s.Nodes), slices.Clone(s.Groups)
	node, group := s.Node(n), s.Group(g)
	switch r {
	case state.Unrestricted:
	case state.RestrictionStandby:
		node.Standby = true
	case state.RestrictionDrain:
		s.Drain = state.Drain{Node: n, Entry: s.Index}
	case state.RestrictionReturnedDrain:
		s.Drain = state.Drain{Node: n, Entry: s.Index, Returned: true}
	case state.RestrictionSuspendedDrain:
		s.Drain = state.Drain{Node: n, Entry: s.Index, SuspendedFor: g}
	case state.RestrictionMaintenance:
		node.Maintenance = true
	case state.RestrictionQuarantine:
		node.Quarantined = s.Index
	case state.RestrictionUnmanaged:
		group.Unmanaged = true
	case state.RestrictionBan:
		group.Bans = []state.Ban{{Node: n}}
	}
	return s
}
