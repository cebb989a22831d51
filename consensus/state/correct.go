package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// Added is a resource that was added to a group while that ran, and that has not run since. It never takes the others
// down with it: where it does not start they run on without it, also after a takeover.
type Added struct {
	Resource ids.Resource `json:"resource"`
	// Why is why it did not start; "" while it was not tried.
	Why string `json:"why,omitempty"`
}

// AddedAs returns the entry of a resource that has not run in the group yet, or nil.
func (g *Group) AddedAs(id ids.Resource) *Added {
	for i := range g.Added {
		if g.Added[i].Resource == id {
			return &g.Added[i]
		}
	}
	return nil
}

// corrected forgets what went wrong with resources that a new configuration changes or takes out: a failure counts for
// the content that failed. Where it is not known which resource it was, any change of the group's counts.
func (c ctx) corrected(g *Group, old, now *GroupConfig) {
	if !c.knows(7) || old == nil || now == nil || SameResources(old.Resources, now.Resources) {
		return
	}
	other := func(id ids.Resource) bool { return id == "" || !sameContent(old.Resources, now.Resources, id) }
	g.Failures = orNil(slices.DeleteFunc(slices.Clone(g.Failures), func(f Failure) bool { return other(f.Resource) }))
	if g.Halted != "" && other(g.HaltedBy) {
		g.Halted, g.HaltedBy = "", ""
	}
	if g.Phase != PhaseStopFailed {
		g.Fenced = nil
	}
	g.Added = orNil(
		slices.DeleteFunc(slices.Clone(g.Added), func(a Added) bool { return now.Resource(a.Resource) == nil }),
	)
	for i := range g.Added {
		if other(g.Added[i].Resource) {
			g.Added[i].Why = ""
		}
	}
}

// sameContent reports whether two lists have a resource with the same parameters, or neither has it.
func sameContent(a, b []ResourceConfig, id ids.Resource) bool {
	x, y := find(a, id), find(b, id)
	return (x == nil && y == nil) || (x != nil && y != nil && SameParameters(*x, *y))
}

func find(list []ResourceConfig, id ids.Resource) *ResourceConfig {
	i := slices.IndexFunc(list, func(r ResourceConfig) bool { return r.ID == id })
	if i < 0 {
		return nil
	}
	return &list[i]
}

// Resource returns the resource of that id, or nil.
func (g *GroupConfig) Resource(id ids.Resource) *ResourceConfig { return find(g.Resources, id) }

// adds notes what a running group is given besides what it ran.
func (c ctx) adds(g *Group, now []ResourceConfig) {
	if !c.knows(7) || g.Phase != PhaseStarted {
		return
	}
	for _, r := range now {
		if find(g.Held, r.ID) == nil && g.AddedAs(r.ID) == nil {
			g.Added = append(slices.Clone(g.Added), Added{Resource: r.ID})
		}
	}
}

// addsOnTheWay does the same for a group that is on its way from one owner to the next, for what is put at the end of its
// list. What stands before another resource may be needed by that, and is started in its order.
func (c ctx) addsOnTheWay(g *Group, old, now *GroupConfig) {
	if !c.knows(8) || g.Phase != PhaseRevoked && g.Phase != PhaseGranted || g.Stopped || old == nil || now == nil {
		return
	}
	had := len(old.Resources)
	if len(now.Resources) <= had || !SameResources(old.Resources, now.Resources[:had]) || promotesMore(old.Resources, now.Resources) {
		return
	}
	for _, r := range now.Resources[had:] {
		if find(g.Held, r.ID) == nil && g.AddedAs(r.ID) == nil {
			g.Added = append(slices.Clone(g.Added), Added{Resource: r.ID})
		}
	}
}
