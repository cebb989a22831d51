package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// AddedResource is a resource that was added to a group while that ran, and that has not run since. It never takes the others
// down with it: where it does not start they run on without it, also after a takeover.
type AddedResource struct {
	Resource ids.Resource `json:"resource"`
	// Why is why it did not start; "" while it was not tried.
	Why string `json:"why,omitempty"`
}

// FindAdded returns the entry of a resource that has not run in the group yet, or nil.
func (g *Group) FindAdded(id ids.Resource) *AddedResource {
	for i := range g.Added {
		if g.Added[i].Resource == id {
			return &g.Added[i]
		}
	}
	return nil
}

// clearFailuresOfChanged forgets what went wrong with resources that a new configuration changes or takes out: a failure counts for
// the content that failed. Where it is not known which resource it was, any change of the group's counts.
func (c applyContext) clearFailuresOfChanged(g *Group, old, now *GroupConfig) {
	if !c.formatEnabled(7) || old == nil || now == nil || SameResources(old.Resources, now.Resources) {
		return
	}
	changed := func(id ids.Resource) bool { return id == "" || !isResourceUnchanged(old.Resources, now.Resources, id) }
	g.Failures = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Failures), func(f Failure) bool { return changed(f.Resource) }))
	if g.Halted != "" && changed(g.HaltedBy) {
		g.Halted, g.HaltedBy = "", ""
	}
	if g.Phase != PhaseStopFailed {
		g.Fenced = nil
	}
	g.Added = nilIfEmpty(
		slices.DeleteFunc(slices.Clone(g.Added), func(a AddedResource) bool { return now.Resource(a.Resource) == nil }),
	)
	for i := range g.Added {
		if changed(g.Added[i].Resource) {
			g.Added[i].Why = ""
		}
	}
}

// isResourceUnchanged reports whether two lists have a resource with the same parameters, or neither has it.
func isResourceUnchanged(a, b []ResourceConfig, id ids.Resource) bool {
	x, y := findResource(a, id), findResource(b, id)
	return (x == nil && y == nil) || (x != nil && y != nil && SameParameters(*x, *y))
}

func findResource(list []ResourceConfig, id ids.Resource) *ResourceConfig {
	i := slices.IndexFunc(list, func(r ResourceConfig) bool { return r.ID == id })
	if i < 0 {
		return nil
	}
	return &list[i]
}

// Resource returns the resource of that id, or nil.
func (g *GroupConfig) Resource(id ids.Resource) *ResourceConfig { return findResource(g.Resources, id) }

// recordAdded notes what a running group is given besides what it ran.
func (c applyContext) recordAdded(g *Group, now []ResourceConfig) {
	if !c.formatEnabled(7) || g.Phase != PhaseStarted {
		return
	}
	for _, r := range now {
		if findResource(g.Held, r.ID) == nil && g.FindAdded(r.ID) == nil {
			g.Added = append(slices.Clone(g.Added), AddedResource{Resource: r.ID})
		}
	}
}

// recordAddedDuringMove does the same for a group that is on its way from one owner to the next, for what is put at the end of its
// list. What stands before another resource may be needed by that, and is started in its order.
func (c applyContext) recordAddedDuringMove(g *Group, old, now *GroupConfig) {
	if !c.formatEnabled(8) || g.Phase != PhaseRevoked && g.Phase != PhaseGranted || g.Stopped || old == nil || now == nil {
		return
	}
	had := len(old.Resources)
	if len(now.Resources) <= had || !SameResources(old.Resources, now.Resources[:had]) || addsPromotable(old.Resources, now.Resources) {
		return
	}
	for _, r := range now.Resources[had:] {
		if findResource(g.Held, r.ID) == nil && g.FindAdded(r.ID) == nil {
			g.Added = append(slices.Clone(g.Added), AddedResource{Resource: r.ID})
		}
	}
}
