package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The edges between units that a walk may follow.

func withEdges(u *unit) []*unit  { return u.with }
func afterEdges(u *unit) []*unit { return u.after }
func cloneEdges(u *unit) []*unit { return u.clones }
func waitEdges(u *unit) []*unit  { return slices.Concat(u.with, u.after) }
func allEdges(u *unit) []*unit   { return slices.Concat(u.with, u.after, u.apart) }

// reachableFrom returns a vertex, and all to which edges lead from it.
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

func (u *unit) reaches(o *unit, edges func(*unit) []*unit) bool {
	return slices.Contains(u.reachable(edges), o)
}

// anchors are the units that decide on which node this one runs.
func (u *unit) anchors() []*unit {
	return slices.DeleteFunc(u.reachable(withEdges), func(o *unit) bool { return len(o.with) > 0 })
}

// isColocatedWith reports whether two units are on one node whenever both run.
func (u *unit) isColocatedWith(o *unit) bool {
	return slices.ContainsFunc(u.reachable(withEdges), func(l *unit) bool { return o.reaches(l, withEdges) })
}

// link is a mandatory relation between two units.
type link struct {
	a, b *unit
	*relation
}

// links are the mandatory relations of a kind that tie the owners of two units. Who owns a group of clones means nothing.
func (im *importer) links(k relationKind) []link {
	return slices.DeleteFunc(im.allLinks(k), func(l link) bool { return l.a.isCloned() || l.b.isCloned() })
}

// linkClones gives each unit the clones that it needs, and those that they need, as far as they are on all of its nodes.
// A colocation has seen to that; an order asked for an instance on any node.
func (im *importer) linkClones() {
	for _, l := range slices.Concat(im.allLinks(relWith), im.allLinks(relAfter)) {
		nodes := im.preferredNodes(l.a)
		if l.required && l.b.isCloned() && len(commonNodes(nodes, im.preferredNodes(l.b))) == len(nodes) && !l.b.reaches(l.a, cloneEdges) {
			l.a.clones = append(l.a.clones, l.b)
		}
	}
	for _, u := range im.units {
		u.clones = u.reachable(cloneEdges)[1:]
	}
}

func (im *importer) allLinks(k relationKind) (out []link) {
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

// mergeUnits makes one unit of those that always ran on one node: a failure of either moved both, which 'with' does not
// say. Groups of Pacemaker stay what they are, unless they wait for each other.
func (im *importer) mergeUnits() {
	im.markSharedUnits()
	for im.mergeOnePair() {
	}
}

// mergeOnePair merges two units, and reports whether it found any.
func (im *importer) mergeOnePair() bool {
	before := map[*unit][]*unit{}
	for _, l := range im.links(relAfter) {
		before[l.a] = append(before[l.a], l.b)
	}
	earlier := func(u *unit) []*unit { return reachableFrom(u, func(o *unit) []*unit { return before[o] })[1:] }
	// between reports whether a third unit starts after the one and before the other. One group would wait for itself.
	between := func(first, last *unit) bool {
		return slices.ContainsFunc(earlier(last), func(o *unit) bool { return o != first && slices.Contains(earlier(o), first) })
	}
	for _, l := range im.links(relWith) {
		a, b := l.a, l.b
		if a.state != b.state || len(a.members)+len(b.members) > maxMembers || len(commonNodes(a.allowedNodes(), b.allowedNodes())) == 0 {
			continue
		}
		// Where b may have more nodes than a, one group would take them from it. Without influence a must not move b.
		oneService := (a.group == nil && !a.shared || b.group == nil && !b.shared || a.group == b.group) &&
			slices.Equal(a.allowedNodes(), b.allowedNodes()) && (l.source == nil || !isSetAndNotTrue(l.source.e.get("influence")))
		if (oneService || slices.Contains(earlier(b), a)) && !between(a, b) && !between(b, a) {
			im.merge(a, b)
			return true
		}
	}
	return false
}

// maxMembers is the limit of a group in the cluster file.
const maxMembers = 64

// markSharedUnits finds the single resources that several groups stand on. They stay groups of their own.
func (im *importer) markSharedUnits() {
	firstUser := map[*unit]*unit{} // the first group that stands on a single resource
	for _, l := range im.links(relWith) {
		a, b := l.a, l.b
		if a.group == nil {
			a, b = b, a
		}
		if a.group == nil || b.group != nil || a.state != b.state {
			continue
		}
		if firstUser[b] == nil {
			firstUser[b] = a
		}
		b.shared = b.shared || firstUser[b] != a
	}
}

func (im *importer) merge(a, b *unit) {
	for _, p := range a.members {
		p.unit = b
	}
	b.members = append(b.members, a.members...)
	if b.group == nil {
		b.group = a.group
	}
	b.shared = b.group == nil && (a.shared || b.shared)
	im.units = slices.DeleteFunc(im.units, func(u *unit) bool { return u == a })
}

// linkUnits says the relations between units by after, with and apart. Pacemaker places by one kind of constraint and
// starts by another; in picket a group also waits for those that it is with. So orders come first, and a colocation
// that runs against them is turned round. What is started never waits for what is not.
func (im *importer) linkUnits() {
	for _, needs := range []bool{true, false} {
		for _, l := range im.links(relAfter) {
			if l.required == needs && l.a.mayWaitFor(l.b) && !slices.Contains(l.a.after, l.b) {
				l.a.after = append(l.a.after, l.b)
			}
		}
	}
	for _, l := range im.links(relWith) {
		top := slices.MaxFunc(l.a.members, byRank).startRank()
		if top <= rankMount && top < slices.MinFunc(l.b.members, byRank).startRank() {
			l.a, l.b = l.b, l.a // storage does not wait for what may be on it
		}
		im.colocateUnits(l.a, l.b)
	}
	for _, u := range im.units { // two leaders would not know of each other
		for i, all := 1, u.anchors(); i < len(all); i++ {
			if all[i].state == u.state && all[0].state == u.state {
				im.colocateUnits(all[i], all[0])
			}
		}
	}
	for _, l := range im.links(relApart) {
		switch a, b := l.a, l.b; {
		case a.isColocatedWith(b), slices.Contains(a.apart, b), slices.Contains(b.apart, a):
		case b.reaches(a, allEdges): // a group cannot give way to one that needs it
			b.apart = append(b.apart, a)
		default:
			a.apart = append(a.apart, b)
		}
	}
}

func (u *unit) mayWaitFor(o *unit) bool {
	return (u.state != stateStarted || o.state == stateStarted) && !o.reaches(u, waitEdges)
}

// colocateUnits puts a on the node of b, or else b on that of a.
func (im *importer) colocateUnits(a, b *unit) {
	nodes := im.nodes
	for _, u := range slices.Concat(a.reachable(withEdges), b.reachable(withEdges)) {
		nodes = commonNodes(nodes, im.preferredNodes(u))
	}
	switch {
	case len(nodes) == 0, slices.Contains(a.with, b), b.reaches(a, withEdges):
	case a.mayWaitFor(b):
		a.with = append(a.with, b)
	case b.mayWaitFor(a):
		b.with = append(b.with, a)
	}
}

// orderMembers puts the members of a unit in order: that of their groups and orders. Where those leave it open, it goes
// by what they are, and then what others are with comes first.
func (im *importer) orderMembers(u *unit) {
	before := map[*resource][]*resource{}
	follows := func(a, b *resource) bool {
		return slices.Contains(reachableFrom(a, func(p *resource) []*resource { return before[p] }), b)
	}
	addEdge := func(a, b *resource) {
		if a.unit == u && b.unit == u && !slices.Contains(before[a], b) && !follows(b, a) {
			before[a] = append(before[a], b)
		}
	}
	applyRelations := func(counts func(*relation) bool) {
		for _, r := range im.relations {
			if !counts(r) || !slices.Contains(r.a.units(), u) {
				continue
			}
			for _, a := range r.a.primitives() {
				for _, b := range r.b.primitives() {
					addEdge(a, b)
				}
			}
		}
	}
	applyRelations(func(r *relation) bool { return r.kind == relAfter && r.source == nil })
	applyRelations(func(r *relation) bool { return r.kind == relAfter && r.required && r.oneOf == nil })
	applyRelations(func(r *relation) bool { return r.kind == relAfter && r.mandatory })
	applyRelations(func(r *relation) bool { return r.kind == relAfter })
	remaining := slices.SortedFunc(slices.Values(u.members), byRank)
	for _, a := range remaining {
		for _, b := range remaining {
			if !follows(a, b) && !follows(b, a) {
				if u.orderGuessed = true; a.startsAfterByType(b) {
					addEdge(a, b)
				}
			}
		}
	}
	applyRelations(func(r *relation) bool { return r.kind == relWith && r.required })
	u.members = nil
	for len(remaining) > 0 {
		i := slices.IndexFunc(remaining, func(r *resource) bool {
			return !slices.ContainsFunc(before[r], func(o *resource) bool { return slices.Contains(remaining, o) })
		})
		u.members = append(u.members, remaining[i])
		remaining = slices.Delete(remaining, i, i+1)
	}
}

// isParallel reports whether the members of a unit start side by side: it is a group without an order, and none of them
// has to wait.
func (im *importer) isParallel(u *unit) bool {
	return len(u.members) > 1 && u.group != nil && isSetAndNotTrue(u.group.meta.get("ordered")) &&
		!slices.ContainsFunc(u.members, func(p *resource) bool { return p.parent != u.group }) &&
		!slices.ContainsFunc(im.relations, func(r *relation) bool {
			return r.kind == relAfter && r.a.parent == u.group && r.b.parent == u.group
		})
}

// dropInvalidLinks takes out the keys that picket refuses as a whole, though each seemed right when it was added. The
// account of the constraints names what is lost by that.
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
