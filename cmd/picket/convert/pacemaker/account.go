package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// The account is drawn up when the groups are finished, and looks at them alone: it does not ask what the steps before it
// meant to do. What it does not find kept is lost.

// verdict is what has become of a resource or a relation.
type verdict struct {
	grade     convert.Grade
	text, fix string
}

func kept(format string, args ...any) verdict {
	return verdict{grade: convert.Mapped, text: fmt.Sprintf(format, args...)}
}

func moot(format string, args ...any) verdict {
	return verdict{grade: convert.Dropped, text: fmt.Sprintf(format, args...)}
}

func (v verdict) weight() int { return -slices.Index(convert.Grades, v.grade) }

// tell makes one finding of a verdict on some names.
func (im *importer) tell(line int, names []string, v verdict) {
	say := map[convert.Grade]func(int, string, string, ...any){
		convert.Lost: im.lost, convert.Todo: im.todo, convert.Mapped: im.mapped, convert.Dropped: im.dropped,
	}
	say[v.grade](line, v.fix, "%s: %s", convert.List(names), v.text)
}

// accountForResources names each primitive that the cluster file does not start.
func (im *importer) accountForResources() {
	var order []verdict
	of := map[verdict][]*resource{}
	for _, p := range im.primitives {
		v, tell := im.resourceVerdict(p)
		if !tell {
			continue
		}
		if of[v] == nil {
			order = append(order, v)
		}
		of[v] = append(of[v], p)
	}
	for _, v := range order {
		im.tell(of[v][0].top().line, covering(of[v]), v)
	}
	for _, r := range im.cib.resources {
		switch {
		case r.kind == "bundle":
			im.lost(r.line,
				"write a unit of systemd for it (with podman: a .container file in /etc/containers/systemd), "+
					"and 'systemd: NAME.service' in a group",
				"%s: left out, and runs nowhere: it is a container (%s)", show(r.id), show(r.container))
		case r.kind != "template" && len(r.all()) == 0:
			im.dropped(r.line, "", "%s holds no resource", show(r.id))
		}
	}
}

// resourceVerdict says what has become of a primitive. There is nothing to tell of one that a group starts, and fence
// devices and ping agents are told of where they are converted.
func (im *importer) resourceVerdict(p *resource) (v verdict, tell bool) {
	switch {
	case p.unit != nil && p.state == started, p.fate == device, p.fate == pinger:
		return v, false
	case p.unit != nil && p.state == stopped:
		return verdict{convert.Mapped, "stopped, and stays so by 'start: false': " + p.why, p.fix}, true
	case p.unit != nil:
		return verdict{
			convert.Lost, "was not stopped, and gets 'start: false', so that picket does not run it: " + p.why, p.fix,
		}, true
	case p.reason == watchesDisk && p.state != stopped:
		return verdict{
			convert.Lost, "left out: " + p.reason, "put a check of the disk before the resources of each group (docs/moving.md)",
		}, true
	case p.fate == needless:
		return moot("%s", p.reason), true
	case p.state == stopped:
		return moot("stopped (%s), and left out: %s", p.why, p.reason), true
	}
	return verdict{convert.Lost, "left out, and runs nowhere: " + p.reason, ""}, true
}

// accountForConstraints gives each constraint one finding, by the worst that has become of its relations. Those with the
// same words share one.
func (im *importer) accountForConstraints() {
	var order []verdict
	of := map[verdict][]*constraint{}
	for _, c := range im.cib.constraints {
		v := im.constraintVerdict(c)
		if of[v] == nil {
			order = append(order, v)
		}
		of[v] = append(of[v], c)
	}
	for _, v := range order {
		var names []string
		for _, c := range of[v] {
			names = append(names, im.nameOf(c))
		}
		im.tell(of[v][0].e.line, names, v)
	}
	for _, r := range im.relations {
		if r.of != nil {
			continue
		}
		if v := im.relationVerdict(r); v.grade == convert.Lost {
			im.tell(r.a.in.line, []string{show(r.a.in.id)}, v)
		}
	}
}

// nameOf is the id of a constraint. pcs prints none unless it is asked to.
func (im *importer) nameOf(c *constraint) string {
	if id := c.e.get("id"); id != "" {
		return show(id)
	}
	return fmt.Sprintf("the %s of line %d", strings.TrimPrefix(c.e.name, "rsc_"), im.Number("", c.e.line))
}

// maxTold is how many relations of one constraint are spelt out.
const maxTold = 6

func (im *importer) constraintVerdict(c *constraint) verdict {
	if len(c.missing) > 0 {
		return verdict{
			convert.Lost, "'" + show(c.missing[0]) + "' is no resource of the text, so that what is said of it does not hold",
			"give the whole configuration",
		}
	}
	var all []verdict
	for _, r := range c.relations {
		if v := im.relationVerdict(r); !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	if len(all) == 0 {
		return moot("had no effect: the score is 0, or there is nothing to apply it to")
	}
	worst := slices.MaxFunc(all, func(a, b verdict) int { return a.weight() - b.weight() })
	var texts []string
	for _, v := range all {
		// What is kept is no reason to be silent about what is dropped.
		if v.grade == worst.grade || v.grade == convert.Dropped && worst.grade == convert.Mapped {
			texts = append(texts, v.text)
		}
	}
	if len(texts) > maxTold {
		texts = append(texts[:maxTold], fmt.Sprintf("and %d more", len(texts)-maxTold))
	}
	worst.text = strings.Join(texts, "; ")
	if worst.grade == convert.Mapped && c.e.has("lifetime") {
		return verdict{
			convert.Todo, "counted for a time only, and holds for ever: " + worst.text, "take out what should not",
		}
	}
	return worst
}

// broken is the verdict on a relation that does not hold. The text says what may happen.
func (r *relation) broken(fix, format string, args ...any) verdict {
	text := fmt.Sprintf(format, args...)
	switch {
	case !r.mandatory:
		return verdict{convert.Dropped, "a wish, and picket has rules only: " + text, fix}
	case !slices.ContainsFunc(r.a.all(), func(p *resource) bool { return p.state != stopped }):
		return verdict{convert.Todo, "not kept, which matters once " + show(r.a.id) + " is started: " + text, fix}
	}
	return verdict{convert.Lost, "not kept: " + text, fix}
}

func (im *importer) relationVerdict(r *relation) verdict {
	a := show(r.a.id)
	switch {
	case r.a.has(device) && len(r.a.units()) == 0:
		return moot("fence devices are no resources in picket: any node that is left uses them")
	case len(r.a.units()) == 0:
		return moot("%s is not in the cluster file", a)
	case r.kind == ticket:
		return kept("%s has 'start: false' in the place of the ticket", a)
	case r.kind == at:
		return im.placeVerdict(r)
	case r.raises && r.b.has(once):
		return r.broken("see that it does without, on every node",
			"%s was started only where or when %s ran, and its copies are started on all nodes, at once", a, show(r.b.id))
	case r.reads && len(r.b.units()) > 0:
		return r.broken("write 'apart: "+r.b.units()[0].name+"' to group "+r.a.units()[0].name+
			", and a 'follow:' that asks for a sound replica (docs/replicas.md)",
			"%s ran where %s is not promoted, and may be on any node, also on the primary's", a, show(r.b.id))
	case r.kind == exotic:
		return r.broken("see whether 'nodes', 'with', 'apart' or 'after' come close", "picket cannot say that %s %s", a, r.what)
	case r.oneOf != nil:
		for _, o := range r.oneOf {
			one := *r
			one.b, one.oneOf = o, nil
			if v := im.relationVerdict(&one); v.grade == convert.Mapped {
				return v
			}
		}
		return r.broken("choose one for 'after'", "%s may start before any of %s runs", a, convert.List(covering(r.oneOf)))
	}
	worst := moot("%s is not in the cluster file", show(r.b.id))
	for _, x := range r.a.all() {
		for _, y := range r.b.all() {
			if x.unit == nil || x == y {
				continue
			}
			if v, counts := im.pairVerdict(r, x, y); counts && (v.grade != convert.Mapped || worst.grade == convert.Dropped) {
				if worst = v; v.grade != convert.Mapped {
					return v
				}
			}
		}
	}
	return worst
}

// pairVerdict says whether a relation holds between a primitive of a group and another one. It does not count if nobody
// misses the other.
func (im *importer) pairVerdict(r *relation, x, y *resource) (v verdict, counts bool) {
	a, b, u, o := show(r.a.id), show(r.b.id), x.unit, y.unit
	switch {
	case y.fate == needless, y.fate == device, y.fate == pinger:
		return v, false
	case o == nil && r.needs && x.state != started && (y.fate == leftOut || y.state != started):
		return kept("%s has 'start: false', since it needs %s", a, b), true
	case o == nil && !r.needs && y.state == stopped:
		return v, false
	case o == nil && r.kind == apart:
		return r.broken("take its nodes out of 'nodes'", "%s may run beside %s, which picket does not run", a, b), true
	case o == nil:
		return r.broken("put a check before it (docs/moving.md)", "%s starts and stays where %s does not run", a, b), true
	case !r.needs && y.state == stopped && (u.cloned() || o.cloned()):
		return v, false
	case u.cloned() || o.cloned():
		return cloneVerdict(r, x, y), true
	}
	switch r.kind {
	case with:
		switch {
		case y.promotes() && !y.isDRBD() && u.beside(o) && !im.followsPrimary(r):
			return verdict{
				convert.Todo, a + " ran beside any instance of " + b + ", and runs beside the promoted one",
				"if any will do, give it a group of its own with a 'follow:' (docs/replicas.md)",
			}, true
		case u == o && u.chosen && !im.parallel(u):
			return kept("on one node in group %s, whose order is chosen", u.name), true
		case u == o:
			return kept("kept within group %s", u.name), true
		case u.reaches(o, withs):
			return kept("group %s runs on the node of %s ('with')", u.name, o.name), true
		case u.beside(o):
			return kept("groups %s and %s run on one node ('with'), and %s does not wait for %s",
				u.name, o.name, u.name, o.name), true
		}
		return r.broken("write 'with: "+o.name+"' to group "+u.name+" if that must not be",
			"%s and %s may run on two nodes", a, b), true
	case apart:
		switch {
		case slices.Contains(u.apart, o):
			return kept("group %s gives way to %s ('apart')", u.name, o.name), true
		case slices.Contains(o.apart, u):
			return kept("group %s gives way to %s ('apart')", o.name, u.name), true
		case u.beside(o):
			return r.broken("see which constraint is meant",
				"%s and %s run on one node, as other constraints say", a, b), true
		case !r.mandatory && u.state == started && o.state == started:
			begin := "different nodes"
			if im.home(u) == im.home(o) {
				begin = "one node"
			}
			return verdict{
				convert.Lost,
				fmt.Sprintf("not kept: %s and %s begin on %s, and may stay together once they share one",
					a, b, begin),
				"move one by hand after a failover; or write 'apart: " + o.name + "' to group " + u.name +
					", which then stops where only one node is left",
			}, true
		}
		return r.broken("write 'apart: "+o.name+"' to group "+u.name+" if that must not be",
			"%s and %s may run on one node", a, b), true
	}
	switch {
	case u == o && slices.Index(u.members, y) < slices.Index(u.members, x):
		return kept("kept within group %s", u.name), true
	case u != o && u.reaches(o, afters):
		return kept("group %s starts after %s ('after')", u.name, o.name), true
	case !r.needs && y.state == stopped:
		return moot("%s does not wait for %s, which is stopped", a, b), true
	case u == o && !r.needs && x.promotes():
		return moot("%s is stopped before %s is demoted: a group stops in the reverse order of its start", b, a), true
	case u == o, o.reaches(u, waits):
		return r.broken("see which constraint is meant",
			"%s does not wait for %s, since other constraints say the opposite", a, b), true
	}
	return r.broken("write 'after: "+o.name+"' to group "+u.name+" if that must not be",
		"%s may start before %s, and stop after it", a, b), true
}

// manualMoves begin the ids that crm_resource gives to what a move by hand leaves behind.
var manualMoves = []string{"cli-prefer-", "cli-ban-", "cli-standby-", "cli-move-"}

// placeVerdict says what has become of a location.
func (im *importer) placeVerdict(r *relation) verdict {
	p, u, a := r.place, r.a.units()[0], show(r.a.id)
	byHand := slices.ContainsFunc(manualMoves, func(s string) bool { return strings.HasPrefix(r.of.e.get("id"), s) })
	hasNIC := func(m *resource) bool { return m.out.Conf.IP != nil && m.out.Conf.IP.Interface == p.nic }
	nodes := "[" + strings.Join(nodeNames(im.owners(u)), ", ") + "]"
	switch {
	case r.of.byHandler():
		return verdict{
			convert.Todo, "left by DRBD's handler while a copy had old data, and not kept: picket asks DRBD which is up to date",
			"see that 'drbdadm dstate all' says UpToDate on every node",
		}
	case r.needs && u.state != started:
		return kept("%s has 'start: false', since it needs %s", a, show(r.b.id))
	case p.unsure == "the time" && byHand:
		return moot("left by a move by hand, for a time")
	case p.unsure != "" && r.mandatory:
		return r.broken("mend 'nodes', or put a check for it before the resources of group "+u.name+" (docs/moving.md)",
			"%s may run on %s, whatever %s is", a, nodes, p.unsure)
	case p.unsure != "":
		return verdict{
			convert.Todo, "the preference of " + a + " depends on " + p.unsure + ", which picket does not ask",
			"put the nodes in order by hand",
		}
	case p.pinged && !slices.ContainsFunc(im.pings, func(p ping) bool { return len(p.addrs) > 0 }):
		return r.broken("add 'connectivity: {ping: [ADDRESS]}' with the clients' gateway",
			"%s stays on a node that reaches nobody", a)
	case p.pinged:
		return kept("'connectivity' moves group %s", u.name)
	case p.nic != "" && !slices.ContainsFunc(u.members, hasNIC):
		return r.broken("ask a host behind it by 'connectivity'", "%s stays on a node whose %s is down", a, show(p.nic))
	case p.nic != "":
		return kept("group %s leaves a node whose %s has no carrier", u.name, show(p.nic))
	case p.stranger != "" && r.mandatory:
		return kept("%s has 'start: false', since %s is no member", a, show(p.stranger))
	case p.stranger != "":
		return verdict{
			convert.Todo, show(p.stranger) + " is no member, so that it had no effect",
			"if a member was meant, mend 'nodes'",
		}
	case p.unpromoted && len(p.scores) == 0:
		return moot("it is about instances that are not promoted, which are on all nodes of the group")
	case len(u.nodes()) == 0:
		return kept("the locations leave group %s no node: it has 'start: false', and names all", u.name)
	case byHand:
		return verdict{
			convert.Todo, fmt.Sprintf("left by a move by hand, and still in force: group %s has 'nodes: %s'", u.name, nodes),
			"if it was not meant to last, mend 'nodes' and 'failback'",
		}
	}
	return kept("group %s has 'nodes: %s'", u.name, nodes)
}
