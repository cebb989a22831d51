package state

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Reserved is what the owners of groups may be using, by Claim.What (rule 4). It is made once for many questions.
type Reserved map[string][]holder

// holder is a group whose owner may be using something.
type holder struct {
	group  ids.Group
	node   ids.Node
	shared bool
}

// Reserved lists what the owners of all groups may be using, by any configuration of their epochs.
func (s *State) Reserved() Reserved {
	r := make(Reserved, s.countHeldResources())
	for i := range s.Groups {
		r.add(s, &s.Groups[i])
	}
	return r
}

// add lists what the owner of a group may be using. What is listed of it already stays.
func (r Reserved) add(s *State, g *Group) {
	if g.Epoch == 0 {
		return
	}
	for _, list := range [][]ResourceConfig{g.Held, g.Dropped} {
		for i := range list {
			for _, c := range s.effectiveClaims(&list[i]) {
				if !strings.HasPrefix(c.What, directoryPrefix) || !s.configHasClaim(g.Name, c) {
					r[c.What] = append(r[c.What], holder{g.Name, g.Owner.Node, c.Shared})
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

// effectiveClaims are those of a resource that count: before format 7 its id alone.
func (s *State) effectiveClaims(r *ResourceConfig) []Claim {
	switch {
	case !s.FormatEnabled(7):
		return []Claim{{What: string(r.ID)}}
	case !s.FormatEnabled(8):
		return r.unfilteredClaims()
	}
	return r.Claims()
}

// configHasClaim reports whether the configuration in force gives a group something with that claim.
func (s *State) configHasClaim(g ids.Group, c Claim) bool {
	gc := s.Config.Group(g)
	return gc != nil &&
		slices.ContainsFunc(gc.Resources, func(r ResourceConfig) bool { return slices.Contains(r.Claims(), c) })
}

// ConflictReason says which other group's owner may still be using what a resource of a group needs, or nothing.
func (r Reserved) ConflictReason(s *State, g ids.Group, res *ResourceConfig) reason.Reason {
	for _, c := range s.effectiveClaims(res) {
		for _, k := range r[c.What] {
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

// mustWaitFor reports whether a group has to do without a resource until another owner has given back what it needs. What
// it has already is not taken from it.
func (r Reserved) mustWaitFor(s *State, g *Group, res ResourceConfig) bool {
	why := r.ConflictReason(s, g.Name, &res)
	return !why.IsZero() && !containsResource(g.Held, res)
}

// containsResource reports whether a resource is in a list, as it is.
func containsResource(list []ResourceConfig, r ResourceConfig) bool {
	return slices.ContainsFunc(list, func(h ResourceConfig) bool { return h.ID == r.ID && SameParameters(h, r) })
}
