package state

import (
	"reflect"
	"slices"
)

// maxDropped limits the length of Group.Dropped. A group whose configuration changes faster than its owner can
// follow is stopped and started as a whole instead.
const maxDropped = 256

// reconcileHeldResources updates Group.Held of running groups to match the configuration, so that their owners apply the
// change without stopping the group.
//
// An owner may run the new resources from this entry on, so they are reserved for it (rule 4). Removed and
// reconfigured resources stay reserved in Group.Dropped until the owner reports with Settled that they are
// stopped. A resource that another owner still holds is added later, so reconcileHeldResources must be called whenever a
// reservation ends.
func (c applyContext) reconcileHeldResources() {
	if c.draft.isSettled() {
		return
	}
	var reserved Reserved
	for i := range c.s.Groups {
		g := &c.s.Groups[i]
		gc := c.s.Config.groupAt(i, g.Name)
		if !g.differsFromConfig(gc) || changesDisks(g.Held, gc.Resources) {
			continue
		}
		if reserved == nil {
			reserved = c.s.Reserved()
		}
		now := slices.DeleteFunc(slices.Clone(gc.Resources), func(r ResourceConfig) bool { return reserved.mustWaitFor(c.s, g, r) })
		if len(now) == len(gc.Resources) {
			now = gc.Resources // Share the slice, as a grant does, for the fast path of SameResources.
		}
		dropped := ResourcesToStop(slices.Concat(g.Dropped, g.Held), now)
		if len(dropped) > maxDropped || addsPromotable(g.Held, now) || (SameResources(g.Held, now) && g.HeldParallel == gc.Parallel) {
			continue
		}
		if c.s.exposesDataToPowerOff(g, now) {
			continue
		}
		g = c.mutableGroup(g.Name)
		c.recordAddedResources(g, now)
		g.Held = now
		g.HeldParallel = gc.Parallel
		g.HeldAt = c.index
		g.Dropped = dropped
		reserved.add(c.s, g)
	}
	c.grantWaitingDisks()
}

// differsFromConfig reports whether g is starting or running with other resources than those of gc, which may be nil.
func (g *Group) differsFromConfig(gc *GroupConfig) bool {
	return gc != nil && (g.Phase == PhaseGranted || g.Phase == PhaseStarted) &&
		!(SameResources(g.Held, gc.Resources) && g.HeldParallel == gc.Parallel)
}

// AwaitsResourceRelease reports whether the owned group g lacks a configured resource because another owner has not
// released it yet. reserved is the result of State.Reserved or State.Contested.
func (s *State) AwaitsResourceRelease(g *Group, reserved Reserved) bool {
	gc := s.Config.Group(g.Name)
	if gc == nil || g.mustStopToFreeResources(gc) {
		return false
	}
	return slices.ContainsFunc(gc.Resources, func(r ResourceConfig) bool { return reserved.mustWaitFor(s, g, r) })
}

// ResourcesToStop returns the resources in old that must be stopped when a group changes to the list now,
// because they were removed or their parameters changed. The result has no duplicates, and is nil if there are
// none.
func ResourcesToStop(old, now []ResourceConfig) (out []ResourceConfig) {
	for _, o := range old {
		same := func(n ResourceConfig) bool { return n.ID == o.ID && SameParameters(o, n) }
		if !slices.ContainsFunc(now, same) && !slices.ContainsFunc(out, same) {
			out = append(out, o)
		}
	}
	return out
}

// ResourcesToRestart returns the unchanged resources that a running group must restart when it changes from old
// to now. In an ordered group, those are the resources that follow a reconfigured one, because they may depend
// on it. Nothing depends on a check.
func ResourcesToRestart(old, now []ResourceConfig, parallel bool) (out []ResourceConfig) {
	afterChanged := false
	for _, n := range now {
		i := slices.IndexFunc(old, func(o ResourceConfig) bool { return o.ID == n.ID })
		switch {
		case i < 0:
		case !SameParameters(old[i], n):
			afterChanged = afterChanged || !parallel && !n.IsCheck()
		case afterChanged:
			out = append(out, n)
		}
	}
	return out
}

// SameParameters reports whether a and b describe the same object on the machine; see
// [ResourceConfig.DefiningFields].
func SameParameters(a, b ResourceConfig) bool {
	return reflect.DeepEqual(a.DefiningFields(), b.DefiningFields())
}

// DefiningFields returns r with only the fields that define the object on the machine. It clears the health check
// settings, the timeouts, OnFail, MayRunTwice, MayEscape, MinStandbys and Other.Settings. A built-in check keeps OnFailIgnore, because it starts without
// passing, and must therefore go on trial when its failures begin to count.
func (r ResourceConfig) DefiningFields() ResourceConfig {
	r.Monitor = 0
	r.MonitorTimeout = 0
	r.StartTimeout = 0
	r.StopTimeout = 0
	r.Deep = nil
	if !r.IsCheck() || r.OnFail != OnFailIgnore {
		r.OnFail = ""
	}
	r.Check = nil
	r.MayRunTwice = false
	r.MayEscape = false
	r.MinStandbys = 0
	if r.Settings() != "" {
		other := *r.Other
		other.Settings, r.Other = nil, &other
	}
	return r
}

// Settings returns the encoded Other.Settings of r, or "" if it has none.
func (r ResourceConfig) Settings() string {
	if r.Other == nil {
		return ""
	}
	return string(r.Other.Settings)
}

// aliasHeldToConfig makes g.Held share the slice gc.Resources if the two are equal, as they do after a grant.
// The planner compares them many times per second, and SameResources is fast for a shared slice.
func (g *Group) aliasHeldToConfig(gc *GroupConfig) {
	if gc != nil && SameResources(g.Held, gc.Resources) {
		g.Held = gc.Resources
	}
}

// SameResources reports whether two lists of resources are equal in every field.
func SameResources(a, b []ResourceConfig) bool {
	// A granted group shares its slice with the configuration, which avoids comparing possibly a thousand
	// addresses.
	return Untouched(a, b) || slices.EqualFunc(a, b, func(x, y ResourceConfig) bool { return reflect.DeepEqual(x, y) })
}
