package state

import (
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// DefaultsToStandby reports whether the group's resource r requires one standby unless the cluster file says otherwise. With
// three replicas, that costs no availability when a single node fails.
func (g *GroupConfig) DefaultsToStandby(r *ResourceConfig) bool {
	return len(g.Nodes) >= 3 && r.MinStandbys == 0 && r.IsSynchronousPostgreSQL()
}

// RequiredStandbys returns the number of in-sync standbys without which a primary with the configuration r acknowledges no write.
// It never exceeds what the resource has once had, so that no write waits for a first base backup.
func (s *State) RequiredStandbys(r *ResourceConfig) int {
	x := s.Replica(r.ID)
	if x == nil || !s.Has(RuleStandbyByDefault) {
		return r.MinStandbys
	}
	want := r.MinStandbys
	if g := s.Config.Group(s.GroupOf(r.ID)); g != nil && g.DefaultsToStandby(r) && !slices.Contains(s.Config.MayCommitAlone, r.ID) {
		want = 1
	}
	return min(want, x.PeakStandbys)
}

// IsStalled reports whether node n is in the in-sync set of r, but the current primary reports that it confirms no writes. Such a
// standby can take over, but does not count toward RequiredStandbys.
func (s *State) IsStalled(r ids.Resource, n ids.Node) bool {
	x := s.Replica(r)
	return x != nil && slices.Contains(x.Complete, n) && slices.ContainsFunc(x.Copies, func(c Copy) bool {
		return c.Stalled != "" && slices.Contains(strings.Split(c.Stalled, ", "), string(n)) &&
			slices.ContainsFunc(s.Groups, func(g Group) bool {
				return g.Owner.Node == c.Node && g.Owner.Boot == c.Boot && g.LapseAt == 0 && hasPromotable(g.Held, r)
			})
	})
}

// WorkingReplicas returns the in-sync set of r without the stalled standbys.
func (s *State) WorkingReplicas(r ids.Resource) []ids.Node {
	return cloneWithout(s.Replica(r).Complete, func(n ids.Node) bool { return s.IsStalled(r, n) })
}

// configuredStandbys returns the MinStandbys of a resource in the configuration, or 0 if it is not there.
func (s *State) configuredStandbys(r ids.Resource) int {
	if g := s.Config.Group(s.GroupOf(r)); g != nil && g.Resource(r) != nil {
		return g.Resource(r).MinStandbys
	}
	return 0
}

// raisePeakStandbys updates Replica.PeakStandbys after the in-sync set has grown.
func (c applyContext) raisePeakStandbys(r *Replica) {
	if c.has(RuleStandbyByDefault) {
		r.PeakStandbys = max(r.PeakStandbys, len(r.Complete)-1)
	}
}

// limitPeakStandbys forgets the standbys for which a group has no nodes left, because their successors need a first base backup.
func (c applyContext) limitPeakStandbys() {
	for _, x := range c.s.Replicas {
		if x.PeakStandbys == 0 {
			continue
		}
		if g := c.s.Config.Group(c.s.GroupOf(x.Resource)); g != nil && x.PeakStandbys >= len(g.Nodes) {
			c.mutableReplica(x.Resource).PeakStandbys = max(len(g.Nodes)-1, 0)
		}
	}
}

// migrateStandbys enables RuleStandbyByDefault without blocking or releasing any write.
func (c applyContext) migrateStandbys() {
	for _, x := range c.s.Replicas {
		c.mutableReplica(x.Resource).PeakStandbys = max(len(x.Complete)-1, c.s.configuredStandbys(x.Resource))
	}
	c.s.Config.migrateMayCommitAlone()
	if p := c.s.Confirmation; p != nil {
		c.s.Confirmation = new(*p)
		c.s.Confirmation.Previous.migrateMayCommitAlone()
	}
}

// zeroStandbysLine matches 'min_standbys: 0' unless its line is a comment.
var zeroStandbysLine = regexp.MustCompile(`(?m)^[ \t]*(?:[^#\s].*)?min_standbys\W*0`)

// migrateMayCommitAlone preserves 'min_standbys: 0', which format 10 stores like an omitted key. Apply cannot parse the text, so one
// such line exempts every database of the file. The status compares the result with the text, and reports a needless exemption.
func (c *Config) migrateMayCommitAlone() {
	if !zeroStandbysLine.MatchString(c.Source) {
		return
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		for j := range g.Resources {
			if r := &g.Resources[j]; g.DefaultsToStandby(r) {
				c.MayCommitAlone = append(c.MayCommitAlone, r.ID)
			}
		}
	}
}

// describeStandbyWaivers describes the databases that get or lose an entry in Config.MayCommitAlone.
func describeStandbyWaivers(old, c *Config) (out []string) {
	for _, id := range c.MayCommitAlone {
		if !slices.Contains(old.MayCommitAlone, id) {
			out = append(out, string(id)+" acknowledges commits even if no standby has them (min_standbys: 0)")
		}
	}
	for _, id := range old.MayCommitAlone {
		defaults := func(g GroupConfig) bool { return g.Resource(id) != nil && g.DefaultsToStandby(g.Resource(id)) }
		if !slices.Contains(c.MayCommitAlone, id) && slices.ContainsFunc(c.Groups, defaults) {
			out = append(out, "commits to "+string(id)+" require a standby")
		}
	}
	return out
}
