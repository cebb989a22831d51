package pacemaker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// model is a random Pacemaker configuration that can be formatted in each syntax as the tools print it. It is
// independent of the code under test.
type model struct {
	nodes       []string
	weights     []int // the attribute 'weight' of each node
	resources   []*modelResource
	constraints []modelConstraint
	defaultRole string
}

type modelResource struct {
	kind, id, agent string // agent has the form class:provider:type
	meta            [2]string
	members         []*modelResource
	parent          *modelResource
}

type modelConstraint struct {
	kind, id, score string // kind is "colocation", "order", "location" or "rule"
	refs            []*modelResource
	node            string
	unorderedSet    bool // all refs but the last form an unordered set, and the last is a second set
}

const (
	dummyAgent       = "ocf:heartbeat:Dummy"
	replicatedAgent  = "ocf:heartbeat:redis"
	unsupportedAgent = "ocf:heartbeat:galera"
)

func (it *modelResource) leaves() []*modelResource {
	if it.kind == "primitive" {
		return []*modelResource{it}
	}
	var out []*modelResource
	for _, m := range it.members {
		out = append(out, m.leaves()...)
	}
	return out
}

func randomModel(rnd *rand.Rand) *model {
	m := &model{}
	for i := range 2 + rnd.IntN(2) {
		m.nodes, m.weights = append(m.nodes, fmt.Sprint("n", i)), append(m.weights, rnd.IntN(3)*50)
	}
	if rnd.IntN(25) == 0 {
		m.defaultRole = "Stopped"
	}
	var named []*modelResource
	unused := rnd.Perm(100) // shuffle the IDs so that their order is not significant
	draw := func(kind, agent string, members ...*modelResource) *modelResource {
		it := &modelResource{kind: kind, id: fmt.Sprintf("%c%02d", kind[0], unused[0]), agent: agent, members: members}
		unused = unused[1:]
		switch rnd.IntN(40) {
		case 0, 1, 2:
			it.meta = [2]string{"target-role", "Stopped"}
		case 3, 4, 5:
			it.meta = [2]string{"target-role", "Started"}
		case 6:
			it.meta = [2]string{"is-managed", "false"}
		}
		for _, o := range members {
			o.parent = it
		}
		return it
	}
	for range 2 + rnd.IntN(6) {
		var it *modelResource
		switch rnd.IntN(16) {
		case 0, 1:
			it = draw("clone", "", draw("primitive", "systemd"))
		case 2:
			it = draw("clone", "", draw("primitive", dummyAgent))
		case 3:
			it = draw("master", "", draw("primitive", []string{replicatedAgent, replicatedAgent, unsupportedAgent}[rnd.IntN(3)]))
		case 4, 5, 6, 7, 8, 9:
			var members []*modelResource
			for range 1 + rnd.IntN(3) {
				members = append(members, draw("primitive", dummyAgent))
			}
			it = draw("group", "", members...)
			named = append(named, members[rnd.IntN(len(members))])
		default:
			it = draw("primitive", dummyAgent)
		}
		m.resources, named = append(m.resources, it), append(named, it, it)
	}
	for i := range rnd.IntN(8) {
		m.constraints = append(m.constraints, m.randomConstraint(rnd, fmt.Sprint("k", i), named))
	}
	return m
}

func (m *model) randomConstraint(rnd *rand.Rand, id string, named []*modelResource) modelConstraint {
	one := func(of ...string) string { return of[rnd.IntN(len(of))] }
	s := modelConstraint{id: id, kind: one("colocation", "colocation", "colocation", "order", "order", "order", "location", "rule")}
	for _, i := range rnd.Perm(len(named)) {
		top := func(it *modelResource) *modelResource { return it.leaves()[0].parent }
		if !slices.ContainsFunc(s.refs, func(o *modelResource) bool { return o == named[i] || top(o) != nil && top(o) == top(named[i]) }) {
			s.refs = append(s.refs, named[i])
		}
	}
	n := 2
	if rnd.IntN(5) == 0 && len(s.refs) > 2 {
		n, s.unorderedSet = 3, rnd.IntN(2) == 0
	}
	switch s.kind {
	case "colocation":
		s.score = one("INFINITY", "INFINITY", "INFINITY", "INFINITY", "-INFINITY", "100")
	case "order":
		s.score = one("Mandatory", "Mandatory", "Mandatory", "Optional")
	default:
		n, s.node, s.score = 1, one(m.nodes...), one("100", "INFINITY", "-INFINITY")
	}
	s.refs = s.refs[:n]
	return s
}

// pairs returns the pairs of resources that the constraint relates. The first of each pair depends on the
// second.
func (s modelConstraint) pairs() (out [][2]*modelResource) {
	r := s.refs
	switch {
	case len(r) == 1:
	case s.kind == "order" && s.unorderedSet:
		out = [][2]*modelResource{{r[2], r[0]}, {r[2], r[1]}}
	case s.unorderedSet:
		out = [][2]*modelResource{{r[0], r[2]}, {r[1], r[2]}}
	case s.kind == "colocation" && len(r) == 2:
		out = [][2]*modelResource{{r[0], r[1]}}
	case len(r) == 2:
		out = [][2]*modelResource{{r[1], r[0]}}
	case s.score == "-INFINITY":
		out = [][2]*modelResource{{r[1], r[0]}, {r[2], r[1]}, {r[2], r[0]}}
	default:
		out = [][2]*modelResource{{r[1], r[0]}, {r[2], r[1]}}
	}
	return out
}

// sets returns the IDs in each resource set of a constraint with three resources.
func (s modelConstraint) sets() [][]string {
	if s.unorderedSet {
		return [][]string{{s.refs[0].id, s.refs[1].id}, {s.refs[2].id}}
	}
	return [][]string{{s.refs[0].id, s.refs[1].id, s.refs[2].id}}
}

// scoreName returns the name of the attribute that holds the constraint's score or kind.
func (s modelConstraint) scoreName() string {
	if s.kind == "order" {
		return "kind"
	}
	return "score"
}

// agentAttrs formats the agent of a primitive as the CIB and pcs do, with the quote q around each value.
func (it *modelResource) agentAttrs(q string) string {
	if it.agent == "systemd" {
		return "class=" + q + "systemd" + q + " type=" + q + it.id + q
	}
	return "class=" + q + "ocf" + q + " provider=" + q + "heartbeat" + q + " type=" + q + strings.Split(it.agent, ":")[2] + q
}

type lineWriter struct{ strings.Builder }

func (p *lineWriter) line(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

// formatCIB returns the model as XML. If old is true, it uses the syntax of Heartbeat 2, except for sets and
// defaults, which that version lacked.
func (m *model) formatCIB(old bool) string {
	var p lineWriter
	name := func(s string) string {
		if old {
			return strings.ReplaceAll(s, "-", "_")
		}
		return s
	}
	p.line("<cib><configuration><nodes>")
	for i, n := range m.nodes {
		p.line(`<node id="%d" uname="%s"><instance_attributes><nvpair name="weight" value="%d"/></instance_attributes></node>`,
			i, n, m.weights[i])
	}
	p.line("</nodes><resources>")
	var resource func(*modelResource)
	resource = func(it *modelResource) {
		kind, attrs := it.kind, ""
		if kind == "primitive" {
			attrs = it.agentAttrs(`"`)
		} else if kind == "master" && old {
			kind = "master_slave"
		}
		p.line(`<%s id="%s" %s>`, kind, it.id, attrs)
		if pair := fmt.Sprintf(`<nvpair name="%s" value="%s"/>`, name(it.meta[0]), it.meta[1]); it.meta[0] != "" && old {
			p.line("<instance_attributes><attributes>%s</attributes></instance_attributes>", pair)
		} else if it.meta[0] != "" {
			p.line("<meta_attributes>%s</meta_attributes>", pair)
		}
		for _, o := range it.members {
			resource(o)
		}
		p.line("</%s>", kind)
	}
	for _, it := range m.resources {
		resource(it)
	}
	p.line("</resources><constraints>")
	for _, s := range m.constraints {
		a, b := s.refs[0].id, s.refs[len(s.refs)-1].id
		switch {
		case s.kind == "rule":
			p.line(`<rsc_location id="%s" rsc="%s"><rule %s="weight"><expression attribute="weight" operation="defined"/>`+
				`</rule></rsc_location>`, s.id, a, name("score-attribute"))
		case s.kind == "location" && old:
			p.line(`<rsc_location id="%s" rsc="%s"><rule score="%s"><expression attribute="#uname" operation="eq" value="%s"/>`+
				`</rule></rsc_location>`, s.id, a, s.score, s.node)
		case s.kind == "location":
			p.line(`<rsc_location id="%s" rsc="%s" node="%s" score="%s"/>`, s.id, a, s.node, s.score)
		case len(s.refs) == 3:
			p.line(`<rsc_%s id="%s" %s="%s">`, s.kind, s.id, s.scoreName(), s.score)
			for _, set := range s.sets() {
				p.line(`<resource_set sequential="%v"><resource_ref id="%s"/></resource_set>`,
					len(set) != 2, strings.Join(set, `"/><resource_ref id="`))
			}
			p.line("</rsc_%s>", s.kind)
		case s.kind == "order" && old:
			score := map[string]string{"Mandatory": "INFINITY", "Optional": "0"}[s.score]
			if a < b {
				p.line(`<rsc_order id="%s" from="%s" type="before" to="%s" score="%s"/>`, s.id, a, b, score)
			} else {
				p.line(`<rsc_order id="%s" from="%s" to="%s" score="%s"/>`, s.id, b, a, score)
			}
		case s.kind == "order":
			p.line(`<rsc_order id="%s" first="%s" then="%s" kind="%s"/>`, s.id, a, b, s.score)
		case old:
			p.line(`<rsc_colocation id="%s" from="%s" to="%s" score="%s"/>`, s.id, a, b, s.score)
		default:
			p.line(`<rsc_colocation id="%s" rsc="%s" with-rsc="%s" score="%s"/>`, s.id, a, b, s.score)
		}
	}
	p.line("</constraints>")
	if m.defaultRole != "" {
		p.line(`<rsc_defaults><meta_attributes><nvpair name="target-role" value="%s"/></meta_attributes></rsc_defaults>`,
			m.defaultRole)
	}
	p.line("</configuration></cib>")
	return p.String()
}

// formatCRM returns the model as 'crm configure show' prints it, with the resources and constraints in reverse
// order.
func (m *model) formatCRM() string {
	var p lineWriter
	for i, n := range m.nodes {
		p.line("node %d: %s \\\n\tattributes weight=%d", i, n, m.weights[i])
	}
	var resource func(*modelResource)
	resource = func(it *modelResource) {
		words := []string{strings.Replace(it.kind, "master", "ms", 1), it.id, it.agent}
		if it.agent == "systemd" {
			words[2] += ":" + it.id
		}
		for _, o := range it.members {
			resource(o)
			words = append(words, o.id)
		}
		if it.meta[0] != "" {
			words = append(words, "\\\n\tmeta", it.meta[0]+"="+it.meta[1])
		}
		p.line("%s", strings.Join(words, " "))
	}
	for _, it := range slices.Backward(m.resources) {
		resource(it)
	}
	for _, s := range slices.Backward(m.constraints) {
		a, b, score := s.refs[0].id, s.refs[len(s.refs)-1].id, strings.Replace(s.score, "INFINITY", "inf", 1)
		switch {
		case s.kind == "rule":
			p.line("location %s %s \\\n\trule weight: defined weight", s.id, a)
		case s.kind == "location":
			p.line("location %s %s %s: %s", s.id, a, score, s.node)
		case s.unorderedSet:
			p.line("%s %s %s: ( %s %s ) %s", s.kind, s.id, score, a, s.refs[1].id, b)
		case len(s.refs) == 3:
			p.line("%s %s %s: %s %s %s", s.kind, s.id, score, a, s.refs[1].id, b)
		default:
			p.line("%s %s %s: %s %s", s.kind, s.id, score, a, b)
		}
	}
	if m.defaultRole != "" {
		p.line("rsc_defaults rsc-options: \\\n\ttarget-role=%s", m.defaultRole)
	}
	return p.String()
}

// formatPCS returns the model as 'pcs config' prints it in version 0.11.12, or in 0.10 if old is true.
func (m *model) formatPCS(old bool) string {
	var p lineWriter
	p.line("Pacemaker Nodes:\n %s\nResources:", strings.Join(m.nodes, " "))
	var resource func(*modelResource, string)
	resource = func(it *modelResource, indent string) {
		if it.kind == "primitive" {
			p.line("%sResource: %s (%s)", indent, it.id, it.agentAttrs(""))
		} else {
			p.line("%s%s: %s", indent, strings.ToUpper(it.kind[:1])+it.kind[1:], it.id)
		}
		if it.meta[0] != "" && old {
			p.line("%s Meta Attrs: %s=%s", indent, it.meta[0], it.meta[1])
		} else if it.meta[0] != "" {
			p.line("%[1]s Meta Attributes: %[2]s-meta\n%[1]s  %[3]s=%[4]s", indent, it.id, it.meta[0], it.meta[1])
		}
		for _, o := range it.members {
			resource(o, indent+" ")
		}
	}
	for _, it := range m.resources {
		resource(it, " ")
	}
	for _, s := range m.constraints {
		if old {
			s.writeOldPCS(&p)
		} else {
			s.writeNewPCS(&p)
		}
	}
	if m.defaultRole != "" {
		p.line("Resources Defaults:\n  Meta Attrs: rsc-options\n    target-role=%s", m.defaultRole)
	}
	p.line("Node Attributes:")
	for i, n := range m.nodes {
		p.line(" %s: weight=%d", n, m.weights[i])
	}
	return p.String()
}

func (s modelConstraint) writeOldPCS(p *lineWriter) {
	a, b := s.refs[0].id, s.refs[len(s.refs)-1].id
	title := map[string]string{"order": "Ordering", "colocation": "Colocation", "location": "Location", "rule": "Location"}
	p.line("%s Constraints:", title[s.kind])
	switch {
	case s.kind == "rule":
		p.line("  Resource: %s\n    Constraint: %s\n      Rule: score-attribute=weight (id:r)\n"+
			"        Expression: defined weight (id:e)", a, s.id)
	case s.kind == "location":
		on := map[bool]string{true: "Disabled", false: "Enabled"}[s.score[0] == '-']
		p.line("  Resource: %s\n    %s on:\n      Node: %s (score:%s) (id:%s)", a, on, s.node, s.score, s.id)
	case len(s.refs) == 3:
		text := ""
		for _, set := range s.sets() {
			text += fmt.Sprintf("set %s sequential=%v (id:s) ", strings.Join(set, " "), len(set) != 2)
		}
		p.line("  Resource Sets:\n    %ssetoptions %s=%s (id:%s)", text, s.scoreName(), s.score, s.id)
	case s.kind == "order":
		p.line("  start %s then start %s (kind:%s) (id:%s)", a, b, s.score, s.id)
	default:
		p.line("  %s with %s (score:%s) (id:%s)", a, b, s.score, s.id)
	}
}

func (s modelConstraint) writeNewPCS(p *lineWriter) {
	a, b := s.refs[0].id, s.refs[len(s.refs)-1].id
	title := map[string]string{"order": "Order", "colocation": "Colocation"}[s.kind]
	switch {
	case s.kind == "rule":
		p.line("Location Constraints:\n  resource '%s' (id: %s)\n    Rules:\n      Rule: score-attribute=weight (id: r)\n"+
			"        Expression: defined weight (id: e)", a, s.id)
	case s.kind == "location":
		verb := map[bool]string{true: "avoids", false: "prefers"}[s.score[0] == '-']
		p.line("Location Constraints:\n  resource '%s' %s node '%s' with score %s (id: %s)",
			a, verb, s.node, strings.TrimPrefix(s.score, "-"), s.id)
	case len(s.refs) == 3:
		p.line("%s Set Constraints:\n  Set Constraint: %s\n    %s=%s", title, s.id, s.scoreName(), s.score)
		for _, set := range s.sets() {
			p.line("    Resource Set: s\n      Resources: '%s'\n      sequential=%v", strings.Join(set, "', '"), len(set) != 2)
		}
	case s.kind == "order":
		p.line("Order Constraints:\n  start resource '%s' then start resource '%s' (id: %s)\n    kind=%s", a, b, s.id, s.score)
	default:
		p.line("Colocation Constraints:\n  resource '%s' with resource '%s' (id: %s)\n    score=%s", a, b, s.id, s.score)
	}
}
