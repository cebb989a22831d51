package pacemaker

import (
	"cmp"
	"slices"
)

// mergeColocatedUnits merges units that always ran on the same node. Under Pacemaker, a failure of either moved both,
// which 'with' cannot express. Two Pacemaker groups stay separate unless they would have to wait for each
// other.
func (im *importer) mergeColocatedUnits() {
	im.markSharedUnits()
	m := merger{importer: im, startsAfter: newClosure(im.units), allowed: map[*unit]uint64{}}
	for _, l := range im.mandatoryNonCloneLinks(relAfter) {
		m.startsAfter.addEdge(l.a, l.b)
	}
	for _, u := range im.units {
		for _, n := range u.allowedNodes() {
			m.allowed[u] |= 1 << slices.Index(im.nodes, n)
		}
	}
	for _, l := range im.mandatoryNonCloneLinks(relWith) {
		hasInfluence := l.source == nil || !isSetAndNotTrue(l.source.e.get("influence"))
		m.candidates = append(m.candidates, &mergeCandidate{a: l.a.members[0], b: l.b.members[0], hasInfluence: hasInfluence})
	}
	for m.mergeOnePair() {
	}
}

// merger holds the state of mergeColocatedUnits.
type merger struct {
	*importer
	startsAfter closure[*unit]
	allowed     map[*unit]uint64 // the allowed nodes, with one bit for each
	candidates  []*mergeCandidate
}

// mergeCandidate is a colocation of two units. It refers to each unit by a member, which outlasts a merge.
type mergeCandidate struct {
	a, b         *resource
	hasInfluence bool
	obstacle     *resource // a member of a unit that starts between the two, if one was found
}

// mergeOnePair merges the first pair of units that can be merged, and reports whether it found such a pair.
func (m *merger) mergeOnePair() bool {
	for _, c := range m.candidates {
		a, b := c.a.unit, c.b.unit
		if a == b || a.state != b.state || len(a.members)+len(b.members) > maxMembers ||
			c.obstacle != nil && c.obstacle.unit != a && c.obstacle.unit != b || m.allowed[a]&m.allowed[b] == 0 {
			continue
		}
		// If b is allowed on more nodes than a, merging would remove those nodes from b. With influence=false,
		// a must not cause b to move.
		oneService := (a.group == nil && !a.shared || b.group == nil && !b.shared || a.group == b.group) &&
			m.allowed[a] == m.allowed[b] && c.hasInfluence
		if !oneService && !m.startsAfter.reaches(b, a) {
			continue
		}
		if c.obstacle = cmp.Or(m.findBetween(a, b), m.findBetween(b, a)); c.obstacle == nil {
			m.startsAfter.addEdge(a, b)
			m.startsAfter.addEdge(b, a)
			m.allowed[b] &= m.allowed[a]
			m.merge(a, b)
			return true
		}
	}
	return false
}

// findBetween returns a member of a third unit that starts after first and before last, or nil. If those two were
// merged, the group would wait for itself.
func (m *merger) findBetween(first, last *unit) *resource {
	if !m.startsAfter.reaches(last, first) {
		return nil
	}
	for _, o := range m.units {
		if o != first && o != last && m.startsAfter.reaches(last, o) && m.startsAfter.reaches(o, first) {
			return o.members[0]
		}
	}
	return nil
}

// maxMembers is the maximum number of resources in a picket group.
const maxMembers = 64

// markSharedUnits marks the ungrouped resources that are colocated with more than one Pacemaker group. They
// remain groups of their own.
func (im *importer) markSharedUnits() {
	firstUser := map[*unit]*unit{} // for each ungrouped resource, the first group that is colocated with it
	for _, l := range im.mandatoryNonCloneLinks(relWith) {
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

// closure is the transitive closure of a directed graph that only gains edges. It answers in constant time whether
// one vertex reaches another. Every vertex reaches itself.
type closure[T comparable] struct {
	index map[T]int
	rows  [][]uint64 // bit j of row i is set if vertex i reaches vertex j
}

func newClosure[T comparable](vertices []T) closure[T] {
	c := closure[T]{index: make(map[T]int, len(vertices))}
	for i, v := range vertices {
		row := make([]uint64, len(vertices)/64+1)
		row[i/64] = 1 << (i % 64)
		c.index[v], c.rows = i, append(c.rows, row)
	}
	return c
}

func hasBit(row []uint64, i int) bool { return row[i/64]&(1<<(i%64)) != 0 }

func (c closure[T]) reaches(from, to T) bool { return hasBit(c.rows[c.index[from]], c.index[to]) }

// meet reports whether a and b reach a common vertex.
func (c closure[T]) meet(a, b T) bool {
	other := c.rows[c.index[b]]
	for k, word := range c.rows[c.index[a]] {
		if word&other[k] != 0 {
			return true
		}
	}
	return false
}

func (c closure[T]) addEdge(from, to T) {
	i, j := c.index[from], c.index[to]
	if hasBit(c.rows[i], j) {
		return
	}
	for _, row := range c.rows {
		if hasBit(row, i) && !hasBit(row, j) {
			for k, word := range c.rows[j] {
				row[k] |= word
			}
		}
	}
}
