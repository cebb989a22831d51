package config

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// checkMinStandbys checks a resource's min_standbys against the size of its group, and records a waiver of the default.
func (r *clusterReader) checkMinStandbys(g *state.GroupConfig, res *state.ResourceConfig) {
	at := r.nodeAt["id/"+string(res.ID)]
	isStated := slices.Contains(mappingKeys(at), "min_standbys")
	switch {
	case res.MinStandbys > 0 && res.MinStandbys >= len(g.Nodes):
		r.fail(at, "lower min_standbys, or list more nodes in the group",
			"min_standbys is %d, so group %s needs at least %d nodes", res.MinStandbys, g.Name, res.MinStandbys+1)
	case isStated && g.DefaultsToStandby(res):
		r.cfg.MayCommitAlone = append(r.cfg.MayCommitAlone, res.ID)
	case !isStated && len(g.Nodes) == 2 && res.IsSynchronousPostgreSQL():
		r.unsafe(at, "give this resource 'min_standbys: 1' for durability (commits wait until both nodes work again), or "+
			"'min_standbys: 0' for availability (commits continue on one node, and are lost if its disk fails)",
			"%s has two replicas, so the file must say what happens to commits while one of them is down", res.ID)
	}
}
