package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The following functions select the edges between units that a graph traversal follows.

func withEdges(u *unit) []*unit  { return u.with }
func afterEdges(u *unit) []*unit { return u.after }
func cloneEdges(u *unit) []*unit { return u.clones }
func waitEdges(u *unit) []*unit  { return slices.Concat(u.with, u.after) }
func allEdges(u *unit) []*unit   { return slices.Concat(u.with, u.after, u.apart) }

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

func (u *unit) reaches(o *unit, edges func(*unit) []*unit) bool {
	return slices.Contains(u.reachable(edges), o)
}

// anchors returns the units at the ends of u's 'with' chains, which determine the node of u. A unit without
// 'with' is its own anchor.
func (u *unit) anchors() []*unit {
	return slices.DeleteFunc(u.reachable(withEdges), func(o *unit) bool { return len(o.with) > 0 })
}

// isColocatedWith reports whether u and o are on the same node whenever both run.
func (u *unit) isColocatedWith(o *unit) bool {
	return slices.ContainsFunc(u.reachable(withEdges), func(l *unit) bool { return o.reaches(l, withEdges) })
}

// link is a relation applied to the units that contain its resources.
type link struct {
	a, b *unit
	*relation
}

// links returns the mandatory relations of kind k between different units. It excludes units of clones, whose
// active node is irrelevant.
func (im *importer) links(k relationKind) []link {
	return slices.DeleteFunc(im.allLinks(k), func(l link) bool { return l.a.isCloned() || l.b.isCloned() })
}

// linkClones records for each unit the clones that it requires, directly or indirectly, provided that they run
// on all of the unit's nodes. A colocation already guarantees that, but an order constraint was satisfied by an
// instance on any node.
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

// allLinks is like links, but includes units of clones.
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

// mergeUnits merges units that always ran on the same node. Under Pacemaker, a failure of either moved both,
// which 'with' cannot express. Two Pacemaker groups stay separate unless they would have to wait for each
// other.
func (im *importer) mergeUnits() {
	im.markSharedUnits()
	for im.mergeOnePair() {
	}
}

// mergeOnePair merges one pair of units, and reports whether it found such a pair.
func (im *importer) mergeOnePair() bool {
	before := map[*unit][]*unit{}
	for _, l := range im.links(relAfter) {
		before[l.a] = append(before[l.a], l.b)
	}
	earlier := func(u *unit) []*unit { return reachableFrom(u, func(o *unit) []*unit { return before[o] })[1:] }
	// between reports whether a third unit starts after first and before last. If those two were merged, the
	// group would wait for itself.
	between := func(first, last *unit) bool {
		return slices.ContainsFunc(earlier(last), func(o *unit) bool { return o != first && slices.Contains(earlier(o), first) })
	}
	for _, l := range im.links(relWith) {
		a, b := l.a, l.b
		if a.state != b.state || len(a.members)+len(b.members) > maxMembers || len(commonNodes(a.allowedNodes(), b.allowedNodes())) == 0 {
			continue
		}
		// If b is allowed on more nodes than a, merging would remove those nodes from b. With influence=false,
		// a must not cause b to move.
		oneService := (a.group == nil && !a.shared || b.group == nil && !b.shared || a.group == b.group) &&
			slices.Equal(a.allowedNodes(), b.allowedNodes()) && (l.source == nil || !isSetAndNotTrue(l.source.e.get("influence")))
		if (oneService || slices.Contains(earlier(b), a)) && !between(a, b) && !between(b, a) {
			im.merge(a, b)
			return true
		}
	}
	return false
}

// maxMembers is the maximum number of resources in a picket group.
const maxMembers = 64

// markSharedUnits marks the ungrouped resources that are colocated with more than one Pacemaker group. They
// remain groups of their own.
func (im *importer) markSharedUnits() {
	firstUser := map[*unit]*unit{} // for each ungrouped resource, the first group that is colocated with it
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

// merge moves the members of a into b and removes a.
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

// linkUnits expresses the relations between units as 'after', 'with' and 'apart'.
//
// Pacemaker treats placement and start order independently, but in picket a group also waits for the groups in
// its 'with'. Orders are therefore added first, and a colocation that conflicts with them is reversed. A
// started unit never waits for one that is not started.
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
			l.a, l.b = l.b, l.a // storage must not wait for a service that may use it
		}
		im.colocateUnits(l.a, l.b)
	}
	for _, u := range im.units { // colocate a unit's anchors, which would otherwise be placed independently
		for i, all := 1, u.anchors(); i < len(all); i++ {
			if all[i].state == u.state && all[0].state == u.state {
				im.colocateUnits(all[i], all[0])
			}
		}
	}
	for _, l := range im.links(relApart) {
		switch a, b := l.a, l.b; {
		case a.isColocatedWith(b), slices.Contains(a.apart, b), slices.Contains(b.apart, a):
		case b.reaches(a, allEdges): // a group cannot avoid a group that depends on it
			b.apart = append(b.apart, a)
		default:
			a.apart = append(a.apart, b)
		}
	}
}

// mayWaitFor reports whether u can wait for o without creating a cycle and without blocking a started unit on
// one that is not started.
func (u *unit) mayWaitFor(o *unit) bool {
	return (u.state != stateStarted || o.state == stateStarted) && !o.reaches(u, waitEdges)
}

// colocateUnits adds b to the 'with' of a or, if a may not wait for b, the reverse. It does nothing if they are
// already linked or have no node in common.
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

// orderMembers sorts the members of a unit into start order. The order within Pacemaker groups takes
// precedence, followed by order constraints. Where these leave the order open, the resource types decide, and
// finally the target of a colocation starts first.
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

// isParallel reports whether the members of a unit start concurrently. That requires a Pacemaker group with
// ordered=false that has no order constraints between its members.
func (im *importer) isParallel(u *unit) bool {
	return len(u.members) > 1 && u.group != nil && isSetAndNotTrue(u.group.meta.get("ordered")) &&
		!slices.ContainsFunc(u.members, func(p *resource) bool { return p.parent != u.group }) &&
		!slices.ContainsFunc(im.relations, func(r *relation) bool {
			return r.kind == relAfter && r.a.parent == u.group && r.b.parent == u.group
		})
}

// dropInvalidLinks removes 'with', 'apart' and 'after' keys until picket accepts the configuration. Links that
// were each valid when added can be invalid in combination. verifyConstraints reports the resulting losses.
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
