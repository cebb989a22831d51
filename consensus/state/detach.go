package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// This file holds the log's part of fencing by replication (rule 28). A synchronous primary acknowledges nothing without
// every standby of the in-sync set, so it is harmless once one of them has detached from it.

// IsFencedByReplication reports whether a detached standby is accepted as proof against a former primary of the resource.
func (r ResourceConfig) IsFencedByReplication() bool { return r.Proof().Kind == ProofReplication }

// IsFencedByReplication reports whether the group has 'proof: replication'.
func (g *GroupConfig) IsFencedByReplication() bool {
	return slices.ContainsFunc(g.Resources, ResourceConfig.IsFencedByReplication)
}

// ResourcesFencedByReplication yields the resources that the group's owner may have promoted, and of which a standby must
// detach before the ownership can lapse.
func (g *Group) ResourcesFencedByReplication() iter.Seq[ids.Resource] {
	return func(yield func(ids.Resource) bool) {
		for _, list := range [][]ResourceConfig{g.Held, g.Dropped} {
			for i := range list {
				if list[i].IsFencedByReplication() && !yield(list[i].ID) {
					return
				}
			}
		}
	}
}

// IsFencedByReplication reports whether the group's ownership can lapse, and needs a detached standby for that.
func (g *Group) IsFencedByReplication() bool {
	return g.Proof().Kind == ProofReplication
}

// InSyncStandbys returns the nodes of the in-sync set of r other than the owner of g.
func (s *State) InSyncStandbys(g *Group, r ids.Resource) []ids.Node {
	x := s.Replica(r)
	if x == nil {
		return nil
	}
	return cloneWithout(x.Complete, func(n ids.Node) bool { return n == g.Owner.Node })
}

// DetachedStandbys returns the in-sync standbys of r that have stopped accepting writes from the current owner of g.
func (s *State) DetachedStandbys(g *Group, r ids.Resource) []ids.Node {
	return slices.DeleteFunc(s.InSyncStandbys(g, r), func(n ids.Node) bool {
		c := s.LatestReplicaReport(r, n)
		return c == nil || c.Detached != g.Epoch
	})
}

// ResourceWithoutStandby returns a resource of g that is fenced by replication and has no in-sync standby, or "". Its
// primary acknowledges writes alone.
func (s *State) ResourceWithoutStandby(g *Group) ids.Resource {
	for r := range g.ResourcesFencedByReplication() {
		if len(s.InSyncStandbys(g, r)) == 0 {
			return r
		}
	}
	return ""
}

// UndetachedResource returns a resource of g that is fenced by replication and whose primary may still acknowledge new
// writes, or "".
func (s *State) UndetachedResource(g *Group) ids.Resource {
	for r := range g.ResourcesFencedByReplication() {
		if len(s.DetachedStandbys(g, r)) == 0 {
			return r
		}
	}
	return ""
}

// checkStepDetached checks rule 28: an ownership that includes a primary lapses only after an in-sync standby has detached.
func checkStepDetached(old, new *State, cmd Command) (v []Violation) {
	lapsed, ok := cmd.(Lapsed)
	if !ok {
		return nil
	}
	g, next := old.Group(lapsed.Group), new.Group(lapsed.Group)
	if g == nil || next != nil && next.Epoch == g.Epoch {
		return nil
	}
	for _, r := range slices.Concat(g.Held, g.Dropped) {
		x := old.Replica(r.ID)
		proves := func(c Copy) bool {
			return c.Detached == g.Epoch && c.Node != g.Owner.Node && slices.Contains(x.Complete, c.Node)
		}
		if r.Copies == Promoted && !(r.ProofLife > 0 && slices.ContainsFunc(x.Copies, proves)) {
			v = append(v, Violation{"rule 28", fmt.Sprintf("%s lost %s, but may still acknowledge writes of %s", g.Owner, g.Name, r.ID)})
		}
	}
	return v
}
