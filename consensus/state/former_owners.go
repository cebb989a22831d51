package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// FormerOwner records an ownership that ended by a Lapsed entry. Its node is neither stopped nor fenced, so it may still be
// running the resources that do not expire, and it has yet to stop all of them.
//
// The record ends when the node reports its stop, shuts down, reboots, is confirmed down or is removed. It does not belong to
// a group, because the group may be renamed or removed in the meantime.
type FormerOwner struct {
	Group ids.Group       `json:"group"`
	Owner ids.Incarnation `json:"owner"`
	Epoch ids.Epoch       `json:"epoch"`
	// Claims lists the objects that the resources use exclusively, as in Claim.What.
	Claims []string `json:"claims"`
	// StillRunning lists the resources that keep running until the node stops them.
	StillRunning []ids.Resource `json:"lasting,omitempty"`
	// Silenced is set if the deadline has cut those resources off from the network (rule 33).
	Silenced bool `json:"silenced,omitempty"`
}

// maxFormerOwners limits the length of State.FormerOwners. The oldest record is dropped first.
const maxFormerOwners = 2 * MaxGroupsLimit

// NewFormerOwner returns the record of an ended ownership that included the given resources.
func NewFormerOwner(group ids.Group, owner ids.Incarnation, epoch ids.Epoch, resources []ResourceConfig) FormerOwner {
	f := FormerOwner{Group: group, Owner: owner, Epoch: epoch}
	var buf claimBuffer
	for i := range resources {
		r := &resources[i]
		for _, c := range r.claimsIn(buf[:]) {
			if !c.Shared {
				f.Claims = append(f.Claims, c.What)
			}
		}
		if r.outlastsLapse() && !slices.Contains(f.StillRunning, r.ID) {
			f.StillRunning = append(f.StillRunning, r.ID)
		}
	}
	slices.Sort(f.Claims)
	f.Claims = slices.Compact(f.Claims)
	return f
}

// UnfinishedStops indexes the former ownerships of one node.
type UnfinishedStops struct {
	byGroup map[ids.Group]*FormerOwner
	byClaim map[string]*FormerOwner
}

// IndexUnfinishedStops returns the index of those records in list that belong to node n.
func IndexUnfinishedStops(list []FormerOwner, n ids.Node) *UnfinishedStops {
	u := &UnfinishedStops{map[ids.Group]*FormerOwner{}, map[string]*FormerOwner{}}
	for i := range list {
		if f := &list[i]; f.Owner.Node == n {
			u.byGroup[f.Group] = f
			for _, c := range f.Claims {
				u.byClaim[c] = f
			}
		}
	}
	return u
}

// Blocking returns a former ownership that the node must finish stopping before it can start the named group with the given
// resources, or nil. That stop would otherwise remove what the start has added.
func (u *UnfinishedStops) Blocking(group ids.Group, resources []ResourceConfig) *FormerOwner {
	if f := u.byGroup[group]; f != nil || len(u.byClaim) == 0 {
		return f
	}
	var buf claimBuffer
	for i := range resources {
		for _, c := range resources[i].claimsIn(buf[:]) {
			if f := u.byClaim[c.What]; f != nil {
				return f
			}
		}
	}
	return nil
}

// hasYetToStop reports whether node n is a former owner of something that resource r needs.
func (s *State) hasYetToStop(n ids.Node, r ResourceConfig) bool {
	return len(s.FormerOwners) > 0 && IndexUnfinishedStops(s.FormerOwners, n).Blocking("", []ResourceConfig{r}) != nil
}

// AwaitedStop returns a former ownership that the owner of g must finish stopping before it can add a configured resource to g,
// or nil.
func (s *State) AwaitedStop(g *Group) *FormerOwner {
	if len(s.FormerOwners) == 0 {
		return nil
	}
	gc := s.Config.Group(g.Name)
	if !g.differsFromConfig(gc) {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(gc.Resources), func(r ResourceConfig) bool { return containsResource(g.Held, r) })
	return IndexUnfinishedStops(s.FormerOwners, g.Owner.Node).Blocking("", missing)
}

// IsFormerPrimary reports whether a primary of resource r on boot b of node n is one that its standbys have fenced (rule 28).
func (s *State) IsFormerPrimary(r ids.Resource, n ids.Node, b ids.Boot) bool {
	return slices.ContainsFunc(s.FormerOwners, func(f FormerOwner) bool {
		return f.Owner.Node == n && f.Owner.Boot == b && slices.Contains(f.StillRunning, r)
	})
}

// recordFormerOwner records the ownership of g, which is about to lapse. An owner whose machine has rebooted runs nothing.
func (c applyContext) recordFormerOwner(g *Group) {
	if !c.has(ruleFormerOwners) || c.s.Node(g.Owner.Node).Up.Boot != g.Owner.Boot {
		return
	}
	list := c.s.FormerOwners
	if c.draft == nil || !Untouched(list, c.draft.formerOwners) {
		list = slices.Clip(list) // Other states share the array.
	}
	f := NewFormerOwner(g.Name, g.Owner, g.Epoch, slices.Concat(g.Held, g.Dropped))
	f.Silenced = g.VerifiedCoverage().Covered
	c.s.FormerOwners = keepLast(append(list, f), maxFormerOwners)
	if c.draft != nil {
		c.draft.formerOwners = c.s.FormerOwners
	}
}

// forgetFormerOwners removes the records for which ended returns true.
func (c applyContext) forgetFormerOwners(ended func(FormerOwner) bool) {
	if slices.ContainsFunc(c.s.FormerOwners, ended) {
		c.s.FormerOwners = cloneWithout(c.s.FormerOwners, ended)
	}
}

// checkFormerOwners checks that every former owner is a boot that may still be running.
func checkFormerOwners(s *State, violate func(rule, f string, a ...any)) {
	for i := range s.FormerOwners {
		f := &s.FormerOwners[i]
		if n := s.Node(f.Owner.Node); !s.Has(ruleFormerOwners) || n == nil || n.Up.Boot != f.Owner.Boot || n.Left {
			violate("rule 31", "%s is recorded as a former owner of group %s, but is not running", f.Owner, f.Group)
		}
	}
}
