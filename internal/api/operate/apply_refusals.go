package operate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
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

// refuseOmittedGroups refuses a file that would remove all groups by saying nothing about them. That includes stopped groups,
// which would start when the complete file is applied again. A rollback is exempt, because a stored revision cannot be
// edited. op.Force does not apply, because scripts set it for other reasons.
func refuseOmittedGroups(s *state.State, c config.Cluster, op control.Operation) error {
	isRollback := op.Kind == Rollback || op.Kind == ApplyUnconfirmed && op.Target != 0
	if !c.GroupsOmitted || isRollback || len(s.Config.Groups) == 0 {
		return nil
	}
	var names []string
	for _, g := range s.Config.Groups {
		names = append(names, string(g.Name))
	}
	return control.Refused(string(reason.RefusedConfig),
		fmt.Sprintf("'groups' is missing or has no value in %s, which would stop and remove %s",
			cmp.Or(op.File, "the file"), display.Truncate(strings.Join(names, ", "), 200)),
		"check that the file is complete; only if you mean to remove every group, write 'groups: {}'")
}

// refuseOmittedGroupsForOlderLeader makes that check on the node that has received op, while the leader may run a
// version that lacks it.
func refuseOmittedGroupsForOlderLeader(s state.State, op control.Operation) error {
	if s.Format == state.Format || op.IfUnconfigured || !slices.Contains([]string{Apply, ApplyCheck, ApplyUnconfirmed}, op.Kind) {
		return nil
	}
	c, err := config.ParseClusterUpdate("", []byte(op.Text), storedSources(s)...)
	if err != nil {
		return nil // The leader reports it.
	}
	return refuseOmittedGroups(&s, c, op)
}

// refuseSecondInstance refuses a configuration that could start a resource that is running outside picket's control. force
// overrides only the operator's own restrictions.
func refuseSecondInstance(s *state.State, next *state.Config, force bool) error {
	if why := s.WhyFormerOwnerOverlaps(next); why != "" {
		return control.Refused(string(reason.RefusedConfig), why, "then apply the file again")
	}
	if why := s.WhyRestrictionEnds(next); why != "" && !force {
		return control.Refused(string(reason.RefusedConfig), why, "do that, leave the resources in their group, or add --force to apply the file anyway")
	}
	return nil
}
