package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The following functions select the edges between units that a graph traversal follows.

func colocationEdges(u *unit) []*unit { return u.with }
func cloneEdges(u *unit) []*unit      { return u.clones }

// unitPaths records which units reach each other through 'with', through 'after', through either of the two
// (waits), and through any key including 'apart'.
type unitPaths struct{ with, after, waits, all closure[*unit] }

// newUnitPaths returns the paths that the current keys of the units form.
func newUnitPaths(units []*unit) unitPaths {
	p := unitPaths{newClosure(units), newClosure(units), newClosure(units), newClosure(units)}
	for _, u := range units {
		for _, o := range u.with {
			p.addWait(p.with, u, o)
		}
		for _, o := range u.after {
			p.addWait(p.after, u, o)
		}
		for _, o := range u.apart {
			p.all.addEdge(u, o)
		}
	}
	return p
}

// addWait records that u waits for o. key is p.with or p.after.
func (p unitPaths) addWait(key closure[*unit], u, o *unit) {
	key.addEdge(u, o)
	p.waits.addEdge(u, o)
	p.all.addEdge(u, o)
}

// reachableFrom returns from, followed by all vertices that can be reached from it, in breadth-first order.
func reachableFrom[T comparable](from T, edges func(T) []T) []T {
	all, seen := []T{from}, map[T]bool{from: true}
	for i := 0; i < len(all); i++ {
		for _, o := range edges(all[i]) {
			if !seen[o] {
				all, seen[o] = append(all, o), true
			}
		}
	}
	return all
}

func (u *unit) reachable(edges func(*unit) []*unit) []*unit { return reachableFrom(u, edges) }

// colocationRoots returns the units at the ends of u's 'with' chains, which determine the node of u. A unit without
// 'with' is its own anchor.
func (u *unit) colocationRoots() []*unit {
	return slices.DeleteFunc(u.reachable(colocationEdges), func(o *unit) bool { return len(o.with) > 0 })
}

// areColocated reports whether u and o are on the same node whenever both run.
func (im *importer) areColocated(u, o *unit) bool { return im.paths.with.meet(u, o) }

// link is a relation applied to the units that contain its resources.
type link struct {
	a, b *unit
	*relation
}

// mandatoryNonCloneLinks returns the mandatory relations of kind k between different units. It excludes units of clones, whose
// active node is irrelevant.
func (im *importer) mandatoryNonCloneLinks(k relationKind) []link {
	return slices.DeleteFunc(im.mandatoryLinks(k), func(l link) bool { return l.a.isCloned() || l.b.isCloned() })
}

// recordRequiredClones records for each unit the clones that it requires, directly or indirectly, provided that they run
// on all of the unit's nodes. A colocation already guarantees that, but an order constraint was satisfied by an
// instance on any node.
func (im *importer) recordRequiredClones() {
	requires := newClosure(im.units)
	for _, l := range slices.Concat(im.mandatoryLinks(relWith), im.mandatoryLinks(relAfter)) {
		if !l.required || !l.b.isCloned() || requires.reaches(l.b, l.a) {
			continue
		}
		if nodes := im.preferredNodes(l.a); len(commonNodes(nodes, im.preferredNodes(l.b))) == len(nodes) {
			requires.addEdge(l.a, l.b)
			l.a.clones = append(l.a.clones, l.b)
		}
	}
	for _, u := range im.units {
		u.clones = u.reachable(cloneEdges)[1:]
	}
}

// mandatoryLinks is like links, but includes units of clones.
func (im *importer) mandatoryLinks(k relationKind) (out []link) {
	for _, r := range im.relations {
		if r.kind != k || !r.mandatory || r.oneOf != nil {
			continue
		}
		for _, a := range r.a.units() {
			for _, b := range r.b.units() {
				if a != b {
					out = append(out, link{a, b, r})
				}
			}
		}
	}
	return out
}

// deriveUnitConstraints expresses the relations between units as 'after', 'with' and 'apart'.
//
// Pacemaker treats placement and start order independently, but in picket a group also waits for the groups in
// its 'with'. Orders are therefore added first, and a colocation that conflicts with them is reversed. A
// started unit never waits for one that is not started.
func (im *importer) deriveUnitConstraints() {
	im.paths = newUnitPaths(im.units)
	var confined []confinedUnit
	for _, u := range im.units {
		if nodes := im.preferredNodes(u); len(nodes) < len(im.nodes) {
			confined = append(confined, confinedUnit{u, nodes})
		}
	}
	for _, needs := range []bool{true, false} {
		for _, l := range im.mandatoryNonCloneLinks(relAfter) {
			if l.required == needs && im.mayWaitFor(l.a, l.b) && !slices.Contains(l.a.after, l.b) {
				l.a.after = append(l.a.after, l.b)
				im.paths.addWait(im.paths.after, l.a, l.b)
			}
		}
	}
	for _, l := range im.mandatoryNonCloneLinks(relWith) {
		top := slices.MaxFunc(l.a.members, byRank).startRank()
		if top <= rankMount && top < slices.MinFunc(l.b.members, byRank).startRank() {
			l.a, l.b = l.b, l.a // storage must not wait for a service that may use it
		}
		im.colocateUnits(l.a, l.b, confined)
	}
	for _, u := range im.units { // colocate a unit's anchors, which would otherwise be placed independently
		for i, all := 1, u.colocationRoots(); i < len(all); i++ {
			if all[i].state == u.state && all[0].state == u.state {
				im.colocateUnits(all[i], all[0], confined)
			}
		}
	}
	for _, l := range im.mandatoryNonCloneLinks(relApart) {
		switch a, b := l.a, l.b; {
		case im.areColocated(a, b), slices.Contains(a.apart, b), slices.Contains(b.apart, a):
		case im.paths.all.reaches(b, a): // a group cannot avoid a group that depends on it
			b.apart = append(b.apart, a)
		default:
			a.apart = append(a.apart, b)
			im.paths.all.addEdge(a, b)
		}
	}
}

// mayWaitFor reports whether u can wait for o without creating a cycle and without blocking a started unit on
// one that is not started.
func (im *importer) mayWaitFor(u, o *unit) bool {
	return (u.state != stateStarted || o.state == stateStarted) && !im.paths.waits.reaches(o, u)
}

// colocateUnits adds b to the 'with' of a or, if a may not wait for b, the reverse. It does nothing if they are
// already linked or have no node in common.
func (im *importer) colocateUnits(a, b *unit, confined []confinedUnit) {
	if slices.Contains(a.with, b) || im.paths.with.reaches(b, a) {
		return
	}
	nodes := slices.Clone(im.nodes)
	for _, c := range confined {
		if im.paths.with.reaches(a, c.unit) || im.paths.with.reaches(b, c.unit) {
			nodes = slices.DeleteFunc(nodes, func(n *node) bool { return !slices.Contains(c.nodes, n) })
		}
	}
	if !im.mayWaitFor(a, b) {
		a, b = b, a
	}
	if len(nodes) > 0 && im.mayWaitFor(a, b) {
		a.with = append(a.with, b)
		im.paths.addWait(im.paths.with, a, b)
	}
}

// confinedUnit is a unit that may run on only some of the nodes.
type confinedUnit struct {
	unit  *unit
	nodes []*node
}

// dropInvalidLinks removes 'with', 'apart' and 'after' keys until picket accepts the configuration. Links that
// were each valid when added can be invalid in combination. reportConstraintVerdicts reports the resulting losses.
func (im *importer) dropInvalidLinks() {
	list := func(all []*unit) (out []ids.Group) {
		for _, name := range unitNames(all) {
			out = append(out, ids.Group(name))
		}
		return out
	}
	for {
		var c state.Config
		for _, u := range im.units {
			g := state.GroupConfig{Name: ids.Group(u.name), With: list(u.with), After: list(u.after), Apart: list(u.apart)}
			for _, n := range im.preferredNodes(u) {
				g.Nodes = append(g.Nodes, ids.Node(n.name))
			}
			c.Groups = append(c.Groups, g)
		}
		slices.SortFunc(c.Groups,
			func(a, b state.GroupConfig) int { return strings.Compare(string(a.Name), string(b.Name)) })
		err := state.CheckPolicies(&c)
		if err == nil {
			return
		}
		u := im.units[slices.IndexFunc(im.units, func(u *unit) bool { return u.name == string(err.Group) })]
		switch err.Key {
		case "with":
			u.with = nil
		case "apart":
			u.apart = nil
		default:
			u.after = nil
		}
	}
}
