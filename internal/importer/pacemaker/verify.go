package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// This file verifies the finished groups against the original resources and constraints. It examines only the
// result, not what the earlier steps intended, and reports anything that it does not find preserved as lost.

// verdict describes how a resource or a relation was imported. It is reported as a finding.
type verdict struct {
	grade     convert.Grade
	text, fix string
}

func keptVerdict(format string, args ...any) verdict {
	return verdict{grade: convert.Mapped, text: fmt.Sprintf(format, args...)}
}

func droppedVerdict(format string, args ...any) verdict {
	return verdict{grade: convert.Dropped, text: fmt.Sprintf(format, args...)}
}

// severity returns a number that is higher for more serious grades.
func (v verdict) severity() int { return -slices.Index(convert.Grades, v.grade) }

// reportVerdict records one finding that applies v to all of the given names.
func (im *importer) reportVerdict(line int, names []string, v verdict) {
	report := map[convert.Grade]func(int, string, string, ...any){
		convert.Lost: im.noteLost, convert.Todo: im.noteTodo, convert.Mapped: im.noteMapped, convert.Dropped: im.noteDropped,
	}
	report[v.grade](line, v.fix, "%s: %s", display.And(names), v.text)
}

// reportUnstartedResources reports every primitive that the generated configuration does not start.
func (im *importer) reportUnstartedResources() {
	for _, r := range im.byID {
		imported := func(p *resource) bool { return p.disposition != dispOmitted && p.disposition != dispUnneeded }
		if r.kind != "template" && !slices.ContainsFunc(r.primitives(), imported) {
			r.e.markReported()
		}
	}
	var order []verdict
	byVerdict := map[verdict][]*resource{}
	for _, p := range im.primitives {
		v, report := im.resourceVerdict(p)
		if !report {
			continue
		}
		if byVerdict[v] == nil {
			order = append(order, v)
		}
		byVerdict[v] = append(byVerdict[v], p)
	}
	for _, v := range order {
		im.reportVerdict(byVerdict[v][0].root().line, coveringIDs(byVerdict[v]), v)
	}
	for _, r := range im.cib.resources {
		switch {
		case r.kind == "bundle":
			im.noteLost(r.line,
				"create a systemd unit for it (with Podman, a .container file in /etc/containers/systemd), and add "+
					"'systemd: NAME.service' to a group",
				"%s was not imported and will not run, because it is a container bundle (%s)", printable(r.id), printable(r.container))
		case r.kind == "template":
			if !slices.ContainsFunc(im.primitives, func(p *resource) bool { return p.template == r.id }) {
				im.noteDropped(r.line, "", "no resource uses the template %s", printable(r.id))
				r.e.markReported()
			}
		case len(r.primitives()) == 0:
			im.noteDropped(r.line, "", "%s contains no resources", printable(r.id))
		}
	}
}

// resourceVerdict returns the verdict on a primitive, and whether it should be reported. A primitive that a
// group starts needs no finding, and fence devices and ping agents are reported where they are converted.
func (im *importer) resourceVerdict(p *resource) (v verdict, report bool) {
	if lost, ok := im.lostEffectVerdict(p); ok {
		return lost, true
	}
	switch {
	case p.unit != nil && p.state == stateStarted, p.disposition == dispFence, p.disposition == dispPing:
		return v, false
	case p.unit != nil && p.state == stateStopped:
		return verdict{convert.Mapped, "was stopped, and stays stopped with 'start: false': " + p.why, p.fix}, true
	case p.unit != nil:
		return verdict{
			convert.Lost, "may have been running, but gets 'start: false' so that picket does not start it: " + p.why, p.fix,
		}, true
	case p.disposition == dispUnneeded:
		return droppedVerdict("%s", p.exclusion), true
	case p.state == stateStopped:
		return droppedVerdict("was stopped (%s), and was not imported: %s", p.why, p.exclusion), true
	}
	return verdict{convert.Lost, "not imported, and will not run: " + p.exclusion, ""}, true
}

// reportConstraintVerdicts reports each constraint once, with the most serious verdict among its relations.
// Constraints with identical verdicts share a finding. It also reports lost relations between the members of
// Pacemaker groups.
func (im *importer) reportConstraintVerdicts() {
	var order []verdict
	byVerdict := map[verdict][]*constraint{}
	for _, c := range im.cib.constraints {
		v := im.constraintVerdict(c)
		inGroup := func(r *relation) bool { return len(r.a.units()) > 0 }
		if len(c.missing) > 0 || len(c.relations) > 0 && !slices.ContainsFunc(c.relations, inGroup) {
			c.e.markReported()
		}
		if byVerdict[v] == nil {
			order = append(order, v)
		}
		byVerdict[v] = append(byVerdict[v], c)
	}
	for _, v := range order {
		var names []string
		for _, c := range byVerdict[v] {
			names = append(names, im.ownerName(c.e))
		}
		im.reportVerdict(byVerdict[v][0].e.line, names, v)
	}
	for _, r := range im.relations {
		if r.source != nil {
			continue
		}
		if v := im.relationVerdict(r); v.grade == convert.Lost {
			im.reportVerdict(r.a.parent.line, []string{printable(r.a.parent.id)}, v)
		}
	}
}

// maxVerdictTexts limits how many relations of one constraint a finding describes.
const maxVerdictTexts = 6

func (im *importer) constraintVerdict(c *constraint) verdict {
	if len(c.missing) > 0 {
		return verdict{
			convert.Lost, "not imported, because the resource '" + printable(c.missing[0]) + "' is not in the input",
			"import the complete configuration",
		}
	}
	var all []verdict
	seen := map[verdict]bool{}
	for _, r := range c.relations {
		if r.oneOf != nil && r.kind == relAfter && r.b != r.oneOf[0] && r.a != r.oneOf[0] && !r.a.inPromotableClone() {
			continue // The relation to the first alternative has the same verdict.
		}
		if v := im.relationVerdict(r); !seen[v] {
			all, seen[v] = append(all, v), true
		}
	}
	if len(all) == 0 {
		return droppedVerdict("had no effect, because its score is 0 or it applies to no resource")
	}
	worst := slices.MaxFunc(all, func(a, b verdict) int { return a.severity() - b.severity() })
	var texts []string
	for _, v := range all {
		// Mention the dropped relations even if others were preserved.
		if v.grade == worst.grade || v.grade == convert.Dropped && worst.grade == convert.Mapped {
			texts = append(texts, v.text)
		}
	}
	if len(texts) > maxVerdictTexts {
		texts = append(texts[:maxVerdictTexts], fmt.Sprintf("and %d more", len(texts)-maxVerdictTexts))
	}
	worst.text = strings.Join(texts, "; ")
	if worst.grade == convert.Mapped && c.e.hasChild("lifetime") {
		return verdict{
			convert.Todo, "was temporary, but is now permanent: " + worst.text,
			"remove it if it should not be permanent",
		}
	}
	return worst
}

// brokenVerdict returns the verdict on a relation that is not enforced. The text should describe what can now
// happen. The verdict is a loss only if the relation is mandatory and its resource was not stopped.
func (r *relation) brokenVerdict(fix, format string, args ...any) verdict {
	text := fmt.Sprintf(format, args...)
	switch {
	case !r.mandatory:
		return verdict{convert.Dropped, "not imported, because picket has no optional constraints: " + text, fix}
	case !slices.ContainsFunc(r.a.primitives(), func(p *resource) bool { return p.state != stateStopped }):
		return verdict{convert.Todo, "not enforced, which will matter when " + printable(r.a.id) + " is started: " + text, fix}
	}
	return verdict{convert.Lost, "not enforced: " + text, fix}
}

func (im *importer) relationVerdict(r *relation) verdict {
	a := printable(r.a.id)
	switch {
	case r.a.hasDisposition(dispFence) && len(r.a.units()) == 0:
		return droppedVerdict("not needed, because fence devices are not resources in picket and any surviving node can use them")
	case len(r.a.units()) == 0:
		return droppedVerdict("%s is not in the cluster configuration", a)
	case r.kind == relTicket:
		return keptVerdict("%s has 'start: false' instead of depending on the ticket", a)
	case r.kind == relLocation:
		return im.locationVerdict(r)
	case r.gatesStart && r.b.hasDisposition(dispSingle):
		return r.brokenVerdict("check that it can run without that resource on every node",
			"%s started only where or when %s was running, but its instances now start on all nodes immediately", a, printable(r.b.id))
	case r.withUnpromoted && len(r.b.units()) > 0:
		return r.brokenVerdict("add 'apart: "+r.b.units()[0].name+"' to group "+r.a.units()[0].name+", and a 'follow:' "+
			"resource that checks for a healthy replica (docs/how-to/replicated-agents.md)",
			"%s ran on a node where %s was not promoted, but can now run on any node, including the primary", a, printable(r.b.id))
	case r.kind == relUnsupported:
		return r.brokenVerdict("check whether 'nodes', 'with', 'apart', 'prefer_apart' or 'after' can approximate it",
			"picket cannot express that %s %s", a, r.detail)
	case r.oneOf != nil:
		for _, o := range r.oneOf {
			one := *r
			one.b, one.oneOf = o, nil
			if v := im.relationVerdict(&one); v.grade == convert.Mapped {
				return v
			}
		}
		return r.brokenVerdict("choose one of them for 'after'",
			"%s can start before any of %s is running", a, display.And(coveringIDs(r.oneOf)))
	}
	worst := droppedVerdict("%s is not in the cluster configuration", printable(r.b.id))
	for _, x := range r.a.primitives() {
		for _, y := range r.b.primitives() {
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

// pairVerdict returns the verdict on relation r between x, a primitive that is in a group, and the primitive y.
// counts is false if the pair is irrelevant, for example because y is a fence device.
func (im *importer) pairVerdict(r *relation, x, y *resource) (v verdict, counts bool) {
	a, b, u, o := printable(r.a.id), printable(r.b.id), x.unit, y.unit
	switch {
	case y.disposition == dispUnneeded, y.disposition == dispFence, y.disposition == dispPing:
		return v, false
	case o == nil && r.required && x.state != stateStarted && (y.disposition == dispOmitted || y.state != stateStarted):
		return keptVerdict("%s has 'start: false', because it depends on %s", a, b), true
	case o == nil && !r.required && y.state == stateStopped:
		return v, false
	case o == nil && r.kind == relApart:
		return r.brokenVerdict("remove that resource's nodes from 'nodes'",
			"%s can run on the same node as %s, which picket does not manage",
			a, b), true
	case o == nil:
		return r.brokenVerdict("add a health check before it (docs/how-to/health-checks.md)", "%s can start and keep running on a "+
			"node where %s is not running", a, b), true
	case !r.required && y.state == stateStopped && (u.isCloned() || o.isCloned()):
		return v, false
	case u.isCloned() || o.isCloned():
		return cloneVerdict(r, x, y), true
	}
	switch r.kind {
	case relWith:
		switch {
		case y.inPromotableClone() && !y.isDRBD() && im.areColocated(u, o) && !im.isColocatedWithPromoted(r):
			return verdict{
				convert.Todo, a + " could run with any instance of " + b + ", but now runs with the promoted instance",
				"if any instance is acceptable, put it in a separate group with a 'follow:' resource (docs/how-to/replicated-agents.md)",
			}, true
		case u == o && u.orderGuessed && !im.isParallel(u):
			return keptVerdict("enforced within group %s, whose start order the importer chose", u.name), true
		case u == o:
			return keptVerdict("enforced within group %s", u.name), true
		case im.paths.with.reaches(u, o):
			return keptVerdict("group %s runs on the same node as %s ('with')", u.name, o.name), true
		case im.areColocated(u, o):
			return keptVerdict("groups %s and %s run on the same node ('with'), but %s does not wait for %s",
				u.name, o.name, u.name, o.name), true
		}
		return r.brokenVerdict("add 'with: "+o.name+"' to group "+u.name+" to prevent that",
			"%s and %s can run on different nodes", a, b), true
	case relApart:
		switch {
		case slices.Contains(u.apart, o):
			return keptVerdict("group %s avoids the node of %s ('apart')", u.name, o.name), true
		case slices.Contains(o.apart, u):
			return keptVerdict("group %s avoids the node of %s ('apart')", o.name, u.name), true
		case im.areColocated(u, o):
			return r.brokenVerdict("decide which constraint should apply",
				"%s and %s run on the same node, because other constraints require it", a, b), true
		case !r.mandatory && u.state == stateStarted && o.state == stateStarted:
			begin := "different nodes"
			if im.initialNode(u) == im.initialNode(o) {
				begin = "the same node"
			}
			return verdict{
				convert.Lost,
				fmt.Sprintf("not enforced: %s and %s start on %s, and are not separated automatically when they share a node",
					a, b, begin),
				im.preferApartRemedy(u, o),
			}, true
		}
		return r.brokenVerdict("add 'apart: "+o.name+"' to group "+u.name+" to prevent that",
			"%s and %s can run on the same node", a, b), true
	}
	switch {
	case u == o && slices.Index(u.members, y) < slices.Index(u.members, x):
		return keptVerdict("enforced within group %s", u.name), true
	case u != o && im.paths.after.reaches(u, o):
		return keptVerdict("group %s starts after %s ('after')", u.name, o.name), true
	case !r.required && y.state == stateStopped:
		return droppedVerdict("%s does not wait for %s, which is stopped", a, b), true
	case u == o && x.isAddress() && y.needsAddressDuringDemotion() && !r.ordersStops:
		return keptVerdict("%s now starts before %s is promoted, so that it stays up for the standbys during a demotion", a, b), true
	case u == o && r.ordersStops && y.isAddress() && x.inPromotableClone() && x.converted.Conf.OCF == nil && !x.isDRBD():
		return droppedVerdict("%s is stopped before %s is demoted, because picket's standbys do not replicate through a virtual IP", b, a), true
	case u == o && r.ordersStops && r.mandatory && x.inPromotableClone():
		return r.brokenVerdict("if the demotion needs it, list it first in group "+u.name,
			"%s is stopped before %s is demoted, because a group stops in the reverse of its start order", b, a), true
	case u == o && !r.required && x.inPromotableClone():
		return droppedVerdict("%s is stopped before %s is demoted, because a group stops in the reverse of its start order", b, a), true
	case u == o, im.paths.waits.reaches(o, u):
		return r.brokenVerdict("decide which constraint should apply",
			"%s does not wait for %s, because other constraints require the opposite order", a, b), true
	}
	return r.brokenVerdict("add 'after: "+o.name+"' to group "+u.name+" to prevent that",
		"%s can start before %s and stop after it", a, b), true
}

// preferApartRemedy advises on separating two units. A group cannot move away from one that depends on it.
func (im *importer) preferApartRemedy(u, o *unit) string {
	if im.paths.waits.reaches(o, u.colocationRoots()[0]) {
		u, o = o, u
	}
	return "add 'prefer_apart: " + o.name + "' to group " + u.colocationRoots()[0].name +
		", unless the other group gets that key (docs/how-to/constraints.md)"
}

// manualMovePrefixes lists the ID prefixes of the constraints that crm_resource leaves behind after a manual
// move.
var manualMovePrefixes = []string{"cli-prefer-", "cli-ban-", "cli-standby-", "cli-move-"}

// locationVerdict returns the verdict on a location relation.
func (im *importer) locationVerdict(r *relation) verdict {
	p, u, a := r.location, r.a.units()[0], printable(r.a.id)
	manualMove := slices.ContainsFunc(manualMovePrefixes, func(s string) bool { return strings.HasPrefix(r.source.e.get("id"), s) })
	hasNIC := func(m *resource) bool { return m.converted.Conf.IP != nil && m.converted.Conf.IP.Interface == p.nic }
	nodes := "[" + strings.Join(nodeNames(im.preferredNodes(u)), ", ") + "]"
	switch {
	case r.source.isFromDRBDHandler():
		return verdict{
			convert.Todo, "not imported: DRBD's fence-peer handler added it while a replica was outdated, and picket " +
				"asks DRBD directly which replica is up to date",
			"check that 'drbdadm dstate all' reports UpToDate on every node",
		}
	case r.required && u.state != stateStarted:
		return keptVerdict("%s has 'start: false', because it depends on %s", a, printable(r.b.id))
	case p.unknown == "the time" && manualMove:
		return droppedVerdict("not imported, because it is a temporary constraint from a manual move")
	case p.unknown != "" && r.mandatory:
		return r.brokenVerdict("edit 'nodes', or add a health check for the condition before the resources of group "+u.name+
			" (docs/how-to/health-checks.md)",
			"%s can run on %s regardless of %s", a, nodes, p.unknown)
	case p.unknown != "":
		grade := convert.Lost
		if u.state == stateStopped {
			grade = convert.Todo
		}
		return verdict{
			grade, "the node preference of " + a + " depends on " + p.unknown + ", which picket does not evaluate",
			"if the rule led it to the node of another group, give group " + u.colocationRoots()[0].name + " 'recover_with: GROUP' " +
				"instead of any 'failback' or 'apart' between them (docs/how-to/constraints.md); otherwise choose a fixed order of 'nodes'",
		}
	case p.usesPing && !slices.ContainsFunc(im.pings, func(p pingAgent) bool { return len(p.addrs) > 0 }):
		return r.brokenVerdict("add 'connectivity: {ping: [ADDRESS]}' with the address of the clients' gateway",
			"%s stays on a node that has lost network connectivity", a)
	case p.usesPing:
		return keptVerdict("'connectivity' moves group %s away from a node that loses network connectivity", u.name)
	case p.nic != "" && !slices.ContainsFunc(u.members, hasNIC):
		return r.brokenVerdict("add a host that is reached through that interface to 'connectivity'",
			"%s stays on a node whose interface %s is down", a, printable(p.nic))
	case p.nic != "":
		return keptVerdict("group %s moves away from a node whose interface %s has no link", u.name, printable(p.nic))
	case p.nonMember != "" && r.mandatory:
		return keptVerdict("%s has 'start: false', because %s is not a cluster member", a, printable(p.nonMember))
	case p.nonMember != "":
		return verdict{
			convert.Todo, "had no effect, because " + printable(p.nonMember) + " is not a cluster member",
			"if the name is misspelled, edit 'nodes'",
		}
	case p.unpromoted && len(p.scores) == 0:
		return droppedVerdict("not imported, because it applies to unpromoted instances, which picket runs on every node of the group")
	case len(u.allowedNodes()) == 0:
		return keptVerdict("the location constraints exclude every node for group %s, so it has 'start: false' and lists all nodes",
			u.name)
	case manualMove:
		return verdict{
			convert.Todo, fmt.Sprintf("this constraint remains from a manual move and is still active, "+
				"so group %s has 'nodes: %s'", u.name, nodes),
			"if it was meant to be temporary, edit 'nodes' and 'failback'",
		}
	}
	return keptVerdict("group %s has 'nodes: %s'", u.name, nodes)
}
