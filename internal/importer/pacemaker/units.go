package pacemaker

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// unit is a set of primitives that run on the same node and share a run state. Each unit becomes a group of the
// cluster configuration.
type unit struct {
	name         string
	state        runState
	members      []*resource // primitives, in start order
	group        *resource   // the Pacemaker group that the unit comes from, or nil
	shared       bool        // several Pacemaker groups are colocated with the unit
	usesPing     bool        // a location rule tests how many hosts a node can reach
	orderGuessed bool        // the importer had to choose the order of some members
	restrictedTo []*node     // the nodes on which its dependents can also run, or nil for no restriction
	score        map[*node]int
	apartPenalty map[*node]int // negative scores for the initial nodes of units that it prefers to avoid

	disks        []string // the disks that the unit reserves instead of relying on fencing
	reliesOnDRBD bool     // the unit has 'proof: replication'
	// reliesOnDisks is set if reservations alone protect a failover, as they did under fence_scsi or fence_mpath.
	reliesOnDisks bool

	with, apart, after []*unit
	clones             []*unit // units of clones that must run on its node
}

// isCloned reports whether the members of the unit run on all of its nodes. A unit never mixes clones with
// other resources.
func (u *unit) isCloned() bool { return u.members[0].disposition == dispClone }

// becomesGroupResource reports whether the primitive becomes a resource of a group.
func (r *resource) becomesGroupResource() bool {
	return r.disposition == dispSingle || r.disposition == dispClone
}

// units returns the units that contain the primitives of r.
func (r *resource) units() (out []*unit) {
	for _, p := range r.primitives() {
		if p.unit != nil && !slices.Contains(out, p.unit) {
			out = append(out, p.unit)
		}
	}
	return out
}

// convertPrimitives converts every primitive that becomes a group member. A cluster configuration must not
// assign the same address or device to two groups, even if one is not started. A stopped resource that
// conflicts with another, such as its replacement, is therefore omitted.
func (im *importer) convertPrimitives() {
	var all []*resource
	for _, p := range im.primitives {
		if p.becomesGroupResource() {
			p.converted = im.convertResource(p)
			im.convertOperations(p, &p.converted)
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b *resource) int { return cmp.Or(cmp.Compare(a.state, b.state), cmp.Compare(a.id, b.id)) })
	claims := make([][]state.Claim, len(all))
	for i, p := range all {
		if claims[i] = p.converted.Conf.Claims(); p.state != stateStopped {
			continue
		}
		for k, o := range all[:i] {
			if !o.becomesGroupResource() || o.root() == p.root() && o.state == stateStopped || !convert.MayConflict(claims[i], claims[k]) {
				continue
			}
			if what := state.ConflictingClaim(&p.converted.Conf, &o.converted.Conf); what != "" {
				p.disposition, p.exclusion = dispOmitted, printable(o.id)+" also uses "+printable(what)
				break
			}
		}
	}
}

// makeUnits creates a unit for each Pacemaker group and for each ungrouped primitive. If only part of a group
// is started, each part becomes a unit.
func (im *importer) makeUnits() {
	for _, r := range im.sortedResources() {
		var u *unit
		for _, p := range r.primitives() {
			if !p.becomesGroupResource() {
				continue
			}
			var group *resource
			if p.parent != nil && p.parent.kind == "group" && !isSetAndNotTrue(p.parent.meta.get("collocated", "colocated")) {
				group = p.parent
			}
			if u == nil || group == nil || u.state != p.state || u.members[0].disposition != p.disposition {
				u = &unit{state: p.state, group: group, score: map[*node]int{}}
				if r.isPromotable() { // a promotable group is only the first part of a service, so it may be merged
					u.group = nil
				}
				im.units = append(im.units, u)
			}
			u.members, p.unit = append(u.members, p), u
		}
	}
}

// The ranks determine the start order where the configuration specifies none. Addresses come after exports,
// because clients that connect earlier get errors, and before other services, which may bind to them.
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

// startsAfterByType reports whether r should start after o, judging by their ranks or, for two file systems, by
// whether r is mounted inside o.
func (r *resource) startsAfterByType(o *resource) bool {
	if r.startRank() == rankMount && o.startRank() == rankMount {
		return strings.HasPrefix(r.params.get("directory"), path.Clean(o.params.get("directory"))+"/")
	}
	return r.startRank() > o.startRank()
}

func byRank(a, b *resource) int {
	return cmp.Or(a.startRank()-b.startRank(), strings.Compare(a.id, b.id))
}

// baseName returns the name of a unit before it is made unique. That is the ID of its Pacemaker group, followed
// by the unit's first member if the unit is not the first part of the group. Without a group, it is the ID of
// the unit's database, or else of its highest-ranked member.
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

// firstLine returns the first line of the input that defines a member of the unit or its enclosing resource.
func (u *unit) firstLine() int {
	line := u.members[0].root().line
	for _, p := range u.members {
		line = min(line, p.root().line)
	}
	return line
}

// nameUnits names the units and sorts them by name, because their order in the input is not significant.
func (im *importer) nameUnits() {
	slices.SortStableFunc(im.units, func(a, b *unit) int { return strings.Compare(a.baseName(), b.baseName()) })
	used := map[string]bool{}
	for _, u := range im.units {
		u.name = convert.ReserveUniqueName(u.baseName(), used)
		switch parts := coveringIDs(u.members); {
		case len(parts) > 1:
			im.noteMapped(u.firstLine(), "", "%s are merged into group %s, because they always ran on the same node",
				display.And(parts), u.name)
		case parts[0] != u.name:
			im.noteMapped(u.firstLine(), "", "%s becomes group %s", parts[0], u.name)
		}
		if u.orderGuessed && !im.isParallel(u) {
			var order []string
			for _, p := range u.members {
				order = append(order, printable(p.id))
			}
			im.noteTodo(u.firstLine(), "check that no resource depends on a later one",
				"the constraints do not fully determine the start order of group %s, so the importer chose this order: %s",
				u.name, strings.Join(order, ", "))
		}
	}
}

// coveringIDs returns the smallest sorted list of resource IDs that covers exactly the given primitives.
func coveringIDs(all []*resource) (out []string) {
	covered := map[*resource]int{} // the number of given primitives in each resource
	for _, p := range all {
		if p.kind == "primitive" && covered[p] == 0 {
			for r := p; r != nil; r = r.parent {
				covered[r]++
			}
		}
	}
	for _, r := range all {
		for r.parent != nil && covered[r.parent] == len(r.parent.primitives()) {
			r = r.parent
		}
		out = append(out, printable(r.id))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// relationsWithinUnits returns, for each unit, the relations that have one of its members on both sides.
func (im *importer) relationsWithinUnits() map[*unit][]*relation {
	out := map[*unit][]*relation{}
	for _, r := range im.relations {
		if r.b == nil {
			continue
		}
		others := r.b.units()
		for _, u := range r.a.units() {
			if slices.Contains(others, u) {
				out[u] = append(out[u], r)
			}
		}
	}
	return out
}

// orderMembers sorts the members of a unit into start order. The order within Pacemaker groups takes
// precedence, followed by order constraints. Where these leave the order open, the resource types decide, and
// finally the target of a colocation starts first.
func (u *unit) orderMembers(relations []*relation) {
	order := newClosure(u.members)
	follows := order.reaches
	before := map[*resource][]*resource{}
	addEdge := func(a, b *resource) {
		if a.unit == u && b.unit == u && !follows(a, b) && !follows(b, a) {
			before[a] = append(before[a], b)
			order.addEdge(a, b)
		}
	}
	applyRelations := func(counts func(*relation) bool) {
		for _, r := range relations {
			if !counts(r) {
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
	applyRelations((*relation).keepsAddressUp)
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
	placed := map[*resource]bool{}
	for len(remaining) > 0 {
		i := slices.IndexFunc(remaining, func(r *resource) bool {
			return !slices.ContainsFunc(before[r], func(o *resource) bool { return !placed[o] })
		})
		u.members, placed[remaining[i]] = append(u.members, remaining[i]), true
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
