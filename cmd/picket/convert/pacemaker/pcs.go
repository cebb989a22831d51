package pacemaker

import (
	"regexp"
	"slices"
	"strings"
)

// row is a line of pcs output, together with the lines that are indented below it.
type row struct {
	text     string
	line     int
	indent   int
	children []*row
}

// parseOutline arranges lines into a tree of rows by their indentation, and returns the root.
func parseOutline(lines []string) *row {
	root := &row{indent: -1}
	stack := []*row{root}
	for i, l := range lines {
		l = strings.ReplaceAll(l, "\t", "        ")
		t := strings.TrimSpace(l)
		if t == "" || stack[len(stack)-1].joinWrapped(t) {
			continue
		}
		r := &row{text: t, line: i + 1, indent: len(l) - len(strings.TrimLeft(l, " "))}
		for stack[len(stack)-1].indent >= r.indent {
			stack = stack[:len(stack)-1]
		}
		p := stack[len(stack)-1]
		p.children = append(p.children, r)
		stack = append(stack, r)
	}
	root.restoreNesting()
	return root
}

var (
	// openAgent matches a resource line that ends inside its parentheses, and restOfAgent matches a line that
	// may continue it.
	openAgent   = regexp.MustCompile(`^Resource: \S+ \([^)]*$`)
	restOfAgent = regexp.MustCompile(`^[^(]*\)$`)
	// openValue matches a line that ends with a hyphen inside a value, and restOfValue matches a line that does
	// not begin with NAME=.
	openValue   = regexp.MustCompile(`=\S*\w-$`)
	restOfValue = regexp.MustCompile(`^\w[^\s=]*(\s|$)`)
	labelled    = regexp.MustCompile(`^[\w -]+:(\s|$)`)
)

// joinWrapped appends next to the row if it is the wrapped remainder of the row, and reports whether it did.
// pcs wraps lines at spaces and after hyphens, and a terminal wraps them anywhere.
func (r *row) joinWrapped(next string) bool {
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

// restoreNesting repairs the tree if a web page has removed the indentation. Attributes and operations are
// moved under the preceding resource, and resources that follow an empty group or clone are moved into it.
func (r *row) restoreNesting() {
	var out []*row
	var last, holder *row
	for _, k := range r.children {
		k.restoreNesting()
		label, _ := k.splitLabel()
		describes := slices.Contains([]string{"attributes", "meta attrs", "meta attributes", "operations", "utilization"}, label)
		switch {
		case describes && last != nil:
			last.children = append(last.children, k)
			continue
		case label == "resource" && strings.Contains(k.text, "(class=") && holder != nil:
			holder.children = append(holder.children, k)
			last = k
			if name, _ := holder.splitLabel(); name != "group" {
				holder = nil
			}
			continue
		case pcsResourceKinds[label] == "":
			last, holder = nil, nil
		default:
			last, holder = k, nil
			if label != "resource" && label != "bundle" && !slices.ContainsFunc(k.children, func(m *row) bool {
				l, _ := m.splitLabel()
				return pcsResourceKinds[l] != ""
			}) {
				holder = k
			}
		}
		out = append(out, k)
	}
	r.children = out
}

// splitLabel splits a row of the form 'Label: rest', and returns the label in lower case. The label is "" if
// the row has no colon.
func (r *row) splitLabel() (label, rest string) {
	label, rest, ok := strings.Cut(r.text, ":")
	if !ok {
		return "", r.text
	}
	return strings.ToLower(strings.TrimSpace(label)), strings.TrimSpace(rest)
}

// fullText returns the text of the row and all of its descendants, which rejoins a line that was wrapped.
func (r *row) fullText() string {
	s := r.text
	for _, k := range r.children {
		s += " " + k.fullText()
	}
	return s
}

// pcsParser parses all or part of the output of 'pcs config', and builds the equivalent CIB elements under
// root. It supports pcs 0.9 to 0.12 (see config.py, cli/resource/output.py and cli/constraint/output in pcs).
type pcsParser struct {
	root    *elem
	unknown []int
}

// pcsSections maps the title prefix of each section of the output to its parser. The first match wins.
var pcsSections = []struct {
	title string
	read  func(*pcsParser, *row)
}{
	{"corosync nodes", (*pcsParser).parseNodes},
	{"pacemaker nodes", (*pcsParser).parseNodes},
	{"resources defaults", func(p *pcsParser, r *row) { p.parseDefaults("rsc_defaults", r) }},
	{"operations defaults", func(p *pcsParser, r *row) { p.parseDefaults("op_defaults", r) }},
	{"resources", (*pcsParser).parseResources},
	{"stonith devices", (*pcsParser).parseResources},
	{"fencing levels", (*pcsParser).parseLevels},
	{"location", func(p *pcsParser, r *row) { p.parseConstraints("rsc_location", r) }},
	{"order", func(p *pcsParser, r *row) { p.parseConstraints("rsc_order", r) }},
	{"colocation", func(p *pcsParser, r *row) { p.parseConstraints("rsc_colocation", r) }},
	{"ticket", func(p *pcsParser, r *row) { p.parseConstraints("rsc_ticket", r) }},
	{"alerts", (*pcsParser).parseAlerts},
	{"cluster properties", (*pcsParser).parseProperties},
	{"node attributes", func(p *pcsParser, r *row) { p.parseNodeAttributes("instance_attributes", r) }},
	{"node utilization", func(p *pcsParser, r *row) { p.parseNodeAttributes("utilization", r) }},
	{"tags", (*pcsParser).parseTags},
	{"quorum", (*pcsParser).parseQuorum},
}

// pcsResourceKinds maps the labels of resource rows to CIB element names.
var pcsResourceKinds = map[string]string{
	"resource": "primitive", "group": "group", "clone": "clone", "master": "master", "bundle": "bundle",
}

func (im *importer) parsePCS(lines []string) (root *elem, unknown []int) {
	p, rows := &pcsParser{root: &elem{}}, parseOutline(lines)
	p.parseSections(rows)
	for _, line := range p.partlyParsedLines(rows) {
		im.dropped(line, "check the line, or import the output of 'cibadmin -Q' instead",
			"the importer did not recognize every word of this line, and ignored the unrecognized words")
	}
	return p.root, p.unknown
}

func (p *pcsParser) parseSections(all *row) {
next:
	for _, r := range all.children {
		label, _ := r.splitLabel()
		if pcsResourceKinds[label] != "" {
			p.parseResource(p.root, r)
			continue
		}
		if strings.HasPrefix(label, "cluster name") {
			p.parseClusterName(r)
			continue
		}
		for _, s := range pcsSections {
			if strings.HasPrefix(label, s.title) {
				s.read(p, r)
				continue next
			}
		}
		p.unknown = append(p.unknown, r.line)
		p.parseSections(r)
	}
}

func (p *pcsParser) parseClusterName(r *row) {
	_, name := r.splitLabel()
	p.root.addChild(r.line, "cluster", "name", name)
	p.parseSections(r) // the first line of pasted text is often indented less than the others
}

func (p *pcsParser) parseNodes(r *row) {
	// A node list shows that this is the output of 'pcs config', which may omit the titles of empty sections.
	// Missing constraints are therefore not a sign of incomplete input.
	p.root.addChild(r.line, "constraints")
	// a node that only Corosync lists is not a member
	if label, _ := r.splitLabel(); label == "pacemaker nodes" && r.children != nil {
		members := strings.Fields(r.fullText())
		for _, e := range p.root.children {
			if e.name == "node" && !slices.Contains(members, e.get("uname")) {
				e.name = "corosync-node"
			}
		}
	}
	_, rest := r.splitLabel()
	for _, k := range append([]*row{{text: rest, line: r.line}}, r.children...) {
		for _, w := range strings.Fields(k.text) {
			p.root.addChild(k.line, "node", "uname", w)
		}
	}
}

func (p *pcsParser) parseResources(r *row) {
	for _, k := range r.children {
		if label, _ := k.splitLabel(); pcsResourceKinds[label] != "" {
			p.parseResource(p.root, k)
		} else if !strings.HasPrefix(strings.ToLower(k.text), "no ") {
			p.unknown = append(p.unknown, k.line)
		}
	}
}

// parseResource parses a row such as 'Resource: ID (class=ocf provider=heartbeat type=IPaddr2)' and the rows
// below it.
func (p *pcsParser) parseResource(in *elem, r *row) {
	label, rest := r.splitLabel()
	id, about, _ := strings.Cut(rest, " ")
	about, more, _ := strings.Cut(about, ")")
	if more != "" || openAgent.MatchString(r.text) { // later lines were joined to this one, or it is truncated
		p.unknown = append(p.unknown, r.line)
	}
	e := in.addChild(r.line, pcsResourceKinds[label], "id", id)
	e.attrs = append(e.attrs, parseOptions(strings.Trim(about, " ()"), r.line)...)
	for _, k := range r.children {
		label, rest := k.splitLabel()
		switch label {
		case "attributes":
			k.markRules(e.addBlock(k.line, "instance_attributes", parseRowValues(k)))
		case "meta attrs", "meta attributes":
			k.markRules(e.addBlock(k.line, "meta_attributes", parseRowValues(k)))
		case "utilization":
			e.addBlock(k.line, "utilization", parseRowValues(k))
		case "operations":
			p.parseOperations(e, k)
		case "docker", "podman", "rkt":
			c := e.addChild(k.line, label)
			c.attrs = append(c.attrs, parseRowValues(&row{text: ": " + rest, line: k.line, children: k.children})...)
		case "network", "port mapping", "storage mapping", "description":
		default:
			if pcsResourceKinds[label] == "" {
				p.unknown = append(p.unknown, k.line)
				continue
			}
			p.parseResource(e, k)
		}
	}
}

// markRules adds an empty rule element to block for each rule below the row.
func (r *row) markRules(block *elem) {
	for _, k := range r.children {
		if label, _ := k.splitLabel(); label == "rule" || strings.HasPrefix(label, "rule ") {
			block.addChild(k.line, "rule")
		}
		k.markRules(block)
	}
}

// secretReference is the placeholder that the CIB contains for a value stored by cibsecret.
const secretReference = "lrm://"

// parseRowValues returns every NAME=VALUE after the row's label and in the rows below it. A word that is not an
// option continues the previous value, which may have been wrapped.
func parseRowValues(r *row) (out pairs) {
	_, rest := r.splitLabel()
	take := func(line int, text string) {
		for _, w := range splitWords(text) {
			if n, v, ok := splitOption(w); ok {
				out = append(out, nameValue{name: n, value: v, line: line})
			} else if i := len(out) - 1; i >= 0 && !strings.HasPrefix(w, "(") {
				out[i].value += " " + w
			}
		}
	}
	// otherwise the rest of the row is the block's ID and score
	if first, _, _ := strings.Cut(rest, " "); strings.Contains(first, "=") {
		take(r.line, rest)
	}
	for _, k := range r.children {
		label, _ := k.splitLabel()
		if label == "rule" || strings.HasPrefix(label, "rule ") {
			continue
		}
		if label == "secret attributes" { // only the names are listed; the values are stored on the nodes
			for _, n := range k.children {
				out = append(out, nameValue{name: n.text, value: secretReference, line: n.line})
			}
			continue
		}
		take(k.line, k.fullText())
	}
	return out
}

// parseOperations parses the operations of a resource. Older versions of pcs print one row such as 'monitor
// interval=10s (ID)' for each, with the first on the label's row. Since 0.11, pcs prints 'monitor: ID' followed
// by a row for each option.
func (p *pcsParser) parseOperations(e *elem, r *row) {
	_, rest := r.splitLabel()
	all := r.children
	if rest != "" {
		all = append([]*row{{text: rest, line: r.line}}, all...)
	}
	for _, k := range all {
		name, rest, _ := strings.Cut(k.fullText(), " ")
		o := e.addChild(k.line, "op", "name", strings.TrimSuffix(name, ":"))
		o.attrs = append(o.attrs, parseOptions(rest, k.line)...)
	}
}

// parseLevels parses the fencing levels: rows such as 'Target: NODE' or 'Node: NODE', each followed by rows
// such as 'Level 1 - DEVICE,DEVICE'.
func (p *pcsParser) parseLevels(r *row) {
	for _, t := range r.children {
		label, target := t.splitLabel()
		if !slices.Contains([]string{"target", "node", "target (node)"}, label) {
			target = "" // the target is a pattern or an attribute
		}
		for _, k := range t.children {
			f := strings.FieldsFunc(k.text, func(r rune) bool { return strings.ContainsRune(" ,:", r) })
			if len(f) < 3 || !strings.EqualFold(f[0], "level") {
				p.unknown = append(p.unknown, k.line)
				continue
			}
			devices := f[2:]
			if devices[0] == "-" {
				devices = devices[1:]
			}
			p.root.addChild(k.line, "fencing-level", "target", target, "index", f[1], "devices", strings.Join(devices, ","))
		}
	}
}

// parenthesized matches an option that follows a constraint, such as '(score:INFINITY)', '(id: order-1)' or
// '(non-symmetrical)'.
var parenthesized = regexp.MustCompile(`\(([^()]*)\)`)

// parseRowOptions returns the options of a row, which appear in parentheses or in the rows below it. text is
// the row without those options.
func parseRowOptions(r *row) (text string, out pairs) {
	for _, m := range parenthesized.FindAllStringSubmatch(r.text, -1) {
		n, v, _ := strings.Cut(strings.Replace(m[1], "=", ":", 1), ":")
		if n == "non-symmetrical" {
			n, v = "symmetrical", "false"
		}
		out = append(out, nameValue{name: strings.TrimSpace(n), value: strings.TrimSpace(v), line: r.line})
	}
	for _, k := range r.children {
		out = append(out, parseOptions(k.text, k.line)...)
	}
	return strings.TrimSpace(parenthesized.ReplaceAllString(r.text, "")), out
}

func (p *pcsParser) parseConstraints(name string, r *row) {
	p.root.addChild(r.line, "constraints")
	if _, rest := r.splitLabel(); rest != "" {
		p.unknown = append(p.unknown, r.line)
	}
	for _, k := range r.children {
		label, rest := k.splitLabel()
		switch {
		case label == "resource" && name == "rsc_location", strings.HasPrefix(label, "resource pattern"):
			p.parseLocations(label, rest, k)
		case label == "resource sets":
			for _, s := range k.children {
				p.parseSetLine(name, s)
			}
		case strings.HasPrefix(label, "set constraint"):
			p.parseSetRows(name, rest, k)
		default:
			p.parseSimpleConstraint(name, k)
		}
	}
}

// parseLocations parses the location constraints of one resource, in the format that pcs used up to 0.11.
func (p *pcsParser) parseLocations(label, rsc string, r *row) {
	at := "rsc"
	if strings.Contains(label, "pattern") {
		at = "rsc-pattern"
	}
	for _, k := range r.children {
		label, rest := k.splitLabel()
		switch label {
		case "constraint":
			id, _, _ := strings.Cut(rest, " ")
			e := p.root.addChild(k.line, "rsc_location", "id", id, at, rsc)
			p.parseRules(e, k)
		case "enabled on", "disabled on":
			rows := k.children
			if rest != "" {
				rows = append([]*row{{text: rest, line: k.line}}, rows...)
			}
			for _, n := range rows {
				host, opts := parseRowOptions(n)
				e := p.root.addChild(n.line, "rsc_location", at, rsc, "node", strings.TrimSpace(strings.TrimPrefix(host, "Node:")))
				e.attrs = append(e.attrs, opts...)
			}
		case "rule":
			p.parseRules(p.root.addChild(k.line, "rsc_location", at, rsc), &row{children: []*row{k}})
		default:
			p.unknown = append(p.unknown, k.line)
		}
	}
}

// parseRules parses rows such as 'Rule: score=.. boolean-op=..', each followed by 'Expression: ...' rows.
func (p *pcsParser) parseRules(e *elem, r *row) {
	for _, k := range r.children {
		label, rest := k.splitLabel()
		switch {
		case label == "rules":
			p.parseRules(e, k)
		case strings.HasPrefix(label, "rule"):
			rule := e.addChild(k.line, "rule")
			rule.attrs = append(rule.attrs, parseOptions(rest, k.line)...)
			p.parseRules(rule, k)
		case label == "expression":
			w := splitWords(strings.TrimSpace(parenthesized.ReplaceAllString(rest, "")))
			switch {
			case len(w) == 2:
				e.addChild(k.line, "expression", "operation", w[0], "attribute", w[1])
			case len(w) >= 3 && w[0] != "date" && !strings.Contains(rest, "date "):
				e.addChild(k.line, "expression", "attribute", w[0], "operation", w[1], "value", w[len(w)-1],
					"type", strings.Join(w[2:len(w)-1], ""))
			default:
				e.addChild(k.line, "date_expression")
			}
		}
	}
}

// parseSimpleConstraint parses a constraint that is written as a sentence, such as 'start A then start B' or 'A
// with B (score:INFINITY)'. Since 0.11.5, pcs prints forms such as "Started resource 'A' with Promoted resource
// 'B'" and "resource 'A' prefers node 'N' with score 50".
func (p *pcsParser) parseSimpleConstraint(name string, r *row) {
	text, opts := parseRowOptions(r)
	e := &elem{name: name, line: r.line, attrs: opts}
	var w []string
	for _, x := range splitWords(text) {
		if x != "resource" && x != "node" {
			w = append(w, x)
		}
	}
	put := func(attrs ...string) { e.addAttrs(r.line, attrs...) }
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
		put(p.subjectAttr(w[:i]), w[i-1], "node", w[i+1], "score", sign+w[len(w)-1])
	case name == "rsc_location" && len(w) > 0 && len(r.children) > 0:
		put(p.subjectAttr(w), w[len(w)-1])
		p.parseRules(e, r)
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
	p.root.children = append(p.root.children, e)
}

func (p *pcsParser) subjectAttr(w []string) string {
	if slices.Contains(w, "pattern") {
		return "rsc-pattern"
	}
	return "rsc"
}

// parseSetLine parses a set constraint on one line, such as 'set A B sequential=false (id:..) set C (id:..)
// setoptions score=INFINITY (id:..)'.
func (p *pcsParser) parseSetLine(name string, r *row) {
	e := p.root.addChild(r.line, name)
	var s *elem
	at := e
	for _, w := range splitWords(parenthesized.ReplaceAllString(r.fullText(), "")) {
		n, v, ok := splitOption(w)
		switch {
		case w == "set":
			s = e.addChild(r.line, "resource_set")
			at = s
		case w == "setoptions":
			at = e
		case ok:
			at.addAttrs(r.line, n, v)
		case s != nil:
			s.addChild(r.line, "resource_ref", "id", w)
		}
	}
	_, opts := parseRowOptions(&row{text: r.fullText(), line: r.line})
	slices.Reverse(opts) // the last ID belongs to the constraint itself
	e.attrs = append(e.attrs, opts...)
}

// parseSetRows parses a set constraint in the multi-row format that pcs has used since 0.11.5.
func (p *pcsParser) parseSetRows(name, id string, r *row) {
	e := p.root.addChild(r.line, name, "id", id)
	for _, k := range r.children {
		if label, _ := k.splitLabel(); label != "resource set" {
			e.attrs = append(e.attrs, parseOptions(k.text, k.line)...)
			p.parseRules(e, &row{children: []*row{k}})
			continue
		}
		s := e.addChild(k.line, "resource_set")
		for _, x := range k.children {
			if label, rest := x.splitLabel(); label == "resources" {
				for _, w := range splitWords(strings.ReplaceAll(rest, ",", " ")) {
					s.addChild(x.line, "resource_ref", "id", w)
				}
				continue
			}
			s.attrs = append(s.attrs, parseOptions(x.text, x.line)...)
		}
	}
}

var trailingID = regexp.MustCompile(` \(id: ?[^()]*\)$`)

// parseNamedValues returns the 'NAME: VALUE' and 'NAME=VALUE' rows below r, including those inside blocks of
// meta attributes.
func parseNamedValues(r *row) (out pairs) {
	for _, k := range r.children {
		label, _ := k.splitLabel()
		lower := strings.ToLower(k.text)
		switch {
		case strings.HasPrefix(lower, "no "), strings.HasPrefix(label, "rule"):
		case strings.HasPrefix(label, "meta attr"):
			out = append(out, parseNamedValues(k)...)
		default:
			t := trailingID.ReplaceAllString(k.text, "")
			if i := strings.IndexAny(t, ":="); i > 0 {
				out = append(out, nameValue{name: strings.TrimSpace(t[:i]), value: strings.Trim(strings.TrimSpace(t[i+1:]), `"`), line: k.line})
			}
		}
	}
	return out
}

func (p *pcsParser) parseDefaults(name string, r *row) {
	r.markRules(p.root.addChild(r.line, name).addBlock(r.line, "meta_attributes", parseNamedValues(r)))
}

func (p *pcsParser) parseProperties(r *row) {
	p.root.addBlock(r.line, "cluster_property_set", parseNamedValues(r))
}

// parseNodeAttributes parses rows of the form 'NODE: NAME=VALUE ...', or 'Node: NODE' followed by a row for
// each attribute.
func (p *pcsParser) parseNodeAttributes(block string, r *row) {
	for _, k := range r.children {
		host, rest, _ := strings.Cut(k.text, ":")
		if strings.EqualFold(host, "node") {
			host = strings.TrimSpace(rest)
		}
		p.root.addChild(k.line, "node", "uname", host).addBlock(k.line, block, parseRowValues(k))
	}
}

func (p *pcsParser) parseTags(r *row) {
	for _, k := range r.children {
		if strings.HasPrefix(strings.ToLower(k.text), "no ") {
			continue
		}
		e := p.root.addChild(k.line, "tag", "id", strings.TrimSuffix(k.text, ":"))
		for _, x := range k.children {
			e.addChild(x.line, "obj_ref", "id", x.text)
		}
	}
}

func (p *pcsParser) parseQuorum(r *row) {
	e := p.root.addChild(r.line, "quorum")
	for _, k := range r.children {
		label, _ := k.splitLabel()
		if label == "device" {
			e.addAttrs(k.line, "device", "yes")
		}
		e.attrs = append(e.attrs, parseNamedValues(k)...)
	}
}
