package pacemaker

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// unit is what always runs on one node, or is not started at all. It becomes a group of the cluster file.
type unit struct {
	name         string
	state        runState
	members      []*resource // primitives, in order
	group        *resource   // the group of Pacemaker that it is, or is a part of
	shared       bool        // several groups stand on it
	usesPing     bool        // a rule asks how many hosts a node reaches
	orderGuessed bool        // the configuration leaves the order of some members open
	restrictedTo []*node     // the nodes to which its followers confine it, if they do
	score        map[*node]int
	apartPenalty map[*node]int // scores for the nodes on which those begin that it would rather not be beside

	with, apart, after []*unit
	clones             []*unit // those that it needs on its node
}

// isCloned reports whether its members run on all of its nodes. No unit has both those and others.
func (u *unit) isCloned() bool { return u.members[0].disposition == dispClone }

// isGroupMember reports whether a primitive is one of a group.
func (r *resource) isGroupMember() bool {
	return r.disposition == dispSingle || r.disposition == dispClone
}

// units are those that hold the primitives of a resource.
func (r *resource) units() (out []*unit) {
	for _, p := range r.primitives() {
		if p.unit != nil && !slices.Contains(out, p.unit) {
			out = append(out, p.unit)
		}
	}
	return out
}

// convertPrimitives says what runs in the words of picket. A file must not give one thing to two groups, started or
// not, so that of a stopped resource and its successor only the latter is kept.
func (im *importer) convertPrimitives() {
	var all []*resource
	for _, p := range im.primitives {
		if p.isGroupMember() {
			p.converted = im.convertResource(p)
			im.convertOperations(p, &p.converted)
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b *resource) int { return cmp.Or(cmp.Compare(a.state, b.state), cmp.Compare(a.id, b.id)) })
	for i, p := range all {
		if p.state != stateStopped {
			continue
		}
		for _, o := range all[:i] {
			if !o.isGroupMember() || o.root() == p.root() && o.state == stateStopped {
				continue
			}
			if what := state.ConflictingClaim(&p.converted.Conf, &o.converted.Conf); what != "" {
				p.disposition, p.exclusion = dispOmitted, printable(o.id)+" also uses "+printable(what)
				break
			}
		}
	}
}

// makeUnits makes a unit of each primitive, and of each group. Of a group that is started in part, each
// part is a unit.
func (im *importer) makeUnits() {
	for _, r := range im.sortedResources() {
		var u *unit
		for _, p := range r.primitives() {
			if !p.isGroupMember() {
				continue
			}
			var group *resource
			if p.parent != nil && p.parent.kind == "group" && !isSetAndNotTrue(p.parent.meta.get("collocated", "colocated")) {
				group = p.parent
			}
			if u == nil || group == nil || u.state != p.state || u.members[0].disposition != p.disposition {
				u = &unit{state: p.state, group: group, score: map[*node]int{}}
				if r.isPromotable() { // it is no service of its own, but the head of one
					u.group = nil
				}
				im.units = append(im.units, u)
			}
			u.members, p.unit = append(u.members, p), u
		}
	}
}

// The ranks are the order of starts where the configuration has none. Clients that reach an address before its exports
// get errors, and other services may bind the address.
const (
	rankDisk = iota
	rankVolume
	rankMount
	rankServer
	rankExport
	rankAddress
	rankService
)

func (r *resource) startRank() int {
	switch {
	case r.usesDRBD(), r.usesAgent("iscsi", "sfex"):
		return rankDisk
	case r.usesAgent("LVM", "LVM-activate", "Raid1", "mdraid", "ZFS"):
		return rankVolume
	case r.usesAgent("Filesystem"):
		return rankMount
	case r.usesAgent("iSCSITarget"), r.inPromotableClone(),
		slices.Contains([]string{"nfsserver", "nfs-server", "nfs-kernel-server", "nfs"}, strings.TrimSuffix(r.agent, ".service")):
		return rankServer
	case r.usesAgent("exportfs", "iSCSILogicalUnit"):
		return rankExport
	case r.usesAgent("IPaddr", "IPaddr2", "IPv6addr", "portblock", "IPsrcaddr"):
		return rankAddress
	}
	return rankService
}

// startsAfterByType reports whether a primitive, by what it is, starts after another one.
func (r *resource) startsAfterByType(o *resource) bool {
	if r.startRank() == rankMount && o.startRank() == rankMount {
		return strings.HasPrefix(r.params.get("directory"), path.Clean(o.params.get("directory"))+"/")
	}
	return r.startRank() > o.startRank()
}

func byRank(a, b *resource) int {
	return cmp.Or(a.startRank()-b.startRank(), strings.Compare(a.id, b.id))
}

// baseName is the name of the group that a unit is, with its first member if it is a later part; or else of its database, or
// of its last member.
func (u *unit) baseName() string {
	best := slices.MaxFunc(u.members, byRank).id
	if i := slices.IndexFunc(u.members, func(p *resource) bool { return p.inPromotableClone() && !p.isDRBD() }); i >= 0 {
		best = u.members[i].id
	}
	if u.group != nil {
		best = u.group.id
		if u.group.units()[0] != u {
			best += "-" + u.members[0].id
		}
	}
	return cmp.Or(convert.SanitizeName(best), "group")
}

// firstLine is the first one of the text that is about a unit.
func (u *unit) firstLine() int {
	line := u.members[0].root().line
	for _, p := range u.members {
		line = min(line, p.root().line)
	}
	return line
}

// nameUnits names the units, and sorts them by name, since their order in the text means nothing.
func (im *importer) nameUnits() {
	slices.SortStableFunc(im.units, func(a, b *unit) int { return strings.Compare(a.baseName(), b.baseName()) })
	used := map[string]bool{}
	for _, u := range im.units {
		u.name = convert.UniqueName(u.baseName(), used)
		switch parts := coveringIDs(u.members); {
		case len(parts) > 1:
			im.mapped(u.firstLine(), "", "%s are merged into group %s, because they always ran on the same node",
				convert.JoinAnd(parts), u.name)
		case parts[0] != u.name:
			im.mapped(u.firstLine(), "", "%s becomes group %s", parts[0], u.name)
		}
		if u.orderGuessed && !im.isParallel(u) {
			var order []string
			for _, p := range u.members {
				order = append(order, printable(p.id))
			}
			im.todo(u.firstLine(), "check that no resource depends on a later one",
				"the constraints do not fully determine the start order of group %s, so the importer chose this order: %s",
				u.name, strings.Join(order, ", "))
		}
	}
}

// coveringIDs are the fewest names that stand for exactly these primitives, sorted.
func coveringIDs(all []*resource) (out []string) {
	outside := func(p *resource) bool { return !slices.Contains(all, p) }
	for _, r := range all {
		for r.parent != nil && !slices.ContainsFunc(r.parent.primitives(), outside) {
			r = r.parent
		}
		out = append(out, printable(r.id))
	}
	slices.Sort(out)
	return slices.Compact(out)
}
