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
	say[v.grade](line, v.fix, "%s: %s", convert.JoinAnd(names), v.text)
}

// accountForResources names each primitive that the cluster file does not start.
func (im *importer) accountForResources() {
	for _, r := range im.byID {
		imported := func(p *resource) bool { return p.fate != leftOut && p.fate != needless }
		if r.kind != "template" && !slices.ContainsFunc(r.all(), imported) {
			r.e.discard()
		}
	}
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
				"create a systemd unit for it (with Podman, a .container file in /etc/containers/systemd), and add "+
					"'systemd: NAME.service' to a group",
				"%s was not imported and will not run, because it is a container bundle (%s)", show(r.id), show(r.container))
		case r.kind == "template":
			if !slices.ContainsFunc(im.primitives, func(p *resource) bool { return p.template == r.id }) {
				im.dropped(r.line, "", "no resource uses the template %s", show(r.id))
				r.e.discard()
			}
		case len(r.all()) == 0:
			im.dropped(r.line, "", "%s contains no resources", show(r.id))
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
		return verdict{convert.Mapped, "was stopped, and stays stopped with 'start: false': " + p.why, p.fix}, true
	case p.unit != nil:
		return verdict{
			convert.Lost, "may have been running, but gets 'start: false' so that picket does not start it: " + p.why, p.fix,
		}, true
	case p.reason == watchesDisk && p.state != stopped:
		return verdict{
			convert.Lost, "not imported: " + p.reason, "add a health check for the disk before the resources of each group " +
				"(docs/how-to/health-checks.md)",
		}, true
	case p.fate == needless:
		return moot("%s", p.reason), true
	case p.state == stopped:
		return moot("was stopped (%s), and was not imported: %s", p.why, p.reason), true
	}
	return verdict{convert.Lost, "not imported, and will not run: " + p.reason, ""}, true
}

// accountForConstraints gives each constraint one finding, by the worst that has become of its relations. Those with the
// same words share one.
func (im *importer) accountForConstraints() {
	var order []verdict
	of := map[verdict][]*constraint{}
	for _, c := range im.cib.constraints {
		v := im.constraintVerdict(c)
		inGroup := func(r *relation) bool { return len(r.a.units()) > 0 }
		if len(c.missing) > 0 || len(c.relations) > 0 && !slices.ContainsFunc(c.relations, inGroup) {
			c.e.discard()
		}
		if of[v] == nil {
			order = append(order, v)
		}
		of[v] = append(of[v], c)
	}
	for _, v := range order {
		var names []string
		for _, c := range of[v] {
			names = append(names, im.ownerOf(c.e))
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

// maxTold is how many relations of one constraint are spelt out.
const maxTold = 6

func (im *importer) constraintVerdict(c *constraint) verdict {
	if len(c.missing) > 0 {
		return verdict{
			convert.Lost, "not imported, because the resource '" + show(c.missing[0]) + "' is not in the input",
			"import the complete configuration",
		}
	}
	var all []verdict
	for _, r := range c.relations {
		if v := im.relationVerdict(r); !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	if len(all) == 0 {
		return moot("had no effect, because its score is 0 or it applies to no resource")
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
			convert.Todo, "was temporary, but is now permanent: " + worst.text,
			"remove it if it should not be permanent",
		}
	}
	return worst
}

// broken is the verdict on a relation that does not hold. The text says what may happen.
func (r *relation) broken(fix, format string, args ...any) verdict {
	text := fmt.Sprintf(format, args...)
	switch {
	case !r.mandatory:
		return verdict{convert.Dropped, "not imported, because picket has no optional constraints: " + text, fix}
	case !slices.ContainsFunc(r.a.all(), func(p *resource) bool { return p.state != stopped }):
		return verdict{convert.Todo, "not enforced, which will matter when " + show(r.a.id) + " is started: " + text, fix}
	}
	return verdict{convert.Lost, "not enforced: " + text, fix}
}

func (im *importer) relationVerdict(r *relation) verdict {
	a := show(r.a.id)
	switch {
	case r.a.has(device) && len(r.a.units()) == 0:
		return moot("not needed, because fence devices are not resources in picket and any surviving node can use them")
	case len(r.a.units()) == 0:
		return moot("%s is not in the cluster configuration", a)
	case r.kind == ticket:
		return kept("%s has 'start: false' instead of depending on the ticket", a)
	case r.kind == at:
		return im.placeVerdict(r)
	case r.raises && r.b.has(once):
		return r.broken("check that it can run without that resource on every node",
			"%s started only where or when %s was running, but its instances now start on all nodes immediately", a, show(r.b.id))
	case r.reads && len(r.b.units()) > 0:
		return r.broken("add 'apart: "+r.b.units()[0].name+"' to group "+r.a.units()[0].name+", and a 'follow:' "+
			"resource that checks for a healthy replica (docs/how-to/replicated-agents.md)",
			"%s ran on a node where %s was not promoted, but can now run on any node, including the primary", a, show(r.b.id))
	case r.kind == exotic:
		return r.broken("check whether 'nodes', 'with', 'apart' or 'after' can approximate it",
			"picket cannot express that %s %s", a, r.what)
	case r.oneOf != nil:
		for _, o := range r.oneOf {
			one := *r
			one.b, one.oneOf = o, nil
			if v := im.relationVerdict(&one); v.grade == convert.Mapped {
				return v
			}
		}
		return r.broken("choose one of them for 'after'",
			"%s can start before any of %s is running", a, convert.JoinAnd(covering(r.oneOf)))
	}
	worst := moot("%s is not in the cluster configuration", show(r.b.id))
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
		return kept("%s has 'start: false', because it depends on %s", a, b), true
	case o == nil && !r.needs && y.state == stopped:
		return v, false
	case o == nil && r.kind == apart:
		return r.broken("remove that resource's nodes from 'nodes'",
			"%s can run on the same node as %s, which picket does not manage",
			a, b), true
	case o == nil:
		return r.broken("add a health check before it (docs/how-to/health-checks.md)", "%s can start and keep running on a "+
			"node where %s is not running", a, b), true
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
				convert.Todo, a + " could run with any instance of " + b + ", but now runs with the promoted instance",
				"if any instance is acceptable, put it in a separate group with a 'follow:' resource (docs/how-to/replicated-agents.md)",
			}, true
		case u == o && u.chosen && !im.parallel(u):
			return kept("enforced within group %s, whose start order the importer chose", u.name), true
		case u == o:
			return kept("enforced within group %s", u.name), true
		case u.reaches(o, withs):
			return kept("group %s runs on the same node as %s ('with')", u.name, o.name), true
		case u.beside(o):
			return kept("groups %s and %s run on the same node ('with'), but %s does not wait for %s",
				u.name, o.name, u.name, o.name), true
		}
		return r.broken("add 'with: "+o.name+"' to group "+u.name+" to prevent that",
			"%s and %s can run on different nodes", a, b), true
	case apart:
		switch {
		case slices.Contains(u.apart, o):
			return kept("group %s avoids the node of %s ('apart')", u.name, o.name), true
		case slices.Contains(o.apart, u):
			return kept("group %s avoids the node of %s ('apart')", o.name, u.name), true
		case u.beside(o):
			return r.broken("decide which constraint should apply",
				"%s and %s run on the same node, because other constraints require it", a, b), true
		case !r.mandatory && u.state == started && o.state == started:
			begin := "different nodes"
			if im.home(u) == im.home(o) {
				begin = "the same node"
			}
			return verdict{
				convert.Lost,
				fmt.Sprintf("not enforced: %s and %s start on %s, and are not separated automatically when they share a node",
					a, b, begin),
				"move one of them manually after a failover, or add 'apart: " + o.name + "' to group " + u.name +
					", which then stops if only one node remains",
			}, true
		}
		return r.broken("add 'apart: "+o.name+"' to group "+u.name+" to prevent that",
			"%s and %s can run on the same node", a, b), true
	}
	switch {
	case u == o && slices.Index(u.members, y) < slices.Index(u.members, x):
		return kept("enforced within group %s", u.name), true
	case u != o && u.reaches(o, afters):
		return kept("group %s starts after %s ('after')", u.name, o.name), true
	case !r.needs && y.state == stopped:
		return moot("%s does not wait for %s, which is stopped", a, b), true
	case u == o && !r.needs && x.promotes():
		return moot("%s is stopped before %s is demoted, because a group stops in the reverse of its start order", b, a), true
	case u == o, o.reaches(u, waits):
		return r.broken("decide which constraint should apply",
			"%s does not wait for %s, because other constraints require the opposite order", a, b), true
	}
	return r.broken("add 'after: "+o.name+"' to group "+u.name+" to prevent that",
		"%s can start before %s and stop after it", a, b), true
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
			convert.Todo, "not imported: DRBD's fence-peer handler added it while a replica was outdated, and picket " +
				"asks DRBD directly which replica is up to date",
			"check that 'drbdadm dstate all' reports UpToDate on every node",
		}
	case r.needs && u.state != started:
		return kept("%s has 'start: false', because it depends on %s", a, show(r.b.id))
	case p.unsure == "the time" && byHand:
		return moot("not imported, because it is a temporary constraint from a manual move")
	case p.unsure != "" && r.mandatory:
		return r.broken("edit 'nodes', or add a health check for the condition before the resources of group "+u.name+
			" (docs/how-to/health-checks.md)",
			"%s can run on %s regardless of %s", a, nodes, p.unsure)
	case p.unsure != "":
		return verdict{
			convert.Todo, "the node preference of " + a + " depends on " + p.unsure + ", which picket does not evaluate",
			"set the order of 'nodes' manually",
		}
	case p.pinged && !slices.ContainsFunc(im.pings, func(p ping) bool { return len(p.addrs) > 0 }):
		return r.broken("add 'connectivity: {ping: [ADDRESS]}' with the address of the clients' gateway",
			"%s stays on a node that has lost network connectivity", a)
	case p.pinged:
		return kept("'connectivity' moves group %s away from a node that loses network connectivity", u.name)
	case p.nic != "" && !slices.ContainsFunc(u.members, hasNIC):
		return r.broken("add a host that is reached through that interface to 'connectivity'",
			"%s stays on a node whose interface %s is down", a, show(p.nic))
	case p.nic != "":
		return kept("group %s moves away from a node whose interface %s has no link", u.name, show(p.nic))
	case p.stranger != "" && r.mandatory:
		return kept("%s has 'start: false', because %s is not a cluster member", a, show(p.stranger))
	case p.stranger != "":
		return verdict{
			convert.Todo, "had no effect, because " + show(p.stranger) + " is not a cluster member",
			"if the name is misspelled, edit 'nodes'",
		}
	case p.unpromoted && len(p.scores) == 0:
		return moot("not imported, because it applies to unpromoted instances, which picket runs on every node of the group")
	case len(u.nodes()) == 0:
		return kept("the location constraints exclude every node for group %s, so it has 'start: false' and lists all nodes",
			u.name)
	case byHand:
		return verdict{
			convert.Todo, fmt.Sprintf("this constraint remains from a manual move and is still active, "+
				"so group %s has 'nodes: %s'", u.name, nodes),
			"if it was meant to be temporary, edit 'nodes' and 'failback'",
		}
	}
	return kept("group %s has 'nodes: %s'", u.name, nodes)
}
