package pacemaker

import (
	"slices"

	"github.com/picket-ha/picket/internal/display"
)

// assignAllowedNodes determines the nodes on which each primitive may run. Its scores for the node must add up to
// at least 0, and every resource that it must be colocated with must be allowed there as well.
func (im *importer) assignAllowedNodes() {
	type pairKey struct {
		p *resource
		n *node
	}
	sum, maybe, anyRole := map[pairKey]int{}, map[pairKey]bool{}, map[pairKey]int{}
	for _, r := range im.relations {
		if r.kind != relLocation {
			continue
		}
		for i, p := range r.a.primitives() {
			for n, s := range r.location.scores {
				if i > 0 && s > -infinity { // a group's score applies only to its first member
					s = 0
				}
				if sum[pairKey{p, n}] = addScores(sum[pairKey{p, n}], s); !r.location.promoted {
					anyRole[pairKey{p, n}] = addScores(anyRole[pairKey{p, n}], s)
				}
			}
			for _, n := range r.location.maybeNodes {
				maybe[pairKey{p, n}] = true
			}
		}
	}
	for _, p := range im.primitives {
		for _, n := range im.nodes {
			s, named := sum[pairKey{p, n}]
			if s >= 0 && (named || !im.isOptInCluster()) || s > -infinity && maybe[pairKey{p, n}] {
				p.nodes = append(p.nodes, n)
			}
			if s, named := anyRole[pairKey{p, n}]; s >= 0 && (named || !im.isOptInCluster()) {
				p.instanceNodes = append(p.instanceNodes, n)
			}
		}
	}
	for changed := true; changed; {
		changed = false
		for _, r := range im.relations {
			if r.kind != relWith || !r.required {
				continue
			}
			for _, b := range r.b.primitives() {
				for _, a := range r.a.primitives() {
					if len(b.nodes) > 0 && !isSubset(a.nodes, b.nodes) {
						a.nodes, changed = commonNodes(a.nodes, b.nodes), true
					}
				}
			}
		}
	}
}

// isSubset reports whether every node of a is also in b.
func isSubset(a, b []*node) bool {
	return slices.Equal(a, b) || !slices.ContainsFunc(a, func(n *node) bool { return !slices.Contains(b, n) })
}

// commonNodes returns the nodes of a that are also in b.
func commonNodes(a, b []*node) []*node {
	return slices.DeleteFunc(slices.Clone(a), func(n *node) bool { return !slices.Contains(b, n) })
}

// allowedNodes returns the nodes on which all members of the unit may run, limited to restrictedTo if that is
// set.
func (u *unit) allowedNodes() []*node {
	out := slices.Clone(u.members[0].nodes)
	for _, p := range u.members {
		if !isSubset(out, p.nodes) {
			out = commonNodes(out, p.nodes)
		}
	}
	if u.restrictedTo != nil {
		return commonNodes(out, u.restrictedTo)
	}
	return out
}

// restrictUnitsToCommonNodes excludes from each unit the nodes on which the units colocated with it cannot run. Pacemaker used
// such a node only as a last resort, but picket places a group without considering its dependents. A unit keeps
// all of its nodes if it would otherwise have none to fail over to.
func (im *importer) restrictUnitsToCommonNodes() {
	lacksInfluence := map[[2]*unit]bool{}
	for _, l := range im.mandatoryNonCloneLinks(relWith) {
		if l.source != nil && isSetAndNotTrue(l.source.e.get("influence")) {
			lacksInfluence[[2]*unit{l.a, l.b}] = true
		}
	}
	influences, allowed := newClosure(im.units), map[*unit][]*node{}
	for _, u := range im.units {
		allowed[u] = u.allowedNodes()
		for _, o := range u.with {
			if !lacksInfluence[[2]*unit{u, o}] {
				influences.addEdge(u, o)
			}
		}
	}
	only := map[*unit][]*node{}
	for _, u := range im.units {
		nodes := u.allowedNodes()
		var confined []*unit
		for _, f := range im.units {
			if f.state == stateStarted && influences.reaches(f, u) && !isSubset(allowed[u], allowed[f]) {
				nodes, confined = commonNodes(nodes, allowed[f]), append(confined, f)
			}
		}
		if confined == nil {
			continue
		}
		barred := slices.DeleteFunc(slices.Clone(u.allowedNodes()), func(n *node) bool { return slices.Contains(nodes, n) })
		who, where := display.And(unitNames(confined)), display.And(nodeNames(barred))
		if len(nodes) < 2 {
			im.noteTodo(u.firstLine(), "remove those nodes from its 'nodes' if the group is not useful on its own",
				"group %s can run on %s, where %s cannot follow it, because it would otherwise have no node to fail over to",
				u.name, where, who)
			continue
		}
		only[u] = nodes
		im.noteTodo(u.firstLine(), "if the group is useful on its own, append those nodes to its 'nodes'",
			"group %s is excluded from %s, where %s cannot follow it; Pacemaker placed it there only as a last resort",
			u.name, where, who)
	}
	for u, nodes := range only {
		u.restrictedTo = nodes
	}
}

// scoreUnits sums the location scores of each unit. As in Pacemaker, a unit also takes on the preferences of
// the units that are colocated with it.
func (im *importer) scoreUnits() {
	for _, r := range im.relations {
		if r.kind != relLocation {
			continue
		}
		units := r.a.units()
		for _, o := range im.units {
			if !slices.ContainsFunc(units, func(u *unit) bool { return o.state == u.state && im.paths.with.reaches(u, o) }) {
				continue
			}
			o.usesPing = o.usesPing || r.location.usesPing
			for n, s := range r.location.scores {
				o.score[n] = addScores(o.score[n], s)
			}
		}
	}
}

// applyOptionalAntiColocations makes units with an optional anti-colocation start on different nodes, unless their location
// scores outweigh it.
func (im *importer) applyOptionalAntiColocations() {
	var optional []link
	byUnit := map[*unit][]link{}
	for _, r := range im.relations {
		if r.kind == relApart && !r.mandatory && len(r.a.units()) > 0 && len(r.b.units()) > 0 {
			if a, b := r.a.units()[0].colocationRoots()[0], r.b.units()[0].colocationRoots()[0]; a != b && a.state == b.state {
				optional = append(optional, link{a, b, r}, link{b, a, r})
				byUnit[a], byUnit[b] = append(byUnit[a], link{a, b, r}), append(byUnit[b], link{b, a, r})
			}
		}
	}
	initial := map[*unit]*node{}
	for u := range byUnit {
		initial[u] = im.initialNode(u)
	}
	for _, l := range optional {
		if initial[l.a] != initial[l.b] {
			continue
		}
		l.a.apartPenalty = map[*node]int{}
		for _, o := range byUnit[l.a] {
			l.a.apartPenalty[initial[o.b]] += o.score
		}
		initial[l.a] = im.initialNode(l.a)
	}
}

// initialNode returns the node on which a unit first starts.
func (im *importer) initialNode(u *unit) *node { return im.preferredNodes(u.colocationRoots()[0])[0] }

// preferredNodes returns the nodes that may run a unit, most preferred first. If no node is allowed, it returns
// all nodes: the group then has 'start: false', but the cluster configuration still requires a node list.
func (im *importer) preferredNodes(u *unit) []*node {
	out := u.allowedNodes()
	if len(out) == 0 {
		out = slices.Clone(im.nodes)
	}
	slices.SortStableFunc(out, func(a, b *node) int { return u.score[b] + u.apartPenalty[b] - u.score[a] - u.apartPenalty[a] })
	return out
}

// failsBack reports whether Pacemaker moved the unit back to its preferred node, which it did if the score
// difference outweighed the stickiness.
func (im *importer) failsBack(u *unit) bool {
	all := im.preferredNodes(u)
	if len(all) < 2 || u.isCloned() {
		return false
	}
	stickiness := 0
	for _, p := range u.members {
		meta := slices.Concat(im.effectiveMeta(p), im.cib.properties.renamed("default-resource-stickiness", "resource-stickiness"))
		if s := meta.takeIf(isScore, "resource-stickiness"); isScore(s) {
			im.reportApproximated(meta.effective("resource-stickiness"),
				"picket has no stickiness; a group gets 'failback: true' if its location scores outweigh its stickiness")
			stickiness = addScores(stickiness, parseScore(s))
		}
	}
	return u.score[all[0]]-u.score[all[1]] > stickiness && stickiness < infinity
}
