package control

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// The values of [NodeStatus.Mode].
const (
	ModeActive      = "active"
	ModeStandby     = "standby"
	ModeMaintenance = "maintenance"
	ModeQuarantined = "quarantined"
	ModeDraining    = "draining"
	ModeDrained     = "drained"
)

// ModeOf returns the mode that shows restriction r. A drain has the mode [ModeDraining] until it is complete.
func ModeOf(r state.Restriction) string {
	switch r {
	case state.RestrictionStandby:
		return ModeStandby
	case state.RestrictionMaintenance:
		return ModeMaintenance
	case state.RestrictionQuarantine:
		return ModeQuarantined
	case state.RestrictionDrain, state.RestrictionReturnedDrain:
		return ModeDraining
	case state.Unrestricted, state.RestrictionSuspendedDrain, state.RestrictionUnmanaged, state.RestrictionBan:
	}
	return ModeActive
}

// Restriction returns the restriction that the node's mode shows. It returns state.Unrestricted for [ModeActive], and
// for a mode that this version does not know.
func (n NodeStatus) Restriction() state.Restriction {
	if n.Mode == ModeDrained {
		return state.RestrictionDrain
	}
	for r := range state.AllRestrictions.All() {
		if n.Mode != ModeActive && n.Mode == ModeOf(r) {
			return r
		}
	}
	return state.Unrestricted
}

// The values of [GroupStatus.Wanted].
const (
	WantedStarted = "started"
	WantedStopped = "stopped"
)

// TypedState returns the node's state. A newer daemon may report a value for which this version has no constant.
func (n NodeStatus) TypedState() state.NodeState { return state.NodeState(n.State) }

// Is reports whether the node is in one of the given states.
func (n NodeStatus) Is(states ...state.NodeState) bool {
	return slices.Contains(states, n.TypedState())
}

// TypedState returns the group's state. A newer daemon may report a value for which this version has no constant.
func (g GroupStatus) TypedState() state.GroupState { return state.GroupState(g.State) }

// Is reports whether the group is in one of the given states.
func (g GroupStatus) Is(states ...state.GroupState) bool {
	return slices.Contains(states, g.TypedState())
}

// Is reports whether the group would be in one of the given states.
func (g ForecastGroup) Is(states ...state.GroupState) bool {
	return slices.Contains(states, state.GroupState(g.State))
}
