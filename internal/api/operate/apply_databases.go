package operate

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/postgresql"
)

// refuseReplacedDatabase refuses a configuration that would stop a database in favor of one that the cluster does not know, as a
// mistyped name or version would. op.Force does not apply, because scripts set it for other reasons.
func refuseReplacedDatabase(s *state.State, next *state.Config) error {
	isKnown := func(id ids.Resource) bool { x := s.Replica(id); return x != nil && x.Version != 0 }
	for i := range next.Groups {
		g := &next.Groups[i]
		added := findDatabase(g, func(id ids.Resource) bool { return !isKnown(id) })
		if added == "" {
			continue
		}
		for j := range s.Config.Groups {
			old := &s.Config.Groups[j]
			removed := findDatabase(old, func(id ids.Resource) bool { return isKnown(id) && g.Resource(id) == nil })
			if removed == "" || s.Group(old.Name).Stopped || !servesSameClients(old, g) {
				continue
			}
			return control.Refused(string(reason.RefusedConfig),
				fmt.Sprintf("the file would stop %s, the database of group %s, and put %s in its place", removed, old.Name, added),
				fmt.Sprintf("write 'postgresql: %s'; only if you mean to replace the database, first run: picket group stop %s",
					removed[len(postgresql.Kind.Name)+1:], old.Name))
		}
	}
	return nil
}

// findDatabase returns the first PostgreSQL resource of g that satisfies match, or "".
func findDatabase(g *state.GroupConfig, match func(ids.Resource) bool) ids.Resource {
	for _, r := range g.Resources {
		if r.Kind() == postgresql.Kind.Name && match(r.ID) {
			return r.ID
		}
	}
	return ""
}

// servesSameClients reports whether two groups have the same name, or a virtual IP in common.
func servesSameClients(a, b *state.GroupConfig) bool {
	return a.Name == b.Name || slices.ContainsFunc(a.Resources, func(r state.ResourceConfig) bool { return r.IP != nil && b.Resource(r.ID) != nil })
}
