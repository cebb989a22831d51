package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Reserved indexes the objects that the owners of groups may be using, by Claim.What (rule 4). Build it once
// with [State.Reserved] and reuse it for many lookups.
type Reserved map[string][]holder

// holder is a group whose owner may be using a reserved object.
type holder struct {
	group  ids.Group
	node   ids.Node
	shared bool
}

// Reserved returns the objects that the owners of all groups may be using, under any configuration of their
// current epochs.
func (s *State) Reserved() Reserved {
	r := make(Reserved, s.countHeldResources())
	for i := range s.Groups {
		r.add(s, &s.Groups[i])
	}
	return r
}

// Contested is like Reserved, but is valid only for lookups of the resources in the current configuration. That lets it leave out
// nearly everything in a large cluster.
//
// The IDs of configured resources are unique. An owner that holds exactly its configured resources can therefore conflict with
// another group only over an object that some configured resource claims in addition to its ID.
func (s *State) Contested() Reserved {
	var buf claimBuffer
	additional := map[string]bool{}
	for i := range s.Config.Groups {
		list := s.Config.Groups[i].Resources
		for j := range list {
			for _, c := range s.effectiveClaims(&list[j], buf[:]) {
				if c.What != string(list[j].ID) {
					additional[c.What] = true
				}
			}
		}
	}
	isAdditional := func(r ResourceConfig) bool {
		return slices.ContainsFunc(s.effectiveClaims(&r, buf[:]), func(c Claim) bool { return additional[c.What] })
	}
	r := Reserved{}
	for i := range s.Groups {
		g := &s.Groups[i]
		gc := s.Config.groupAt(i, g.Name)
		if gc == nil || !Untouched(g.Held, gc.Resources) || len(g.Dropped)+len(g.Disks) > 0 ||
			len(additional) > 0 && slices.ContainsFunc(g.Held, isAdditional) {
			r.add(s, g)
		}
	}
	return r
}

// add adds the objects that the owner of g may be using. It does not remove the group's existing reservations.
func (r Reserved) add(s *State, g *Group) {
	if g.Epoch == 0 {
		return
	}
	var buf claimBuffer
	sole := []holder{{g.Name, g.Owner.Node, false}} // Shared by all objects that only this group uses. Its capacity is 1, so append copies it.
	for _, list := range [][]ResourceConfig{g.Held, g.Dropped} {
		for i := range list {
			for _, c := range s.effectiveClaims(&list[i], buf[:]) {
				switch others := r[c.What]; {
				case strings.HasPrefix(c.What, directoryPrefix) && s.configHasClaim(g.Name, c):
				case others == nil && !c.Shared:
					r[c.What] = sole
				default:
					r[c.What] = append(others, holder{g.Name, g.Owner.Node, c.Shared})
				}
			}
		}
	}
	for _, d := range g.Disks {
		for _, c := range d.Claims {
			if d.Waits == "" {
				r[c.What] = append(r[c.What], holder{g.Name, g.Owner.Node, c.Shared})
			}
		}
	}
}

// effectiveClaims returns the claims of r under the enabled format. Before format 7, that is only the
// resource's ID.
func (s *State) effectiveClaims(r *ResourceConfig, buf []Claim) []Claim {
	switch {
	case !s.Has(ruleObjectClaims):
		return []Claim{{What: string(r.ID)}}
	case !s.Has(ruleSharedDeviceDirectories):
		return r.unfilteredClaims(buf)
	}
	return r.claimsIn(buf)
}

// configHasClaim reports whether the current configuration gives group g a resource with claim c.
func (s *State) configHasClaim(g ids.Group, c Claim) bool {
	gc := s.Config.Group(g)
	return gc != nil &&
		slices.ContainsFunc(gc.Resources, func(r ResourceConfig) bool { return slices.Contains(r.Claims(), c) })
}

// ConflictReason returns a reason that names the other owner which may still be using something that res, a
// resource of group g, needs. It returns the zero Reason if there is no conflict.
func (r Reserved) ConflictReason(s *State, g ids.Group, res *ResourceConfig) reason.Reason {
	if len(r) == 0 {
		return reason.Reason{}
	}
	var buf claimBuffer
	for _, c := range s.effectiveClaims(res, buf[:]) {
		holders := r[c.What]
		if byGroup := func(a, b holder) int { return cmp.Compare(a.group, b.group) }; !slices.IsSortedFunc(holders, byGroup) {
			holders = slices.SortedStableFunc(slices.Values(holders), byGroup) // The reason must not depend on the order of the grants.
		}
		for _, k := range holders {
			switch {
			case k.group == g || c.Shared && k.shared:
			case c.What == string(res.ID):
				return reason.New(reason.ResourceKept, "resource", c.What, "node", string(k.node))
			default:
				return reason.New(reason.ClaimKept, "resource", string(res.ID), "what", c.What,
					"group", string(k.group), "node", string(k.node))
			}
		}
	}
	return reason.Reason{}
}

// mustWaitFor reports whether g must run without res until another owner has released something that res needs.
// It is false for a resource that g already holds.
func (r Reserved) mustWaitFor(s *State, g *Group, res ResourceConfig) bool {
	why := r.ConflictReason(s, g.Name, &res)
	return (!why.IsZero() || s.hasYetToStop(g.Owner.Node, res)) && !containsResource(g.Held, res)
}

// containsResource reports whether list contains a resource with the ID and the parameters of r.
func containsResource(list []ResourceConfig, r ResourceConfig) bool {
	return slices.ContainsFunc(list, func(h ResourceConfig) bool { return h.ID == r.ID && SameParameters(h, r) })
}
