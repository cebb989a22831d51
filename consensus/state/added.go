package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// AddedResource is a resource that was added to a running group and has not run yet. If it fails to start, the
// other resources keep running without it, even after a failover.
type AddedResource struct {
	Resource ids.Resource `json:"resource"`
	// Why explains why the resource failed to start. It is "" until a start has been attempted.
	Why string `json:"why,omitempty"`
	// ReplacedAt is the index of the entry that added the resource, if that entry also removed one with a similar
	// purpose. Clients then lack something that they had until this resource has started.
	ReplacedAt uint64 `json:"replaced_at,omitempty"`
	// FailedOn lists the nodes on which such a replacement has failed to start since the last cleanup (format 11). The group tries each of
	// the others once.
	FailedOn []ids.Node `json:"failed_on,omitempty"`
}

// FindAdded returns the element of g.Added for the given resource, or nil.
func (g *Group) FindAdded(id ids.Resource) *AddedResource {
	for i := range g.Added {
		if g.Added[i].Resource == id {
			return &g.Added[i]
		}
	}
	return nil
}

// retryReplacementsOn forgets that replacements have failed on node n, or on any node if n is "".
func (g *Group) retryReplacementsOn(n ids.Node) {
	g.Added = slices.Clone(g.Added)
	for i := range g.Added {
		g.Added[i].FailedOn = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Added[i].FailedOn), func(x ids.Node) bool { return n == "" || x == n }))
	}
}

// clearFailuresOfChanged clears the failures of resources that a new configuration changes or removes, because
// a failure applies only to the parameters that failed. A failure of an unknown resource is cleared by any
// change to the group's resources.
func (c applyContext) clearFailuresOfChanged(g *Group, old, now *GroupConfig) {
	if !c.has(ruleFailuresNameResource) || old == nil || now == nil || SameResources(old.Resources, now.Resources) {
		return
	}
	changed := func(id ids.Resource) bool { return id == "" || !isResourceUnchanged(old.Resources, now.Resources, id) }
	g.Failures = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Failures), func(f Failure) bool { return changed(f.Resource) }))
	if g.Halted != "" && changed(g.HaltedBy) {
		g.Halted, g.HaltedBy = "", ""
	}
	if g.Phase != PhaseStopFailed {
		g.StopFence = nil
	}
	g.Added = nilIfEmpty(
		slices.DeleteFunc(slices.Clone(g.Added), func(a AddedResource) bool { return now.Resource(a.Resource) == nil }),
	)
	for i := range g.Added {
		if changed(g.Added[i].Resource) {
			g.Added[i].Why, g.Added[i].FailedOn = "", nil
		}
	}
}

// isResourceUnchanged reports whether the resource has the same parameters in both lists, or is in neither.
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

// Resource returns the group's resource with the given ID, or nil.
func (g *GroupConfig) Resource(id ids.Resource) *ResourceConfig { return findResource(g.Resources, id) }

// recordAddedResources records in g.Added the resources in now that are new to the running group. A check
// whose parameters have changed counts as new, so that a mistake in it cannot take a healthy service down.
func (c applyContext) recordAddedResources(g *Group, now []ResourceConfig) {
	if !c.has(ruleAddedResources) || g.Phase != PhaseStarted {
		return
	}
	for _, r := range now {
		old := findResource(g.Held, r.ID)
		if (old == nil || r.IsCheck() && !SameParameters(*old, r)) && g.FindAdded(r.ID) == nil {
			added := AddedResource{Resource: r.ID}
			if c.has(ruleReplacedResources) && replacesResource(r, g.Held, now) {
				added.ReplacedAt = c.index
			}
			g.Added = append(slices.Clone(g.Added), added)
		}
	}
}

// replacesResource reports whether the new resource r takes the place of one that is in old but not in now. A virtual IP can
// replace only another virtual IP. Checks serve no clients, so they neither replace nor are replaced.
func replacesResource(r ResourceConfig, old, now []ResourceConfig) bool {
	return !r.IsCheck() && slices.ContainsFunc(old, func(o ResourceConfig) bool {
		return !o.IsCheck() && (o.IP == nil) == (r.IP == nil) && findResource(now, o.ID) == nil
	})
}

// recordAddedDuringMove is like recordAddedResources for a group that is moving between owners, but records only
// resources that were appended to the list. A resource that precedes another may be needed by it, and is
// started in the normal order.
func (c applyContext) recordAddedDuringMove(g *Group, old, now *GroupConfig) {
	if !c.has(ruleAddedDuringMove) || g.Phase != PhaseRevoked && g.Phase != PhaseGranted || g.Stopped || old == nil || now == nil {
		return
	}
	had := len(old.Resources)
	if len(now.Resources) <= had || !SameResources(old.Resources, now.Resources[:had]) || addsPromotable(old.Resources, now.Resources) {
		return
	}
	if changesDisks(old.Resources, now.Resources) {
		return
	}
	for _, r := range now.Resources[had:] {
		if findResource(g.Held, r.ID) == nil && g.FindAdded(r.ID) == nil {
			g.Added = append(slices.Clone(g.Added), AddedResource{Resource: r.ID})
		}
	}
}
