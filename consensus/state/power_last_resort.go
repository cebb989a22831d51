package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// IsBarredByPowerOff reports whether a power-off command that may still take effect keeps node n from owning the
// given resources (rule 16).
//
// Resources that hold no data are exempt, because the command can only interrupt them. The exemption requires that all
// fences of the node are confirmed, so that no further command is sent.
func (s *State) IsBarredByPowerOff(n ids.Node, resources []ResourceConfig) bool {
	if !s.HasPendingPowerOff(n) {
		return false
	}
	isBeingFenced := slices.ContainsFunc(s.Fences, func(f Fence) bool { return f.Target.Node == n && f.IsOpen() })
	return !s.Has(rulePowerOffBarsOnlyData) || isBeingFenced || holdsData(resources)
}

// holdsData reports whether a loss of power could cost any of the resources data.
func holdsData(resources []ResourceConfig) bool {
	return slices.ContainsFunc(resources, ResourceConfig.NeedsDrain)
}

// exposesDataToPowerOff reports whether changing the running group g to the given resources would put data on a
// machine that a delayed command may still power off. Such a group is stopped instead, and needs a new grant.
func (s *State) exposesDataToPowerOff(g *Group, resources []ResourceConfig) bool {
	return s.Has(rulePowerOffBarsOnlyData) && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) && s.HasPendingPowerOff(g.Owner.Node) && holdsData(resources)
}

// MayHoldData reports whether node n owns, or is configured to run, a group that holds data.
func (s *State) MayHoldData(n ids.Node) bool {
	return slices.ContainsFunc(s.Config.Groups, func(g GroupConfig) bool { return slices.Contains(g.Nodes, n) && holdsData(g.Resources) }) ||
		slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Owner.Node == n && holdsData(g.Held) })
}
