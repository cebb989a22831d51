package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// notificationScripts lists the scripts that only notify people or wait. If two lines use the same one, it can
// be dropped from the second without colocating them.
var notificationScripts = []string{"AudibleAlarm", "Delay", "WinPopup"}

// buildGroupsFromLines turns the lines of haresources into the final groups. A resource that appears on two lines is
// kept only on the first. The lines of one node stay together, because Heartbeat's mach_down failed over all
// lines of a node, one after another.
func (im *importer) buildGroupsFromLines() {
	all := im.groups
	im.groups = nil
	for _, g := range all {
		im.dropDuplicatesAndColocate(g)
		if nested := im.groupWithNestedMount(g); nested != nil {
			im.NoteMapped("haresources", g.line, "",
				"a mount point on this line is nested with one on line %d, so both lines become one group", nested.line)
			for _, o := range im.groups {
				if start, _ := o.timeouts(); o.line > nested.line && o.preferredNode == g.preferredNode && start != "" {
					im.NoteLost("haresources", g.line, "if the order matters, put the resources of these lines into one "+
						"group in their original order",
						"this line started after line %d, but now starts before it, together with line %d",
						o.line, nested.line)
				}
			}
			nested.sourceLines = append(nested.sourceLines, g.sourceLines...)
			nested.resources = append(nested.resources, g.resources...)
			nested.mailEntries = append(nested.mailEntries, g.mailEntries...)
			if g.follows != nil {
				nested.colocateWith(g)
			}
			continue
		}
		if !slices.ContainsFunc(g.resources, func(r resource) bool { return r.IsImported() }) {
			if len(g.mailEntries) > 0 {
				im.mailOnly = append(im.mailOnly, g)
			} else {
				im.NoteTodo("haresources", g.line, "", "none of the resources on this line remain, so it does not become a group")
			}
			continue
		}
		im.groups = append(im.groups, g)
	}
	im.nameGroups()
	im.buildAlerts()
	im.colocateNodeLines()
}

// dropDuplicatesAndColocate removes the resources of g that are duplicated on its own line or conflict with an
// earlier line. In the latter case, it colocates the two lines.
func (im *importer) dropDuplicatesAndColocate(g *group) {
	var kept []resource
	for _, r := range g.resources {
		if r.Conf.ID == "" {
			kept = append(kept, r)
			continue
		}
		if slices.ContainsFunc(kept, func(o resource) bool { return o.Conf.ID == r.Conf.ID }) {
			im.NoteDropped("haresources", g.line, "", "%s duplicates an earlier resource on this line, and "+
				"only the first is imported", printable(r.spec))
			continue
		}
		r.claims = r.Conf.Claims()
		o := im.groupUsing(r)
		if o == nil {
			kept = append(kept, r)
			continue
		}
		if r.Conf.Script != nil && slices.Contains(notificationScripts, strings.TrimPrefix(r.Conf.Script.Path, resourceDir)) {
			im.NoteDropped("haresources", g.line, "if this group needs it too, add it with different arguments",
				"%s also appears on line %d, and is imported only there", printable(r.spec), o.line)
			continue
		}
		g.colocateWith(o)
		im.reportSharedResourceLoss(g, r, kept, o)
		note := im.NoteTodo
		if r.isStorage() && g.preferredNode != o.preferredNode { // both nodes used this storage, and now only one can
			note = im.NoteLost
		}
		note("haresources", g.line, sharedResourceAdvice(r),
			"%s also appears on line %d and is imported only there, because a resource belongs to one group; both "+
				"lines now always run on the same node", printable(r.spec), o.line)
	}
	for _, r := range kept {
		im.Findings = append(im.Findings, r.findings...)
	}
	g.resources = kept
}

// reportSharedResourceLoss reports what the line g loses because its resource r stays in the earlier group o. before
// holds the resources that g starts ahead of r.
func (im *importer) reportSharedResourceLoss(g *group, r resource, before []resource, o *group) {
	same := func(x resource) bool { return x.Conf.ID == r.Conf.ID && state.SameParameters(x.Conf, r.Conf) }
	if r.Conf.IP == nil && !slices.ContainsFunc(o.resources, same) {
		im.NoteLost("haresources", g.line, "give each line its own device and mount point",
			"%s was not imported, because it conflicts with a different resource on line %d", printable(r.spec), o.line)
		return
	}
	// If both lines belong to the same node, nothing is lost: Heartbeat also started the resource with the
	// earlier line.
	if i := slices.IndexFunc(before, func(x resource) bool { return x.IsImported() && x.Conf.IP == nil }); i >= 0 &&
		g.preferredNode != o.preferredNode {
		im.NoteLost("haresources", g.line, "move the earlier resource into the other line's group, ahead of the shared one",
			"%s started after %s, but now starts with line %d and does not wait for it",
			printable(r.spec), printable(before[i].spec), o.line)
	}
}

// diskScripts lists the scripts that give a node access to a disk.
var diskScripts = []string{"drbddisk", "drbdupper", "Filesystem", "LinuxSCSI", "LVM", "Raid1", "ServeRAID"}

// isStorage reports whether the resource is a disk or a file system.
func (r resource) isStorage() bool {
	script, _, _ := strings.Cut(r.spec, "::")
	return r.drbdDevice() != "" || slices.Contains(diskScripts, script)
}

// sharedResourceAdvice returns advice for a resource that appears on two lines.
func sharedResourceAdvice(r resource) string {
	if r.isStorage() {
		return "using it on two nodes at once corrupts its data, so list it on only one line or give each line its own disk"
	}
	if r.Conf.Script == nil {
		return "check that it is in the right group"
	}
	return "to run it on both nodes, enable it in systemd on every node and remove it from the cluster configuration, " +
		"so that picket moves only the virtual IPs; or give each line its own instance"
}

// groupUsing returns the earlier group that has r or a resource that conflicts with r, or nil.
func (im *importer) groupUsing(r resource) *group {
	for _, g := range im.groups {
		for i := range g.resources {
			o := &g.resources[i]
			if o.Conf.ID != "" && (o.Conf.ID == r.Conf.ID || convert.MayConflict(r.claims, o.claims) && state.ConflictingClaim(&r.Conf, &o.Conf) != "") {
				return g
			}
		}
	}
	return nil
}

// groupWithNestedMount returns an earlier group that has a mount point inside or around one of g's, or nil.
// Nested mount points must belong to the same group.
func (im *importer) groupWithNestedMount(g *group) *group {
	for _, o := range im.groups {
		for i := range g.resources {
			for k := range o.resources {
				a, b := &g.resources[i], &o.resources[k]
				if a.Conf.Filesystem == nil || b.Conf.Filesystem == nil || len(o.resources)+len(g.resources) > maxGroupResources {
					continue
				}
				x, y := a.Conf.Filesystem.Mount, b.Conf.Filesystem.Mount
				if isAtOrBelow(x, y) || isAtOrBelow(y, x) {
					return o
				}
			}
		}
	}
	return nil
}

func isAtOrBelow(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/')
}

// colocationRoot returns the group at the end of the follows chain, which determines the node of g.
func (g *group) colocationRoot() *group {
	for g.follows != nil {
		g = g.follows
	}
	return g
}

// colocateWith keeps g and o on the same node. The group from the earlier line determines that node.
func (g *group) colocateWith(o *group) {
	a, b := g.colocationRoot(), o.colocationRoot()
	switch {
	case a == b:
	case a.line > b.line:
		a.follows = b
	default:
		b.follows = a
	}
}

// colocateNodeLines keeps all lines of one node together and preserves their start order.
func (im *importer) colocateNodeLines() {
	first := map[*node]*group{}
	for _, g := range im.groups {
		o := first[g.preferredNode]
		if o == nil {
			first[g.preferredNode] = g
			continue
		}
		g.colocateWith(o)
		im.NoteMapped("haresources", g.line, "remove both keys if the groups are independent",
			"line %d also belongs to %s: Heartbeat ran all lines of a node together and started them in order, which "+
				"'with' and 'after' preserve",
			o.line, printable(g.preferredNode.host))
	}
	im.orderGroups()
}

// orderGroups makes colocated groups start in the order of their lines. Consecutive groups that contain only
// virtual IPs start concurrently.
func (im *importer) orderGroups() {
	type tail struct {
		service   *group
		addresses []*group // groups with only virtual IPs that follow that service
	}
	last := map[*group]tail{}
	for _, g := range im.groups {
		t := last[g.colocationRoot()]
		start, _ := g.timeouts()
		if len(t.addresses) > 0 && start != "" {
			g.after = t.addresses
		} else if t.service != nil {
			g.after = []*group{t.service}
		}
		if start != "" {
			t = tail{service: g}
		} else {
			t.addresses = append(t.addresses, g)
		}
		last[g.colocationRoot()] = t
	}
}
