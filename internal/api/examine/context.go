package examine

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine/nfsserver"
	"github.com/picket-ha/picket/resources"
)

// obstacleInGroup returns what a node's response means for resource i of group g, which the node has examined without
// regard to the group. It returns nil if there is no obstacle.
func (a examineResponse) obstacleInGroup(c *state.Config, g state.GroupConfig, i int) *resources.Obstacle {
	r := g.Resources[i]
	failsOver := len(g.Nodes) > 1
	if text := a.nfsProblem(c, g, i); failsOver && text != "" {
		return &resources.Obstacle{Text: text, Unsafe: true, Works: true}
	}
	o, found := a.Resources[r.ID]
	switch {
	case !found, o.TwoNodes && !failsOver:
		return nil
	case !o.Sure && findProvider(c, g, i, o) != "": // A program may fail its check just because an earlier resource is not running yet.
		return nil
	}
	return &o
}

// nfsProblem explains why NFS clients would lose their locks when resource i of group g moves, or returns "".
func (a examineResponse) nfsProblem(c *state.Config, g state.GroupConfig, i int) string {
	switch r := g.Resources[i]; {
	case nfsserver.IsServer(r):
		return nfsserver.Problem(r, startedBefore(c, g, i), a.NFS)
	case nfsserver.IsWritableExport(r) && !hasMovingNFSServer(c, g):
		return nfsserver.ExportProblem(startedBefore(c, g, i))
	}
	return ""
}

// hasMovingNFSServer reports whether g, or a group that g depends on, starts an NFS server after a file system.
func hasMovingNFSServer(c *state.Config, g state.GroupConfig) bool {
	for gc := range c.GroupAndDependencies(g.Name) {
		for i, r := range gc.Resources {
			if nfsserver.MovesWithStorage(r, startedBefore(c, *gc, i)) {
				return true
			}
		}
	}
	return false
}

// startedBefore returns the resources that precede resource i in group g, and those of the groups that g depends on.
func startedBefore(c *state.Config, g state.GroupConfig, i int) []state.ResourceConfig {
	out := slices.Clone(g.Resources[:i])
	for gc := range c.GroupAndDependencies(g.Name) {
		if gc.Name != g.Name {
			out = append(out, gc.Resources...)
		}
	}
	return out
}

// nfsDisagreements returns a finding for each node on which the NFS server r has other settings than on the first one.
func (e examineResults) nfsDisagreements(g state.GroupConfig, r state.ResourceConfig) (out []finding) {
	if !nfsserver.IsUnit(r) {
		return nil
	}
	nodes := slices.DeleteFunc(slices.Clone(g.Nodes), func(n ids.Node) bool { s := e.responses[n].NFS; return s == nil || s.Scope == "" })
	for _, n := range nodes {
		if text := nfsserver.Disagreement(*e.responses[n].NFS, *e.responses[nodes[0]].NFS, string(nodes[0])); text != "" {
			out = append(out, finding{obstacle: resources.Obstacle{Text: text, Unsafe: true, Works: true}, nodes: []ids.Node{n}})
		}
	}
	return out
}
