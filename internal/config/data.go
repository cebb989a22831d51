package config

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The values of a resource's "data" key.
const (
	dataDisposable = "disposable"
	dataExternal   = "external"
)

// declarations holds what the administrator states about a service that picket cannot find out.
type declarations struct {
	mayRunTwice bool
	data        string
}

// rejectDataThatStaysBehind refuses the programs that would start without their data after a failover.
func (r *clusterReader) rejectDataThatStaysBehind() {
	for i := range r.cfg.Groups {
		g := &r.cfg.Groups[i]
		moves := slices.ContainsFunc(g.Resources, func(res state.ResourceConfig) bool { return !res.RunsEverywhere() && !res.IsCheck() })
		for j := range g.Resources {
			res := &g.Resources[j]
			hasStricterRule := res.MayRunTwice && !hasProtectedStorage(g) // See requirePermissionToRunTwice.
			if moves && len(g.Nodes) > 1 && statefulProgram(res) != "" && res.Copies != state.Promoted && !hasStricterRule {
				r.requireStorage(g, j)
			}
		}
	}
}

// requireStorage refuses the stateful program that is the i-th resource of g, unless its data is there before it starts.
func (r *clusterReader) requireStorage(g *state.GroupConfig, i int) {
	res := &g.Resources[i]
	at, program := r.nodeAt["id/"+string(res.ID)], statefulProgram(res)
	provides := func(o state.ResourceConfig) bool {
		return providesData(&o, program) || res.RunsEverywhere() && o.Copies == state.Followed // The clones elect a leader themselves.
	}
	hosts := slices.DeleteFunc(r.colocatedGroups(g), func(o *state.GroupConfig) bool { return !slices.ContainsFunc(o.Resources, provides) })
	isReadyFirst := func(o *state.GroupConfig) bool { // 'with' implies no order, which matters only for storage.
		return res.RunsEverywhere() || r.startsAfter(g, o.Name) || !slices.ContainsFunc(o.Resources, func(x state.ResourceConfig) bool { return isStorageLayer(&x) })
	}
	switch own := slices.IndexFunc(g.Resources, provides); {
	case r.declarations[res.ID].data != "":
	case own >= 0 && (res.RunsEverywhere() || own < i && !g.Parallel):
	case slices.ContainsFunc(hosts, isReadyFirst):
	case own < 0 && len(hosts) > 0:
		r.unsafe(at, "add 'after: ["+string(hosts[0].Name)+"]' to group "+string(g.Name)+", or move the storage above it in that group",
			"%s stores data, but can start before the storage of group %s, and would then use the node's own disk", res.ID, hosts[0].Name)
	case own >= 0 && g.Parallel:
		r.unsafe(at, "remove 'parallel' from the group", "group %s is parallel, so %s would not wait for its data on %s", g.Name, res.ID, g.Resources[own].ID)
	case own >= 0:
		r.unsafe(at, "move this entry below it", "%s stores data, but starts before %s, so it would use the node's own disk", res.ID, g.Resources[own].ID)
	default:
		r.unsafe(at, storageAdvice(res)+"; if its data may be lost, add 'data: disposable' to it, and if every node has the same data by other means, "+
			"add 'data: external'",
			"%s stores data, but group %s has no storage or replication for it, so each node would serve different data", res.ID, g.Name)
	}
}

// colocatedGroups returns the other groups that "with" ties to g, directly or not, and in either direction.
func (r *clusterReader) colocatedGroups(g *state.GroupConfig) []*state.GroupConfig {
	found := []*state.GroupConfig{g}
	for i := 0; i < len(found); i++ {
		for j := range r.cfg.Groups {
			o := &r.cfg.Groups[j]
			if (slices.Contains(found[i].With, o.Name) || slices.Contains(o.With, found[i].Name)) && !slices.Contains(found, o) {
				found = append(found, o)
			}
		}
	}
	return found[1:]
}

// startsAfter reports whether "after" makes g wait for another group, directly or not.
func (r *clusterReader) startsAfter(g *state.GroupConfig, other ids.Group) bool {
	earlier := slices.Clone(g.After)
	for i := 0; i < len(earlier); i++ {
		if next := r.cfg.Group(earlier[i]); next != nil {
			earlier = append(earlier, slices.DeleteFunc(slices.Clone(next.After), func(n ids.Group) bool { return slices.Contains(earlier, n) })...)
		}
	}
	return slices.Contains(earlier, other)
}

func isStorageLayer(res *state.ResourceConfig) bool {
	return res.IsStorage() || usesDiskDirectly(res) || isDRBD(*res)
}

// providesData reports whether res can bring the data of a stateful program to another node. A replicated database does so only for its own
// companions, such as its backup job.
func providesData(res *state.ResourceConfig, program string) bool {
	isSameProgram := statefulProgram(res) == program || strings.HasPrefix(res.Kind(), program)
	return isStorageLayer(res) || res.Copies == state.Promoted && isSameProgram
}

// storageAdvice says how the data of a stateful program can follow it to another node.
func storageAdvice(res *state.ResourceConfig) string {
	advice := "add a 'filesystem' entry for its data above it (docs/how-to/shared-storage.md, docs/how-to/drbd.md)"
	if res.RunsEverywhere() {
		advice = "remove 'clone' from it and " + advice
	}
	switch statefulProgram(res) {
	case "postgres", "pgsql":
		return advice + ", or replace it with a replicated 'postgresql' entry (docs/tutorials/postgresql.md)"
	case "mysql", "mariadb", "redis":
		return advice + ", or replicate it (docs/how-to/replicated-agents.md)"
	}
	return advice
}
