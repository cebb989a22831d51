package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// MaxReplicas is the largest number of replicated or cloned resources in a configuration. Each of them causes
// work on every node of its group.
const MaxReplicas = 64

// checkReplicationConfig validates the replication modes and the 'beside' constraints of a configuration.
func checkReplicationConfig(c *Config) error {
	count := 0
	for i := range c.Groups {
		g := &c.Groups[i]
		for j := range g.Resources {
			switch r := &g.Resources[j]; {
			case r.MinStandbys != 0 && (r.Copies != Promoted || r.MinStandbys < 0 || r.MinStandbys >= len(g.Nodes)):
				return fmt.Errorf("group %s: %s cannot have %d standbys", g.Name, r.ID, r.MinStandbys)
			case r.Copies == "":
				continue
			case r.Copies != Promoted && r.Copies != Cloned && r.Copies != Followed:
				return fmt.Errorf("group %s: resource %s has the invalid replication mode %q", g.Name, r.ID, r.Copies)
			case r.Copies == Promoted && r.MayRunTwice:
				return fmt.Errorf("group %s: %s must not be promoted on two nodes", g.Name, r.ID)
			}
			if count++; count > MaxReplicas {
				return fmt.Errorf("more than %d resources are replicated or cloned", MaxReplicas)
			}
		}
		if err := checkAsyncNodes(g); err != nil {
			return err
		}
		if problem, _ := c.CheckReplicaOf(g); problem != "" {
			return errors.New(problem)
		}
		for _, name := range g.Beside {
			cloned := func(r ResourceConfig) bool { return r.Copies == Cloned }
			if o := c.Group(name); o == nil || o == g || !slices.ContainsFunc(o.Resources, cloned) {
				return fmt.Errorf("group %s is configured to run beside %s, which is not another group with a clone", g.Name, name)
			}
		}
	}
	return nil
}

// checkStepReplicas checks rule 24. Only a node in the in-sync set may become the owner. The set may grow only
// by a report from an owner that is in the set or adds only itself, or by an operator's decision while no
// replica is promoted.
func checkStepReplicas(old, new State, cmd Command) (v []Violation) {
	violate := func(f string, a ...any) { v = append(v, Violation{"rule 24", fmt.Sprintf(f, a...)}) }
	for i := range new.Replicas {
		n, o := &new.Replicas[i], old.Replica(new.Replicas[i].Resource)
		was, is := old.groupOfPromotedResource(n.Resource), new.groupOfPromotedResource(n.Resource)
		if is != nil && (was == nil || was.Epoch != is.Epoch) && !slices.Contains(n.Complete, is.Owner.Node) {
			violate("%s is promoted on %s, which may lack acknowledged writes", n.Resource, is.Owner.Node)
		}
		if o == nil || o.Version == 0 || !slices.ContainsFunc(n.Complete, func(x ids.Node) bool { return !slices.Contains(o.Complete, x) }) {
			continue
		}
		_, accepted := cmd.(ReplicaAccept)
		_, changed := cmd.(ReplicaSet)
		addsSelf := changed && was != nil && new.Has(ruleOwnerRejoinsInSyncSet) &&
			!slices.ContainsFunc(n.Complete, func(x ids.Node) bool { return x != was.Owner.Node && !slices.Contains(o.Complete, x) })
		if !(accepted && was == nil || addsSelf || changed && was != nil && slices.Contains(o.Complete, was.Owner.Node)) {
			violate("%T changes the in-sync replicas of %s from %s to %s", cmd, n.Resource, JoinNodes(o.Complete), JoinNodes(n.Complete))
		}
	}
	return v
}

// groupOfPromotedResource returns the group whose owner may have promoted resource r, or nil.
func (s *State) groupOfPromotedResource(r ids.Resource) *Group {
	for i := range s.Groups {
		if g := &s.Groups[i]; hasPromotable(g.Held, r) || hasPromotable(g.Dropped, r) {
			return g
		}
	}
	return nil
}
