package config

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// checkPoolsLast checks that a group pauses its connection pools before it stops anything, and resumes them only when
// everything has started.
func (r *clusterReader) checkPoolsLast(g *state.GroupConfig) {
	first := slices.IndexFunc(g.Resources, state.ResourceConfig.PausesClients)
	if first < 0 {
		return
	}
	pool := g.Resources[first].ID
	at := r.nodeAt["id/"+string(pool)]
	later := slices.IndexFunc(g.Resources[first:], func(res state.ResourceConfig) bool {
		return !res.PausesClients() && !res.IsCheck() && !res.RunsEverywhere()
	})
	switch {
	case g.Parallel:
		r.fail(at, "remove 'parallel' from the group", "group %s is parallel, so its resources would stop before %s has paused", g.Name, pool)
	case later >= 0:
		r.fail(at, "move this entry to the end of the list", "%s would stop before %s has paused", g.Resources[first+later].ID, pool)
	}
}
