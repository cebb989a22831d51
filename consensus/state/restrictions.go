package state

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// This file answers whether a node may take or keep a group, as far as the modes of nodes and groups are concerned.
// The invariant checks must not use it, because they are the independent second opinion.

// A Restriction is a mode of a node or a group that forbids some acts.
type Restriction uint8

// The restrictions, in the order in which the state machine reports them. A node has at most one of the three
// that a drain imposes.
const (
	Unrestricted Restriction = iota
	RestrictionStandby
	RestrictionDrain
	RestrictionReturnedDrain  // the drained node is back, and has yet to release the lock
	RestrictionSuspendedDrain // the node holds the lock, but a group needs it
	RestrictionMaintenance
	RestrictionQuarantine
	RestrictionUnmanaged
	RestrictionBan
)

// An Act is something that a restriction can forbid.
type Act uint8

// The acts.
const (
	// ActGrant grants a group to the node.
	ActGrant Act = 1 << iota
	// ActLastResort grants a group to the node because no other node can run it.
	ActLastResort
	// ActMove makes the node the target of an operator's move.
	ActMove
	// ActKeep leaves a group on the node although no other node can run it.
	ActKeep
	// ActKeepMovable leaves a group on the node although another node could run it.
	ActKeepMovable
	// ActRunClones runs clones on the node, and offers its replicas to clients.
	ActRunClones
	// ActManage starts, stops, repairs or demotes resources on the node.
	ActManage
	// ActFence fences the node without an operator's request.
	ActFence

	actsOfTaking  = ActGrant | ActLastResort | ActMove
	actsOfKeeping = ActKeep | ActKeepMovable
)

// restrictionRow defines a restriction.
type restrictionRow struct {
	forbids Act
	// ofGroup is set if the restriction belongs to a group, and not to a node.
	ofGroup bool
	// codes lists the reason codes with which the planner reports the restriction.
	codes []reason.Code
	// requested is set if the restriction's condition in the status only reminds an operator of their own request. It
	// then causes no alert, and does not make the cluster unhealthy.
	requested bool
	// grantRefusal and moveRefusal explain why a grant or a move is refused. moveRefusal ends with a command, to which
	// the name of the node or the group is appended.
	grantRefusal, moveRefusal string
	// refusalCode refuses ActManage and ActFence.
	refusalCode reason.Code
}

// restrictionTable states what each restriction forbids. The state machine uses it, so a released row must not change.
var restrictionTable = [...]restrictionRow{
	RestrictionStandby: {
		forbids:      actsOfTaking | actsOfKeeping | ActRunClones,
		codes:        []reason.Code{reason.NodeStandby, reason.NodeStandbyFor},
		requested:    true,
		grantRefusal: "it is on standby or shutting down",
		moveRefusal:  "it is on standby; run: picket node online ",
	},
	RestrictionDrain: {
		forbids:      actsOfTaking | ActKeepMovable | ActRunClones,
		codes:        []reason.Code{reason.NodeDrained},
		grantRefusal: "it is drained",
		moveRefusal:  drainMoveRefusal,
	},
	RestrictionReturnedDrain: {
		forbids:      actsOfTaking | ActKeepMovable, // Its clones must be ready before it can release the lock.
		codes:        []reason.Code{reason.NodeDrained},
		grantRefusal: "it is drained",
		moveRefusal:  drainMoveRefusal,
	},
	RestrictionSuspendedDrain: {
		forbids:     ActMove,
		moveRefusal: drainMoveRefusal,
	},
	RestrictionMaintenance: {
		forbids:      actsOfTaking | ActManage | ActFence,
		codes:        []reason.Code{reason.NodeMaintenance},
		requested:    true,
		grantRefusal: "it is in maintenance mode",
		moveRefusal:  "it is in maintenance mode; run: picket node online ",
		refusalCode:  reason.RefusedMaintenance,
	},
	RestrictionQuarantine: {
		forbids:      ActGrant | ActMove,
		codes:        []reason.Code{reason.NodeQuarantined},
		grantRefusal: "it is quarantined because it was fenced too often",
		moveRefusal:  "it is quarantined because it was fenced too often; run: picket node clear ",
	},
	RestrictionUnmanaged: {
		forbids:      actsOfTaking | ActManage,
		codes:        []reason.Code{reason.GroupUnmanaged},
		requested:    true,
		ofGroup:      true,
		grantRefusal: "the group is unmanaged",
		moveRefusal:  "the group is unmanaged; run: picket group manage ",
		refusalCode:  reason.RefusedUnmanaged,
	},
	RestrictionBan: {
		forbids:      actsOfTaking | actsOfKeeping,
		codes:        []reason.Code{reason.GroupBanned},
		ofGroup:      true,
		grantRefusal: "an operator banned the group from it",
		moveRefusal:  "the group is banned from it; run: picket group unban ",
	},
}

const drainMoveRefusal = "it holds the drain lock; run: picket node undrain "

// NodeRestrictions returns the restrictions that apply to node n, whatever the group.
func (s *State) NodeRestrictions(n *Node) Restrictions {
	holdsLock := !s.Drain.IsZero() && s.Drain.Node == n.Name
	suspended := s.Drain.SuspendedFor != ""
	return RestrictionStandby.when(n.Standby) |
		RestrictionDrain.when(holdsLock && !suspended && !s.Drain.Returned) |
		RestrictionReturnedDrain.when(holdsLock && !suspended && s.Drain.Returned) |
		RestrictionSuspendedDrain.when(holdsLock && suspended) |
		RestrictionMaintenance.when(n.Maintenance) |
		RestrictionQuarantine.when(n.Quarantined != 0)
}

// Restrictions returns the restrictions of the group that apply on node n.
func (g *Group) Restrictions(n ids.Node) Restrictions {
	return RestrictionUnmanaged.when(g.Unmanaged) | RestrictionBan.when(g.BanFrom(n) != nil)
}

// Restrictions returns all restrictions that apply to group g on node n. g may be nil.
func (s *State) Restrictions(n *Node, g *Group) Restrictions {
	if g == nil {
		return s.NodeRestrictions(n)
	}
	return s.NodeRestrictions(n) | g.Restrictions(n.Name)
}

// Forbids reports whether the restriction forbids the act.
func (r Restriction) Forbids(a Act) bool { return restrictionTable[r].forbids&a != 0 }

// IsOfGroup reports whether the restriction belongs to a group, and not to a node.
func (r Restriction) IsOfGroup() bool { return restrictionTable[r].ofGroup }

// IsRequested reports whether the restriction's condition in the status only reminds an operator of their own request.
func (r Restriction) IsRequested() bool { return restrictionTable[r].requested }

// Codes returns the reason codes with which the planner reports the restriction.
func (r Restriction) Codes() []reason.Code { return slices.Clone(restrictionTable[r].codes) }

// when returns the set that contains only r if applies is true, and otherwise the empty set.
func (r Restriction) when(applies bool) Restrictions {
	if applies {
		return 1 << r
	}
	return 0
}

// moveRefusal explains why r forbids a move of group g to node n.
func (r Restriction) moveRefusal(g ids.Group, n ids.Node) string {
	if r.IsOfGroup() {
		return restrictionTable[r].moveRefusal + string(g)
	}
	return restrictionTable[r].moveRefusal + string(n)
}

// refusal returns the reason why r forbids managing group g on node n, or fencing that node.
func (r Restriction) refusal(g ids.Group, n ids.Node) reason.Reason {
	if r.IsOfGroup() {
		return reason.New(restrictionTable[r].refusalCode, "group", string(g))
	}
	return reason.New(restrictionTable[r].refusalCode, "node", string(n))
}

// Restrictions is a set of restrictions. The zero value is the empty set.
type Restrictions uint32

// AllRestrictions is the set of all restrictions.
const AllRestrictions Restrictions = 1<<len(restrictionTable) - 1<<RestrictionStandby

// All yields the members of the set in the order of their declaration.
func (set Restrictions) All() iter.Seq[Restriction] {
	return func(yield func(Restriction) bool) {
		for rest := set; rest != 0 && yield(rest.First()); {
			rest &= rest - 1
		}
	}
}

// First returns the member that is declared first, or Unrestricted if the set is empty.
func (set Restrictions) First() Restriction {
	if set == 0 {
		return Unrestricted
	}
	return Restriction(bits.TrailingZeros32(uint32(set)))
}

// Dominant returns the member to show to an operator, or Unrestricted if the set is empty. One that suspends management
// comes first, because picket then does not act on the others. Of those, a group's comes before a node's.
func (set Restrictions) Dominant() Restriction {
	suspending := set.Forbidding(ActManage)
	return cmp.Or(suspending.Filter(Restriction.IsOfGroup).First(), suspending.First(), set.First())
}

// Forbids reports whether any member forbids the act.
func (set Restrictions) Forbids(a Act) bool { return set != 0 && set.Forbidding(a) != 0 }

// Forbidding returns the members that forbid the act.
func (set Restrictions) Forbidding(a Act) Restrictions {
	return set.Filter(func(r Restriction) bool { return r.Forbids(a) })
}

// Allowing returns the members that do not forbid the act.
func (set Restrictions) Allowing(a Act) Restrictions { return set &^ set.Forbidding(a) }

// WithoutDrain returns the members that do not come from a drain. A drain differs from the other restrictions of a
// node in that the planner can suspend it.
func (set Restrictions) WithoutDrain() Restrictions {
	return set &^ (1<<RestrictionDrain | 1<<RestrictionReturnedDrain | 1<<RestrictionSuspendedDrain)
}

// Codes returns the reason codes of the members.
func (set Restrictions) Codes() (codes []reason.Code) {
	for r := range set.All() {
		codes = append(codes, r.Codes()...)
	}
	return codes
}

// Filter returns the members for which keep is true.
func (set Restrictions) Filter(keep func(Restriction) bool) (out Restrictions) {
	for r := range set.All() {
		out |= r.when(keep(r))
	}
	return out
}
