package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// This file keeps a change of the configuration from starting a second instance of something that may be running outside
// picket's control: on a former owner (rule 31), or under an operator's restriction.

// promisesSingleInstance reports whether c has resource r, and relies on fencing for it.
func (c *Config) promisesSingleInstance(r ids.Resource) bool {
	return slices.ContainsFunc(c.Groups, func(g GroupConfig) bool {
		configured := g.Resource(r)
		return configured != nil && configured.Proof().NeedsFencing()
	})
}

// outlastsLapse reports whether r keeps running on a former owner until that node stops it.
func (r *ResourceConfig) outlastsLapse() bool { return !r.IsExpiringAddress() && !r.needsNoProof() }

// WhyFormerOwnerOverlaps explains why next cannot keep its promise of a single instance, because a node that has lost a group
// without fencing, or is about to, may still be running one of the resources. It returns "" if there is no such node.
func (s *State) WhyFormerOwnerOverlaps(next *Config) string {
	formers := s.FormerOwners
	for i := range s.Groups {
		if g := &s.Groups[i]; g.LapseAt != 0 {
			formers = append(slices.Clip(formers), NewFormerOwner(g.Name, g.Owner, g.Epoch, slices.Concat(g.Held, g.Dropped)))
		}
	}
	for _, f := range formers {
		for _, r := range f.StillRunning {
			if next.promisesSingleInstance(r) && !s.Config.promisesSingleInstance(r) {
				return fmt.Sprintf("%s may still be running %s, which the change puts into a group that must never run twice; "+
					"first stop it there, or reboot or fence %[1]s", f.Owner.Node, r)
			}
		}
	}
	return ""
}

// notePromisedResources updates g.Promised for the configuration next.
func (c applyContext) notePromisedResources(g *Group, next *Config) {
	g.Promised = nil
	if !c.has(RuleFormerOwnersBindConfig) || g.LapseAt != 0 {
		return
	}
	for _, r := range slices.Concat(g.Held, g.Dropped) {
		if r.outlastsLapse() && !r.Proof().NeedsFencing() && next.promisesSingleInstance(r.ID) && !slices.Contains(g.Promised, r.ID) {
			g.Promised = append(g.Promised, r.ID)
		}
	}
}

// HoldsPromisedResource reports whether the owner may still be running one of the resources in g.Promised.
func (g *Group) HoldsPromisedResource() bool {
	isPromised := func(r ResourceConfig) bool { return slices.Contains(g.Promised, r.ID) }
	return len(g.Promised) > 0 && (slices.ContainsFunc(g.Held, isPromised) || slices.ContainsFunc(g.Dropped, isPromised))
}

// Heirs yields each configured group together with every other group that takes over one of its resources in next.
func (s *State) Heirs(next *Config) iter.Seq2[*Group, *GroupConfig] {
	return func(yield func(*Group, *GroupConfig) bool) {
		groupOf := map[ids.Resource]*GroupConfig{}
		for i := range next.Groups {
			for _, r := range next.Groups[i].Resources {
				groupOf[r.ID] = &next.Groups[i]
			}
		}
		for _, old := range s.Config.Groups {
			var seen []*GroupConfig
			for _, r := range old.Resources {
				if heir := groupOf[r.ID]; heir != nil && heir.Name != old.Name && !r.IsCheck() && !slices.Contains(seen, heir) {
					if seen = append(seen, heir); !yield(s.Group(old.Name), heir) {
						return
					}
				}
			}
		}
	}
}

// WhyRestrictionEnds explains which of an operator's restrictions would cease to apply to a resource that next moves to another
// group, or returns "". Restrictions belong to a group's name, and the operator may be running the resource by hand.
func (s *State) WhyRestrictionEnds(next *Config) string {
	for g, heir := range s.Heirs(next) {
		var restriction, end string
		banned := slices.IndexFunc(g.Bans, func(b Ban) bool { return slices.Contains(heir.Nodes, b.Node) })
		switch {
		case g.Unmanaged:
			restriction, end = "is unmanaged", "group manage "+string(g.Name)
		case s.IsUnmanaged(g):
			restriction, end = "is on a node in maintenance mode", "node online "+string(g.Owner.Node)
		case next.StartDisabledBy(heir.Name) != "":
			continue
		case g.Stopped && g.StoppedBy != "" || g.Halted != "":
			restriction, end = "is stopped", "group start "+string(g.Name)
		case banned >= 0:
			restriction, end = "is banned from "+string(g.Bans[banned].Node), fmt.Sprintf("group unban %s %s", g.Name, g.Bans[banned].Node)
		default:
			continue
		}
		return fmt.Sprintf("group %s %s, but that would not apply to group %s, which takes over its resources; to end that first, run: picket %s",
			g.Name, restriction, heir.Name, end)
	}
	return ""
}
