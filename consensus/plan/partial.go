package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// DecideFor is like [Decide], but saves the time of placing the groups that are not of concern. Its operations for the
// groups of concern, and those for fences and expiries, are the same as those of Decide. The result has only Ops, Next
// and Yield, and never rolls back a configuration.
func DecideFor(s state.State, f Facts, concerns func(*state.Group) bool) Plan {
	p, _, _ := decideOpsFor(s, sortedFacts(f), groupsToPlace(&s, concerns))
	return p
}

// groupsToPlace returns the groups of concern, together with every group whose placement can influence that of another.
func groupsToPlace(s *state.State, concerns func(*state.Group) bool) []*state.Group {
	if !s.Drain.IsZero() || hasGroupLimits(s) {
		return allGroups(s) // Any group may suspend the drain, or take a node's last slot.
	}
	linked := map[ids.Group]bool{}
	for i := range s.Config.Groups {
		g := &s.Config.Groups[i]
		for _, other := range g.RelatedGroups() {
			linked[g.Name], linked[other] = true, true
		}
		if g.ReplicaOf != nil {
			linked[g.Name] = true
		}
	}
	return slices.DeleteFunc(allGroups(s), func(g *state.Group) bool {
		mayBeRenamed := len(linked) > 0 && s.Config.Group(g.Name) == nil
		return !linked[g.Name] && !mayBeRenamed && !concerns(g)
	})
}

func hasGroupLimits(s *state.State) bool {
	return slices.ContainsFunc(s.Config.Nodes, func(n state.NodeConfig) bool { return n.MaxGroups > 0 })
}

func allGroups(s *state.State) []*state.Group {
	out := make([]*state.Group, len(s.Groups))
	for i := range s.Groups {
		out[i] = &s.Groups[i]
	}
	return out
}
