package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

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
	if !im.checkOutlineDepth(rows, 0) {
		return nil, nil
	}
	if p.parseSections(rows); !im.checkTree(p.root) {
		return nil, nil
	}
	for _, line := range p.partlyParsedLines(rows) {
		im.noteDropped(line, "check the line, or import the output of 'cibadmin -Q' instead",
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
		members := slices.Sorted(strings.FieldsSeq(r.fullText()))
		for _, e := range p.root.children {
			if _, isMember := slices.BinarySearch(members, e.get("uname")); e.name == "node" && !isMember {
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
			k.addRulePlaceholders(e.addBlock(k.line, "instance_attributes", parseRowValues(k)))
		case "meta attrs", "meta attributes":
			k.addRulePlaceholders(e.addBlock(k.line, "meta_attributes", parseRowValues(k)))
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

// addRulePlaceholders adds an empty rule element to block for each rule below the row.
func (r *row) addRulePlaceholders(block *elem) {
	for _, k := range r.children {
		if label, _ := k.splitLabel(); label == "rule" || strings.HasPrefix(label, "rule ") {
			block.addChild(k.line, "rule")
		}
		k.addRulePlaceholders(block)
	}
}

// secretReference is the placeholder that the CIB contains for a value stored by cibsecret.
const secretReference = "lrm://"

// parseRowValues returns every NAME=VALUE after the row's label and in the rows below it. A word that is not an
// option continues the previous value, which may have been wrapped.
func parseRowValues(r *row) (out pairs) {
	_, rest := r.splitLabel()
	var value strings.Builder // the last value, if it is being continued
	take := func(line int, text string) {
		for _, w := range splitWords(text) {
			if n, v, ok := splitOption(w); ok {
				out = append(out, nameValue{name: n, value: v, line: line})
			} else if i := len(out) - 1; i >= 0 && !strings.HasPrefix(w, "(") {
				if value.String() != out[i].value {
					value.Reset()
					value.WriteString(out[i].value)
				}
				value.WriteString(" " + w)
				out[i].value = value.String()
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

var trailingID = lazyregexp.New(` \(id: ?[^()]*\)$`)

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
	r.addRulePlaceholders(p.root.addChild(r.line, name).addBlock(r.line, "meta_attributes", parseNamedValues(r)))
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

func (p *pcsParser) parseAlerts(r *row) {
	for _, k := range r.children {
		label, rest := k.splitLabel()
		if label != "alert" {
			continue
		}
		id, about, _ := strings.Cut(rest, " ")
		path := parseOptions(strings.Trim(about, " ()"), k.line).get("path")
		e := p.root.addChild(k.line, "alert", "id", id, "path", path)
		p.parseAlertDetails(e, k)
	}
}

func (p *pcsParser) parseAlertDetails(e *elem, r *row) {
	for _, k := range r.children {
		label, rest := k.splitLabel()
		if list := map[string]string{"options": "instance_attributes", "meta options": "meta_attributes"}[label]; list != "" {
			e.addBlock(k.line, list, parseOptions(rest, k.line))
			continue
		}
		if label == "recipient" {
			id, v, _ := strings.Cut(rest, "value=")
			p.parseAlertDetails(e.addChild(k.line, "recipient", "id", strings.Trim(id, " ("), "value", strings.Trim(v, " ()")), k)
		} else {
			p.parseAlertDetails(e, k)
		}
	}
}

var (
	// pcsSyntax lists the words of pcs output that are structure rather than configuration.
	pcsSyntax = strings.Fields(`alert alerts attributes attrs avoids bundle clone cluster colocation configured constraint
		constraints corosync defaults defined depends devices disabled enabled expression fencing group id level levels location
		master meta name no node nodes non on operations options order ordering pacemaker pattern prefers properties quorum
		recipient recipients resource resources rule rules score secret set setoptions sets stonith tags target then ticket
		utilization with`)
	// pcsIDs matches the ids of blocks, operations and constraints, which the parser does not always keep.
	pcsIDs = lazyregexp.New(`\(id: ?[^()]*\)|\([\w.-]+\)|` +
		`^(?i:(meta )?attr(ibute)?s|utilization|cluster properties): [\w.-]+( |$)|: [\w.]+-[\w.-]+$`)
	// pcsCovered matches rows that are documentation, or that a finding covers as a whole.
	pcsCovered = lazyregexp.New(`^(?i:description:|bundle:|device:|expression: .*\bdate\b|date spec|duration)`)
)

// partlyParsedLines returns the lines with a word that did not reach the tree. pcs output has no grammar that
// the parser could enforce, so this check keeps the parser from skipping a setting silently.
func (p *pcsParser) partlyParsedLines(all *row) (lines []int) {
	type word struct {
		line int
		text string
	}
	split := func(s string) []string {
		return strings.FieldsFunc(strings.ToLower(s), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	}
	unknown := slices.Sorted(slices.Values(p.unknown))
	kept := map[word]bool{}
	var collect func(e *elem)
	collect = func(e *elem) {
		for _, a := range e.attrs {
			for _, w := range split(a.name + " " + a.value) {
				kept[word{a.line, w}], kept[word{e.line, w}] = true, true
			}
		}
		for _, k := range e.children {
			collect(k)
		}
	}
	collect(p.root)
	// The parser attributes a word to its own row, to an enclosing row, or to a row below the one that introduces it.
	var below func(r *row, w string) bool
	below = func(r *row, w string) bool {
		return kept[word{r.line, w}] || slices.ContainsFunc(r.children, func(k *row) bool { return below(k, w) })
	}
	var check func(r *row, enclosing []int)
	check = func(r *row, enclosing []int) {
		_, isUnknown := slices.BinarySearch(unknown, r.line)
		if label, _ := r.splitLabel(); isUnknown || pcsCovered.MatchString(r.text) ||
			strings.HasPrefix(label, "rule") && !below(r, "score") { // addRulePlaceholders keeps only the fact that a block has a rule
			return
		}
		skipped := func(w string) bool {
			return !slices.Contains(pcsSyntax, w) && !below(r, w) &&
				!slices.ContainsFunc(enclosing, func(line int) bool { return kept[word{line, w}] })
		}
		text := r.text
		if strings.ContainsAny(text, "(:") {
			text = pcsIDs.ReplaceAllString(text, " ")
		}
		if slices.ContainsFunc(split(text), skipped) {
			lines = append(lines, r.line)
		}
		for _, k := range r.children {
			check(k, append(slices.Clip(enclosing), r.line))
		}
	}
	check(all, nil)
	return lines
}
