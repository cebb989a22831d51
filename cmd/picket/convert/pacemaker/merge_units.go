package pacemaker

import (
	"slices"
)

// mergeColocatedUnits merges units that always ran on the same node. Under Pacemaker, a failure of either moved both,
// which 'with' cannot express. Two Pacemaker groups stay separate unless they would have to wait for each
// other.
func (im *importer) mergeColocatedUnits() {
	im.markSharedUnits()
	for im.mergeOnePair() {
	}
}

// mergeOnePair merges one pair of units, and reports whether it found such a pair.
func (im *importer) mergeOnePair() bool {
	before := map[*unit][]*unit{}
	for _, l := range im.mandatoryNonCloneLinks(relAfter) {
		before[l.a] = append(before[l.a], l.b)
	}
	earlier := func(u *unit) []*unit { return reachableFrom(u, func(o *unit) []*unit { return before[o] })[1:] }
	// between reports whether a third unit starts after first and before last. If those two were merged, the
	// group would wait for itself.
	between := func(first, last *unit) bool {
		return slices.ContainsFunc(earlier(last), func(o *unit) bool { return o != first && slices.Contains(earlier(o), first) })
	}
	for _, l := range im.mandatoryNonCloneLinks(relWith) {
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
