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
				"the line has a mount point inside one of line %d: both lines become one group", im.number(inside.line))
			for _, o := range im.groups {
				if start, _ := o.times(); o.line > inside.line && o.node == g.node && start != "" {
					im.Lost("haresources", g.line, "where it needs that, move the resources of both into one group, in their order",
						"the line started behind line %d: now it starts before it, with line %d", im.number(o.line), im.number(inside.line))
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
		if !slices.ContainsFunc(g.resources, func(r resource) bool { return r.Runs() }) {
			if len(g.notices) > 0 {
				im.mailOnly = append(im.mailOnly, g)
			} else {
				im.Todo("haresources", g.line, "", "nothing is left of the line: it becomes no group")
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
			im.Dropped("haresources", g.line, "", "%s is named twice on the line: once is enough", show(r.word))
			continue
		}
		o := im.userOf(r)
		if o == nil {
			kept = append(kept, r)
			continue
		}
		if r.Conf.Script != nil && slices.Contains(announcers, strings.TrimPrefix(r.Conf.Script.Path, resourceDir)) {
			im.Dropped("haresources", g.line, "where the group needs it, add it with other arguments",
				"%s is on line %d, too, and is left out here", show(r.word), im.number(o.line))
			continue
		}
		g.join(o)
		im.judgeShared(g, r, kept, o)
		note := im.Todo
		if r.storage() && g.node != o.node { // each node had it, and one of them has it no more
			note = im.Lost
		}
		note("haresources", g.line, sharedRemedy(r),
			"%s is on line %d, too, and only one group can start and stop it: "+
				"it is left out here, and this line always runs on the node of that one", show(r.word), im.number(o.line))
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
		im.Lost("haresources", g.line, "give each line a device and a mount point of its own",
			"%s is in no group: line %d has something else in its place", show(r.word), im.number(o.line))
		return
	}
	// Of the lines of one node, Heartbeat had started it with the earlier one, too.
	if i := slices.IndexFunc(before, func(x resource) bool { return x.Runs() && x.Conf.IP == nil }); i >= 0 && g.node != o.node {
		im.Lost("haresources", g.line, "move that into the group of the other line, before it",
			"%s started behind %s: now it starts with line %d, without it", show(r.word), show(before[i].word), im.number(o.line))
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
		return "two nodes that use it at once destroy its data: name it on one line only, or give each line a disk of its own"
	}
	if r.Conf.Script == nil {
		return "see that it belongs to one of the two"
	}
	return "to have it on both nodes at once, let systemd run it on every node and take it out of the " +
		"cluster file, which then moves the addresses only; or give each line an instance of its own"
}

// userOf is the group of an earlier line that uses what a resource uses.
func (im *importer) userOf(r resource) *group {
	for _, g := range im.groups {
		for _, o := range g.resources {
			if o.Conf.ID != "" && (o.Conf.ID == r.Conf.ID || state.Clash(&r.Conf, &o.Conf) != "") {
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
		im.Mapped("haresources", g.line, "take both keys out where the two have nothing to do with each other",
			"line %d is one of %s, too: "+
				"Heartbeat had all lines of a node on one node, and started one after the other: 'with' and 'after' keep that",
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
