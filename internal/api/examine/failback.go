package examine

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// failbackInspection returns the nodes to which each group may fail back. complete is false if a node that
// responded lacks a prerequisite.
func (e examineResults) failbackInspection(s *state.State) (result plan.Inspection, complete bool) {
	result.Revision, complete = s.Revision, true
	for _, g := range s.Config.Groups {
		if !plan.NeedsFailbackInspection(&g) {
			continue
		}
		unfit := e.nodesUnfitForFailback(&s.Config, g)
		complete = complete && len(unfit) == 0
		for _, n := range g.Nodes {
			if _, answered := e.responses[n]; answered && !slices.Contains(unfit, n) {
				result.Passed = append(result.Passed, plan.PassedCheck{Group: g.Name, Node: s.Node(n).Up})
			}
		}
	}
	return result, complete
}

// nodesUnfitForFailback returns the nodes that cannot start group g, or whose storage for it is missing or
// unresponsive. This is stricter than the rule for failover, which accepts a shared disk that only some nodes
// see because the disk may appear at any moment.
func (e examineResults) nodesUnfitForFailback(c *state.Config, g state.GroupConfig) (nodes []ids.Node) {
	for i, r := range g.Resources {
		if r.IP != nil && !r.AnnouncedWithBGP() || r.Copies != "" {
			continue
		}
		for _, f := range e.resourceFindings(c, g, i) {
			if !f.obstacle.Works && f.providedBy == "" && (r.Filesystem != nil || r.IsDisk() || f.obstacle.Failing || f.obstacle.Sure && !f.presentElsewhere) {
				nodes = append(nodes, f.nodes...)
			}
		}
	}
	return nodes
}

// inspectionScope identifies what an inspection covers. A waiting failback needs a new inspection when it changes.
type inspectionScope struct {
	revision uint64
	// generations is the sum of the nodes' generations, each of which only grows.
	generations uint64
	// excludedNodes counts the nodes that are not inspected because they are on standby or in maintenance mode.
	excludedNodes int
	// joinedNodes counts the nodes that have ever been up. It is set even if no group needs an inspection, because a
	// node that joins after a configuration was applied has never been examined.
	joinedNodes int
	// lastFailedStart is the log index of the latest failed start, whose cause an examination may find. It is always set.
	lastFailedStart uint64
}

// inspectionScopeOf returns the scope of an inspection of s, and whether any group needs one.
func inspectionScopeOf(s *state.State) (scope inspectionScope, needed bool) {
	for _, n := range s.Nodes {
		if n.Version != "" {
			scope.joinedNodes++
		}
	}
	for _, g := range s.Groups {
		for _, f := range g.Failures {
			if f.Start {
				scope.lastFailedStart = max(scope.lastFailedStart, f.Index)
			}
		}
	}
	if !slices.ContainsFunc(s.Config.Groups, func(g state.GroupConfig) bool { return plan.NeedsFailbackInspection(&g) }) {
		return scope, false
	}
	scope.revision = s.Revision
	for _, n := range s.Nodes {
		scope.generations += n.Up.Gen
		if s.NodeRestrictions(&n).WithoutDrain().Forbids(state.ActLastResort) {
			scope.excludedNodes++
		}
	}
	return scope, true
}
