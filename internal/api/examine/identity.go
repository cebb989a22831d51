package examine

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// needsDistinctIdentity reports whether a resource must be able to tell its nodes apart, as a disk with SCSI
// reservations must.
func needsDistinctIdentity(r state.ResourceConfig) bool {
	return r.ReservesDisk()
}

// identityConflicts returns a finding for each set of nodes of g that reported the same identity for a
// resource, although each must have its own.
func (e examineResults) identityConflicts(g state.GroupConfig, id ids.Resource) []finding {
	nodesByText := map[string][]ids.Node{}
	for _, n := range g.Nodes {
		if text := e.responses[n].Twins[id]; text != "" {
			nodesByText[text] = append(nodesByText[text], n)
		}
	}
	var out []finding
	for _, text := range slices.Sorted(maps.Keys(nodesByText)) {
		if len(nodesByText[text]) > 1 {
			out = append(out, finding{obstacle: resources.Obstacle{Text: text}, nodes: nodesByText[text], sameIdentity: true})
		}
	}
	return out
}

// FindIdentityConflicts returns a message, including the remedy, for each set of nodes that a resource of the
// current configuration cannot tell apart.
func (r *Examiner) FindIdentityConflicts(ctx context.Context, s state.State) []string {
	requests := map[ids.Node]examineRequest{}
	for _, g := range s.Config.Groups {
		for _, x := range g.Resources {
			for _, n := range g.Nodes {
				if q := requests[n]; needsDistinctIdentity(x) {
					q.Twins = append(q.Twins, x)
					requests[n] = q
				}
			}
		}
	}
	results, out := r.queryNodes(ctx, s, requests), []string{}
	for _, g := range s.Config.Groups {
		for _, x := range g.Resources {
			for _, f := range results.identityConflicts(g, x.ID) {
				out = append(out, fmt.Sprintf("%s, %s: %s", x.ID, formatOnNodes(f.nodes), f.obstacle.Text))
			}
		}
	}
	return out
}
