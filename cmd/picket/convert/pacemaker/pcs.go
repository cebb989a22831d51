package pacemaker

import (
	"regexp"
	"slices"
	"strings"
)

// row is a line of the output, with the lines that are indented below it.
type row struct {
	text   string
	line   int
	indent int
	kids   []*row
}

func outline(lines []string) *row {
	root := &row{indent: -1}
	stack := []*row{root}
	for i, l := range lines {
		l = strings.ReplaceAll(l, "\t", "        ")
		t := strings.TrimSpace(l)
		if t == "" || stack[len(stack)-1].unwrap(t) {
			continue
		}
		r := &row{text: t, line: i + 1, indent: len(l) - len(strings.TrimLeft(l, " "))}
		for stack[len(stack)-1].indent >= r.indent {
			stack = stack[:len(stack)-1]
		}
		p := stack[len(stack)-1]
		p.kids = append(p.kids, r)
		stack = append(stack, r)
	}
	root.nest()
	return root
}

var (
	// openAgent matches the line of a resource that ends within its brackets, and restOfAgent what may go on from there.
	openAgent   = regexp.MustCompile(`^Resource: \S+ \([^)]*$`)
	restOfAgent = regexp.MustCompile(`^[^(]*\)$`)
	// openValue matches a line that ends behind a hyphen of a value, and restOfValue one that begins with no name.
	openValue   = regexp.MustCompile(`=\S*\w-$`)
	restOfValue = regexp.MustCompile(`^\w[^\s=]*(\s|$)`)
	labelled    = regexp.MustCompile(`^[\w -]+:(\s|$)`)
)

// unwrap adds a line to the row if it is the rest of it, and reports whether it is. pcs wraps at blanks and behind
// hyphens, and a terminal anywhere.
func (r *row) unwrap(next string) bool {
	agent := openAgent.MatchString(r.text) && restOfAgent.MatchString(next)
	if !agent && (!openValue.MatchString(r.text) || !restOfValue.MatchString(next) || labelled.MatchString(next)) {
		return false
	}
	if strings.HasPrefix(next, "provider=") || strings.HasPrefix(next, "type=") {
		r.text += " "
	}
	r.text += next
	return true
}

// nest restores an indentation that web pages have lost: the description of a resource belongs to the resource before
// it, and resources behind an empty group or clone belong into that.
func (r *row) nest() {
	var out []*row
	var last, holder *row
	for _, k := range r.kids {
		k.nest()
		label, _ := k.head()
		describes := slices.Contains([]string{"attributes", "meta attrs", "meta attributes", "operations", "utilization"}, label)
		switch {
		case describes && last != nil:
			last.kids = append(last.kids, k)
			continue
		case label == "resource" && strings.Contains(k.text, "(class=") && holder != nil:
			holder.kids = append(holder.kids, k)
			last = k
			if name, _ := holder.head(); name != "group" {
				holder = nil
			}
			continue
		case kinds[label] == "":
			last, holder = nil, nil
		default:
			last, holder = k, nil
			if label != "resource" && label != "bundle" && !slices.ContainsFunc(k.kids, func(m *row) bool {
				l, _ := m.head()
				return kinds[l] != ""
			}) {
				holder = k
			}
		}
		out = append(out, k)
	}
	r.kids = out
}

// head splits 'Label: rest'.
func (r *row) head() (label, rest string) {
	label, rest, ok := strings.Cut(r.text, ":")
	if !ok {
		return "", r.text
	}
	return strings.ToLower(strings.TrimSpace(label)), strings.TrimSpace(rest)
}

// all is the text with that of the rows below. Terminals wrap lines so.
func (r *row) all() string {
	s := r.text
	for _, k := range r.kids {
		s += " " + k.all()
	}
	return s
}

// pcsParser reads what 'pcs config' prints, or parts of it (pcs 0.9 to 0.12: config.py, cli/resource/output.py,
// cli/constraint/output).
type pcsParser struct {
	root    *elem
	unknown []int
}

// sections are the parts of the text, by the begin of their titles.
var sections = []struct {
	title string
	read  func(*pcsParser, *row)
}{
	{"corosync nodes", (*pcsParser).nodes},
	{"pacemaker nodes", (*pcsParser).nodes},
	{"resources defaults", func(p *pcsParser, r *row) { p.defaults("rsc_defaults", r) }},
	{"operations defaults", func(p *pcsParser, r *row) { p.defaults("op_defaults", r) }},
	{"resources", (*pcsParser).resources},
	{"stonith devices", (*pcsParser).resources},
	{"fencing levels", (*pcsParser).levels},
	{"location", func(p *pcsParser, r *row) { p.constraints("rsc_location", r) }},
	{"order", func(p *pcsParser, r *row) { p.constraints("rsc_order", r) }},
	{"colocation", func(p *pcsParser, r *row) { p.constraints("rsc_colocation", r) }},
	{"ticket", func(p *pcsParser, r *row) { p.constraints("rsc_ticket", r) }},
	{"alerts", (*pcsParser).alerts},
	{"cluster properties", (*pcsParser).properties},
	{"node attributes", func(p *pcsParser, r *row) { p.attributes("instance_attributes", r) }},
	{"node utilization", func(p *pcsParser, r *row) { p.attributes("utilization", r) }},
	{"tags", (*pcsParser).tags},
	{"quorum", (*pcsParser).quorum},
}

// kinds are the labels of resources.
var kinds = map[string]string{
	"resource": "primitive", "group": "group", "clone": "clone", "master": "master", "bundle": "bundle",
}

func (im *importer) fromPCS(lines []string) (root *elem, unknown []int) {
	p, rows := &pcsParser{root: &elem{}}, outline(lines)
	p.parts(rows)
	for _, line := range p.partlyRead(rows) {
		im.dropped(line, "check the line, or import the output of 'cibadmin -Q' instead",
			"the importer did not recognize every word of this line, and ignored the unrecognized words")
	}
	return p.root, p.unknown
}

func (p *pcsParser) parts(all *row) {
next:
	for _, r := range all.kids {
		label, _ := r.head()
		if kinds[label] != "" {
			p.resource(p.root, r)
			continue
		}
		if strings.HasPrefix(label, "cluster name") {
			p.cluster(r)
			continue
		}
		for _, s := range sections {
			if strings.HasPrefix(label, s.title) {
				s.read(p, r)
				continue next
			}
		}
		p.unknown = append(p.unknown, r.line)
		p.parts(r)
	}
}

func (p *pcsParser) cluster(r *row) {
	_, name := r.head()
	p.root.add(r.line, "cluster", "name", name)
	p.parts(r) // the first line of a pasted text often has less indentation than the others
}

func (p *pcsParser) nodes(r *row) {
	// This is 'pcs config', which may leave out the titles of empty parts.
	p.root.add(r.line, "constraints")
	if label, _ := r.head(); label == "pacemaker nodes" && r.kids != nil { // what only Corosync has is no member
		members := strings.Fields(r.all())
		for _, e := range p.root.kids {
			if e.name == "node" && !slices.Contains(members, e.get("uname")) {
				e.name = "corosync-node"
			}
		}
	}
	_, rest := r.head()
	for _, k := range append([]*row{{text: rest, line: r.line}}, r.kids...) {
		for _, w := range strings.Fields(k.text) {
			p.root.add(k.line, "node", "uname", w)
		}
	}
}

func (p *pcsParser) resources(r *row) {
	for _, k := range r.kids {
		if label, _ := k.head(); kinds[label] != "" {
			p.resource(p.root, k)
		} else if !strings.HasPrefix(strings.ToLower(k.text), "no ") {
			p.unknown = append(p.unknown, k.line)
		}
	}
}

// resource reads 'Resource: ID (class=ocf provider=heartbeat type=IPaddr2)' and what is below it.
func (p *pcsParser) resource(in *elem, r *row) {
	label, rest := r.head()
	id, about, _ := strings.Cut(rest, " ")
	about, more, _ := strings.Cut(about, ")")
	if more != "" || openAgent.MatchString(r.text) { // the lines below it have been joined to it, or its end is missing
		p.unknown = append(p.unknown, r.line)
	}
	e := in.add(r.line, kinds[label], "id", id)
	e.attrs = append(e.attrs, settings(strings.Trim(about, " ()"), r.line)...)
	for _, k := range r.kids {
		label, rest := k.head()
		switch label {
		case "attributes":
			k.ruled(e.set(k.line, "instance_attributes", values(k)))
		case "meta attrs", "meta attributes":
			k.ruled(e.set(k.line, "meta_attributes", values(k)))
		case "utilization":
			e.set(k.line, "utilization", values(k))
		case "operations":
			p.operations(e, k)
		case "docker", "podman", "rkt":
			c := e.add(k.line, label)
			c.attrs = append(c.attrs, values(&row{text: ": " + rest, line: k.line, kids: k.kids})...)
		case "network", "port mapping", "storage mapping", "description":
		default:
			if kinds[label] == "" {
				p.unknown = append(p.unknown, k.line)
				continue
			}
			p.resource(e, k)
		}
	}
}

// ruled gives a block of values a rule, if one stands below the row.
func (r *row) ruled(block *elem) {
	for _, k := range r.kids {
		if label, _ := k.head(); label == "rule" || strings.HasPrefix(label, "rule ") {
			block.add(k.line, "rule")
		}
		k.ruled(block)
	}
}

// secretReference is what the CIB has instead of a value that cibsecret keeps.
const secretReference = "lrm://"

// values reads each NAME=VALUE behind a label, or in the rows below it. What a terminal wrapped belongs to the row
// above.
func values(r *row) (out pairs) {
	_, rest := r.head()
	take := func(line int, text string) {
		for _, w := range words(text) {
			if n, v, ok := option(w); ok {
				out = append(out, nv{name: n, value: v, line: line})
			} else if i := len(out) - 1; i >= 0 && !strings.HasPrefix(w, "(") {
				out[i].value += " " + w
			}
		}
	}
	if first, _, _ := strings.Cut(rest, " "); strings.Contains(first, "=") { // else it is the id of the block, and its score
		take(r.line, rest)
	}
	for _, k := range r.kids {
		label, _ := k.head()
		if label == "rule" || strings.HasPrefix(label, "rule ") {
			continue
		}
		if label == "secret attributes" { // names alone: their values are on the nodes
			for _, n := range k.kids {
				out = append(out, nv{name: n.text, value: secretReference, line: n.line})
			}
			continue
		}
		take(k.line, k.all())
	}
	return out
}

// operations are 'monitor interval=10s (ID)' in a row each, the first behind the label; since 0.11 'monitor: ID' with a
// row for each value.
func (p *pcsParser) operations(e *elem, r *row) {
	_, rest := r.head()
	all := r.kids
	if rest != "" {
		all = append([]*row{{text: rest, line: r.line}}, all...)
	}
	for _, k := range all {
		name, rest, _ := strings.Cut(k.all(), " ")
		o := e.add(k.line, "op", "name", strings.TrimSuffix(name, ":"))
		o.attrs = append(o.attrs, settings(rest, k.line)...)
	}
}

// levels are 'Target: NODE' or 'Node: NODE' with 'Level 1 - DEVICE,DEVICE' below.
func (p *pcsParser) levels(r *row) {
	for _, t := range r.kids {
		label, target := t.head()
		if !slices.Contains([]string{"target", "node", "target (node)"}, label) {
			target = "" // a pattern or an attribute
		}
		for _, k := range t.kids {
			f := strings.FieldsFunc(k.text, func(r rune) bool { return strings.ContainsRune(" ,:", r) })
			if len(f) < 3 || !strings.EqualFold(f[0], "level") {
				p.unknown = append(p.unknown, k.line)
				continue
			}
			devices := f[2:]
			if devices[0] == "-" {
				devices = devices[1:]
			}
			p.root.add(k.line, "fencing-level", "target", target, "index", f[1], "devices", strings.Join(devices, ","))
		}
	}
}

// inBrackets are the options behind a constraint: '(score:INFINITY)', '(id: order-1)', '(non-symmetrical)'.
var inBrackets = regexp.MustCompile(`\(([^()]*)\)`)

// options reads the options of a row, in brackets and in the rows below. text is the rest.
func options(r *row) (text string, out pairs) {
	for _, m := range inBrackets.FindAllStringSubmatch(r.text, -1) {
		n, v, _ := strings.Cut(strings.Replace(m[1], "=", ":", 1), ":")
		if n == "non-symmetrical" {
			n, v = "symmetrical", "false"
		}
		out = append(out, nv{name: strings.TrimSpace(n), value: strings.TrimSpace(v), line: r.line})
	}
	for _, k := range r.kids {
		out = append(out, settings(k.text, k.line)...)
	}
	return strings.TrimSpace(inBrackets.ReplaceAllString(r.text, "")), out
}

func (p *pcsParser) constraints(name string, r *row) {
	p.root.add(r.line, "constraints")
	if _, rest := r.head(); rest != "" {
		p.unknown = append(p.unknown, r.line)
	}
	for _, k := range r.kids {
		label, rest := k.head()
		switch {
		case label == "resource" && name == "rsc_location", strings.HasPrefix(label, "resource pattern"):
			p.locations(label, rest, k)
		case label == "resource sets":
			for _, s := range k.kids {
				p.setLine(name, s)
			}
		case strings.HasPrefix(label, "set constraint"):
			p.setRows(name, rest, k)
		default:
			p.plain(name, k)
		}
	}
}

// locations are those of one resource, as pcs printed them up to 0.11.
func (p *pcsParser) locations(label, rsc string, r *row) {
	at := "rsc"
	if strings.Contains(label, "pattern") {
		at = "rsc-pattern"
	}
	for _, k := range r.kids {
		label, rest := k.head()
		switch label {
		case "constraint":
			id, _, _ := strings.Cut(rest, " ")
			e := p.root.add(k.line, "rsc_location", "id", id, at, rsc)
			p.rules(e, k)
		case "enabled on", "disabled on":
			rows := k.kids
			if rest != "" {
				rows = append([]*row{{text: rest, line: k.line}}, rows...)
			}
			for _, n := range rows {
				host, opts := options(n)
				e := p.root.add(n.line, "rsc_location", at, rsc, "node", strings.TrimSpace(strings.TrimPrefix(host, "Node:")))
				e.attrs = append(e.attrs, opts...)
			}
		case "rule":
			p.rules(p.root.add(k.line, "rsc_location", at, rsc), &row{kids: []*row{k}})
		default:
			p.unknown = append(p.unknown, k.line)
		}
	}
}

// rules are 'Rule: score=.. boolean-op=..' with 'Expression: ...' below.
func (p *pcsParser) rules(e *elem, r *row) {
	for _, k := range r.kids {
		label, rest := k.head()
		switch {
		case label == "rules":
			p.rules(e, k)
		case strings.HasPrefix(label, "rule"):
			rule := e.add(k.line, "rule")
			rule.attrs = append(rule.attrs, settings(rest, k.line)...)
			p.rules(rule, k)
		case label == "expression":
			w := words(strings.TrimSpace(inBrackets.ReplaceAllString(rest, "")))
			switch {
			case len(w) == 2:
				e.add(k.line, "expression", "operation", w[0], "attribute", w[1])
			case len(w) >= 3 && w[0] != "date" && !strings.Contains(rest, "date "):
				e.add(k.line, "expression", "attribute", w[0], "operation", w[1], "value", w[len(w)-1],
					"type", strings.Join(w[2:len(w)-1], ""))
			default:
				e.add(k.line, "date_expression")
			}
		}
	}
}

// plain reads a constraint that is a sentence: 'start A then start B', 'A with B (score:INFINITY)', and since 0.11.5
// "Started resource 'A' with Promoted resource 'B'", "resource 'A' prefers node 'N' with score 50".
func (p *pcsParser) plain(name string, r *row) {
	text, opts := options(r)
	e := &elem{name: name, line: r.line, attrs: opts}
	var w []string
	for _, x := range words(text) {
		if x != "resource" && x != "node" {
			w = append(w, x)
		}
	}
	put := func(attrs ...string) { e.put(r.line, attrs...) }
	pair := func(i int, a, aWhat, b, bWhat string) {
		if left := w[:i]; len(left) == 2 {
			put(aWhat, strings.ToLower(left[0]))
		}
		if right := w[i+1:]; len(right) == 2 {
			put(bWhat, strings.ToLower(right[0]))
		}
		put(a, w[i-1], b, w[len(w)-1])
	}
	middle := func(word string) int {
		if i := slices.Index(w, word); i > 0 && i < len(w)-1 {
			return i
		}
		return 0
	}
	prefers, avoids := middle("prefers"), middle("avoids")
	switch i := 0; {
	case name == "rsc_order" && middle("then") > 0:
		pair(middle("then"), "first", "first-action", "then", "then-action")
	case name == "rsc_colocation" && middle("with") > 0:
		pair(middle("with"), "rsc", "rsc-role", "with-rsc", "with-rsc-role")
	case name == "rsc_location" && prefers+avoids > 0:
		i = prefers + avoids
		sign := ""
		if avoids > 0 {
			sign = "-"
		}
		put(p.subject(w[:i]), w[i-1], "node", w[i+1], "score", sign+w[len(w)-1])
	case name == "rsc_location" && len(w) > 0 && len(r.kids) > 0:
		put(p.subject(w), w[len(w)-1])
		p.rules(e, r)
	case name == "rsc_ticket" && len(w) > 0:
		if i = middle("depends"); i > 0 {
			put("rsc", w[i-1], "ticket", w[len(w)-1])
		} else {
			put("rsc", w[len(w)-1])
		}
	default:
		p.unknown = append(p.unknown, r.line)
		return
	}
	p.root.kids = append(p.root.kids, e)
}

func (p *pcsParser) subject(w []string) string {
	if slices.Contains(w, "pattern") {
		return "rsc-pattern"
	}
	return "rsc"
}

// setLine is 'set A B sequential=false (id:..) set C (id:..) setoptions score=INFINITY (id:..)'.
func (p *pcsParser) setLine(name string, r *row) {
	e := p.root.add(r.line, name)
	var s *elem
	at := e
	for _, w := range words(inBrackets.ReplaceAllString(r.all(), "")) {
		n, v, ok := option(w)
		switch {
		case w == "set":
			s = e.add(r.line, "resource_set")
			at = s
		case w == "setoptions":
			at = e
		case ok:
			at.put(r.line, n, v)
		case s != nil:
			s.add(r.line, "resource_ref", "id", w)
		}
	}
	_, opts := options(&row{text: r.all(), line: r.line})
	slices.Reverse(opts) // the last id is that of the constraint
	e.attrs = append(e.attrs, opts...)
}

// setRows is the same in rows, since 0.11.5.
func (p *pcsParser) setRows(name, id string, r *row) {
	e := p.root.add(r.line, name, "id", id)
	for _, k := range r.kids {
		if label, _ := k.head(); label != "resource set" {
			e.attrs = append(e.attrs, settings(k.text, k.line)...)
			p.rules(e, &row{kids: []*row{k}})
			continue
		}
		s := e.add(k.line, "resource_set")
		for _, x := range k.kids {
			if label, rest := x.head(); label == "resources" {
				for _, w := range words(strings.ReplaceAll(rest, ",", " ")) {
					s.add(x.line, "resource_ref", "id", w)
				}
				continue
			}
			s.attrs = append(s.attrs, settings(x.text, x.line)...)
		}
	}
}

var idBehind = regexp.MustCompile(` \(id: ?[^()]*\)$`)

// named reads each 'NAME: VALUE' or 'NAME=VALUE', also in blocks.
func named(r *row) (out pairs) {
	for _, k := range r.kids {
		label, _ := k.head()
		lower := strings.ToLower(k.text)
		switch {
		case strings.HasPrefix(lower, "no "), strings.HasPrefix(label, "rule"):
		case strings.HasPrefix(label, "meta attr"):
			out = append(out, named(k)...)
		default:
			t := idBehind.ReplaceAllString(k.text, "")
			if i := strings.IndexAny(t, ":="); i > 0 {
				out = append(out, nv{name: strings.TrimSpace(t[:i]), value: strings.Trim(strings.TrimSpace(t[i+1:]), `"`), line: k.line})
			}
		}
	}
	return out
}

func (p *pcsParser) defaults(name string, r *row) {
	r.ruled(p.root.add(r.line, name).set(r.line, "meta_attributes", named(r)))
}

func (p *pcsParser) properties(r *row) { p.root.set(r.line, "cluster_property_set", named(r)) }

// attributes are 'NODE: NAME=VALUE ...', or 'Node: NODE' with a row for each.
func (p *pcsParser) attributes(block string, r *row) {
	for _, k := range r.kids {
		host, rest, _ := strings.Cut(k.text, ":")
		if strings.EqualFold(host, "node") {
			host = strings.TrimSpace(rest)
		}
		p.root.add(k.line, "node", "uname", host).set(k.line, block, values(k))
	}
}

func (p *pcsParser) tags(r *row) {
	for _, k := range r.kids {
		if strings.HasPrefix(strings.ToLower(k.text), "no ") {
			continue
		}
		e := p.root.add(k.line, "tag", "id", strings.TrimSuffix(k.text, ":"))
		for _, x := range k.kids {
			e.add(x.line, "obj_ref", "id", x.text)
		}
	}
}

func (p *pcsParser) quorum(r *row) {
	e := p.root.add(r.line, "quorum")
	for _, k := range r.kids {
		label, _ := k.head()
		if label == "device" {
			e.put(k.line, "device", "yes")
		}
		e.attrs = append(e.attrs, named(k)...)
	}
}
