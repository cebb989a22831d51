package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// announcers are scripts that tell people something, or wait. A line may lose one that another line has, too.
var announcers = []string{"AudibleAlarm", "Delay", "WinPopup"}

// settle makes groups of the lines. What two lines name is started by one of them, and the lines of a node stay
// together, as Heartbeat had them (mach_down took over all lines of a node, one after the other).
func (im *importer) settle() {
	all := im.groups
	im.groups = nil
	for _, g := range all {
		im.dropShared(g)
		if inside := im.nesting(g); inside != nil {
			im.Mapped("haresources", g.line, "",
				"a mount point on this line is nested with one on line %d, so both lines become one group", im.number(inside.line))
			for _, o := range im.groups {
				if start, _ := o.times(); o.line > inside.line && o.node == g.node && start != "" {
					im.Lost("haresources", g.line, "if the order matters, put the resources of these lines into one "+
						"group in their original order",
						"this line started after line %d, but now starts before it, together with line %d",
						im.number(o.line), im.number(inside.line))
				}
			}
			inside.texts = append(inside.texts, g.texts...)
			inside.resources = append(inside.resources, g.resources...)
			inside.notices = append(inside.notices, g.notices...)
			if g.follows != nil {
				inside.join(g)
			}
			continue
		}
		if !slices.ContainsFunc(g.resources, func(r resource) bool { return r.IsImported() }) {
			if len(g.notices) > 0 {
				im.mailOnly = append(im.mailOnly, g)
			} else {
				im.Todo("haresources", g.line, "", "none of the resources on this line remain, so it does not become a group")
			}
			continue
		}
		im.groups = append(im.groups, g)
	}
	im.nameGroups()
	im.settleMail()
	im.keepTogether()
}

// dropShared removes from a line what it names twice, or what an earlier line has already.
func (im *importer) dropShared(g *group) {
	var kept []resource
	for _, r := range g.resources {
		if r.Conf.ID == "" {
			kept = append(kept, r)
			continue
		}
		if slices.ContainsFunc(kept, func(o resource) bool { return o.Conf.ID == r.Conf.ID }) {
			im.Dropped("haresources", g.line, "", "%s duplicates an earlier resource on this line, and "+
				"only the first is imported", show(r.word))
			continue
		}
		o := im.userOf(r)
		if o == nil {
			kept = append(kept, r)
			continue
		}
		if r.Conf.Script != nil && slices.Contains(announcers, strings.TrimPrefix(r.Conf.Script.Path, resourceDir)) {
			im.Dropped("haresources", g.line, "if this group needs it too, add it with different arguments",
				"%s also appears on line %d, and is imported only there", show(r.word), im.number(o.line))
			continue
		}
		g.join(o)
		im.judgeShared(g, r, kept, o)
		note := im.Todo
		if r.storage() && g.node != o.node { // each node had it, and one of them has it no more
			note = im.Lost
		}
		note("haresources", g.line, sharedRemedy(r),
			"%s also appears on line %d and is imported only there, because a resource belongs to one group; both "+
				"lines now always run on the same node", show(r.word), im.number(o.line))
	}
	for _, r := range kept {
		im.Findings = append(im.Findings, r.findings...)
	}
	g.resources = kept
}

// judgeShared notes what a line loses with a resource that the group of an earlier line has. before is what the line
// starts before it.
func (im *importer) judgeShared(g *group, r resource, before []resource, o *group) {
	same := func(x resource) bool { return x.Conf.ID == r.Conf.ID && state.SameParameters(x.Conf, r.Conf) }
	if r.Conf.IP == nil && !slices.ContainsFunc(o.resources, same) {
		im.Lost("haresources", g.line, "give each line its own device and mount point",
			"%s was not imported, because it conflicts with a different resource on line %d", show(r.word), im.number(o.line))
		return
	}
	// Of the lines of one node, Heartbeat had started it with the earlier one, too.
	if i := slices.IndexFunc(before, func(x resource) bool { return x.IsImported() && x.Conf.IP == nil }); i >= 0 && g.node != o.node {
		im.Lost("haresources", g.line, "move the earlier resource into the other line's group, ahead of the shared one",
			"%s started after %s, but now starts with line %d and does not wait for it",
			show(r.word), show(before[i].word), im.number(o.line))
	}
}

// diskScripts are the scripts that give a node a disk.
var diskScripts = []string{"drbddisk", "drbdupper", "Filesystem", "LinuxSCSI", "LVM", "Raid1", "ServeRAID"}

// storage reports whether a resource is a disk or a file system.
func (r resource) storage() bool {
	script, _, _ := strings.Cut(r.word, "::")
	return r.onDRBD() != "" || slices.Contains(diskScripts, script)
}

// sharedRemedy is what to do about a resource that two lines name.
func sharedRemedy(r resource) string {
	if r.storage() {
		return "using it on two nodes at once corrupts its data, so list it on only one line or give each line its own disk"
	}
	if r.Conf.Script == nil {
		return "check that it is in the right group"
	}
	return "to run it on both nodes, enable it in systemd on every node and remove it from the cluster configuration, " +
		"so that picket moves only the virtual IPs; or give each line its own instance"
}

// userOf is the group of an earlier line that uses what a resource uses.
func (im *importer) userOf(r resource) *group {
	for _, g := range im.groups {
		for _, o := range g.resources {
			if o.Conf.ID != "" && (o.Conf.ID == r.Conf.ID || state.ConflictingClaim(&r.Conf, &o.Conf) != "") {
				return g
			}
		}
	}
	return nil
}

// nesting is the group with a mount point that lies inside one of this group, or the other way round. One group has to
// mount both.
func (im *importer) nesting(g *group) *group {
	for _, o := range im.groups {
		for _, a := range g.resources {
			for _, b := range o.resources {
				if a.Conf.Filesystem == nil || b.Conf.Filesystem == nil || len(o.resources)+len(g.resources) > maxItems {
					continue
				}
				x, y := a.Conf.Filesystem.Mount+"/", b.Conf.Filesystem.Mount+"/"
				if strings.HasPrefix(x, y) || strings.HasPrefix(y, x) {
					return o
				}
			}
		}
	}
	return nil
}

// leader is the group whose node decides for this one.
func (g *group) leader() *group {
	for g.follows != nil {
		g = g.follows
	}
	return g
}

// join keeps two groups on one node. The earlier line decides which.
func (g *group) join(o *group) {
	a, b := g.leader(), o.leader()
	switch {
	case a == b:
	case a.line > b.line:
		a.follows = b
	default:
		b.follows = a
	}
}

// keepTogether keeps the lines of a node on one node, in their order.
func (im *importer) keepTogether() {
	first := map[*node]*group{}
	for _, g := range im.groups {
		o := first[g.node]
		if o == nil {
			first[g.node] = g
			continue
		}
		g.join(o)
		im.Mapped("haresources", g.line, "remove both keys if the groups are independent",
			"line %d also belongs to %s: Heartbeat ran all lines of a node together and started them in order, which "+
				"'with' and 'after' preserve",
			im.number(o.line), show(g.node.host))
	}
	im.order()
}

// order makes the groups of a node start in the order of their lines. Groups with nothing but addresses start at the
// same time.
func (im *importer) order() {
	type tail struct {
		service   *group
		addresses []*group // behind that service
	}
	last := map[*group]tail{}
	for _, g := range im.groups {
		t := last[g.leader()]
		start, _ := g.times()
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
		last[g.leader()] = t
	}
}
