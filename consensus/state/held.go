package state

import (
	"reflect"
	"slices"
)

// maxDropped bounds what a group waits for from earlier configurations: one that changes faster than its owner can
// follow is stopped and started as a whole.
const maxDropped = 256

// reconcileHeld has owners put the configuration in place while their groups run. From here on an owner may have the new
// resources running, so they are reserved to it as the others are (rule 4). What goes, or comes back with other
// parameters, stays reserved until the owner has said that it is stopped (Settled). One that another owner still holds
// follows when that has given it back: this is called whenever something became free.
func (c applyContext) reconcileHeld() {
	var reserved Reserved
	for i := range c.s.Groups {
		g := &c.s.Groups[i]
		gc := c.s.Config.Group(g.Name)
		if gc == nil || (g.Phase != PhaseGranted && g.Phase != PhaseStarted) ||
			(SameResources(g.Held, gc.Resources) && g.HeldParallel == gc.Parallel) {
			continue
		}
		if reserved == nil {
			reserved = c.s.Reserved()
		}
		now := slices.DeleteFunc(slices.Clone(gc.Resources), func(r ResourceConfig) bool { return reserved.mustWaitFor(c.s, g, r) })
		if len(now) == len(gc.Resources) {
			now = gc.Resources // the very list, as at a grant (SameResources)
		}
		dropped := ResourcesToStop(slices.Concat(g.Dropped, g.Held), now)
		if len(dropped) > maxDropped || addsPromotable(g.Held, now) || (SameResources(g.Held, now) && g.HeldParallel == gc.Parallel) {
			continue
		}
		g = c.mutableGroup(g.Name)
		c.recordAdded(g, now)
		g.Held = now
		g.HeldParallel = gc.Parallel
		g.HeldAt = c.index
		g.Dropped = dropped
		reserved.add(c.s, g)
	}
	c.grantWaitingDisks()
}

// AwaitsResources reports whether an owned group lacks a resource of its configuration that another owner has not given back
// yet. kept is what all owners have.
func (s *State) AwaitsResources(g *Group, reserved Reserved) bool {
	gc := s.Config.Group(g.Name)
	if gc == nil {
		return false
	}
	return slices.ContainsFunc(gc.Resources, func(r ResourceConfig) bool { return reserved.mustWaitFor(s, g, r) })
}

// ResourcesToStop lists the resources that a group has to stop, as they are, on its way from one list to another: those that are
// no longer in it, and those that are with other parameters. Nil for none; no resource is listed twice.
func ResourcesToStop(old, now []ResourceConfig) (out []ResourceConfig) {
	for _, o := range old {
		same := func(n ResourceConfig) bool { return n.ID == o.ID && SameParameters(o, n) }
		if !slices.ContainsFunc(now, same) && !slices.ContainsFunc(out, same) {
			out = append(out, o)
		}
	}
	return out
}

// ResourcesToRestart lists the resources of a running group that are stopped and started again for a new list although they are
// the same: those that come after one with other parameters in an ordered group, since they may stand on it.
func ResourcesToRestart(old, now []ResourceConfig, parallel bool) (out []ResourceConfig) {
	afterChanged := false
	for _, n := range now {
		i := slices.IndexFunc(old, func(o ResourceConfig) bool { return o.ID == n.ID })
		switch {
		case i < 0:
		case !SameParameters(old[i], n):
			afterChanged = !parallel
		case afterChanged:
			out = append(out, n)
		}
	}
	return out
}

// SameParameters reports whether two resources are the same thing on the machine: they differ at most in when they are
// checked, how long that and a start or stop may take, and what a failure comes to.
func SameParameters(a, b ResourceConfig) bool {
	return reflect.DeepEqual(a.Parameters(), b.Parameters())
}

// Parameters are what makes a resource what it is on the machine: all of it but when it is checked, how long that and a
// start or stop may take, and what a failure comes to.
func (r ResourceConfig) Parameters() ResourceConfig {
	r.Monitor = 0
	r.MonitorTimeout = 0
	r.StartTimeout = 0
	r.StopTimeout = 0
	r.Deep = nil
	r.OnFail = ""
	r.Twice = false
	return r
}

// shareResourceSlice has a group hold the very list of its configuration where the two are equal, as after its grant: a decision
// compares them, many times a second.
func (g *Group) shareResourceSlice(gc *GroupConfig) {
	if gc != nil && SameResources(g.Held, gc.Resources) {
		g.Held = gc.Resources
	}
}

// SameResources reports whether two lists of resources are the same in everything.
func SameResources(a, b []ResourceConfig) bool {
	// A group that was granted holds the very list of the configuration: no need to look at a thousand addresses.
	return Untouched(a, b) || slices.EqualFunc(a, b, func(x, y ResourceConfig) bool { return reflect.DeepEqual(x, y) })
}
