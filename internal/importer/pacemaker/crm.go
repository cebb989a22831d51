package pacemaker

import (
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/plaintext"
)

// crmKeywords lists the words that can begin a statement in the output of 'crm configure show'.
var crmKeywords = []string{
	"node", "primitive", "group", "clone", "ms", "master", "bundle", "rsc_template", "location", "colocation",
	"collocation", "order", "rsc_ticket", "property", "rsc_defaults", "op_defaults", "fencing_topology", "tag", "alert",
	"role", "user", "acl_target", "acl_group", "xml", "monitor", "schema",
}

// crmShellCommands lists the crm commands that do not define any configuration.
var crmShellCommands = []string{"commit", "exit", "quit", "bye", "end", "up", "verify", "edit", "show", "crm", "configure"}

// statementStarters lists the keywords that begin a statement and do not occur within one.
var statementStarters = []string{
	"node", "primitive", "group", "clone", "ms", "location", "colocation", "order", "property", "rsc_defaults",
	"op_defaults", "rsc_ticket", "rsc_template", "fencing_topology",
}

// splitWords splits s into words as a shell does, honoring quotes and backslashes.
func splitWords(s string) (out []string) {
	var b strings.Builder
	var quote rune
	in, escaped := false, false
	for _, r := range s {
		switch {
		case escaped:
			b.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'':
			escaped, in = true, true
		case quote != 0:
			if r == quote {
				quote = 0
			} else {
				b.WriteRune(r)
			}
		case r == '"' || r == '\'':
			quote, in = r, true
		case r == ' ' || r == '\t':
			if in || b.Len() > 0 {
				out = append(out, b.String())
			}
			b.Reset()
			in = false
		default:
			b.WriteRune(r)
		}
	}
	if in || b.Len() > 0 {
		out = append(out, b.String())
	}
	return out
}

// crmParser parses the syntax that 'crm configure show' prints and 'crm configure' accepts (see parse.py in
// crmsh 4 and 5). It builds the equivalent CIB elements under root.
type crmParser struct {
	root         *elem
	line         int
	words        []string // the unparsed words of the current statement
	hasStrayWord bool     // the statement has a word that is not valid in its position
}

// parseCRM parses crm syntax. It returns the element tree and the numbers of the lines that it did not
// recognize.
func (im *importer) parseCRM(lines []string) (root *elem, unknown []int, bad *plaintext.Error) {
	p := &crmParser{root: &elem{}}
	for i := 0; i < len(lines); i++ {
		first := i + 1
		text, last, broken := joinStatement(lines, i)
		i = last
		if text == "" {
			continue
		}
		verb, rest, _ := strings.Cut(text, " ")
		verb = strings.ToLower(verb)
		if !slices.Contains(crmKeywords, verb) {
			if !slices.Contains(crmShellCommands, verb) {
				unknown = append(unknown, first)
			}
			continue
		}
		if verb == "xml" {
			e, bad := parseXML(rest)
			if bad != nil {
				bad.Line += first - 1
				return nil, nil, bad
			}
			shiftLines(e, first-1)
			for _, k := range e.children {
				p.addXML(k)
			}
			continue
		}
		if broken {
			im.noteLost(first, "write the value on one line, with both quotes",
				"this statement has an unclosed quote at the end of a line, so the value may be wrong and later "+
					"settings may be missing")
		}
		p.line, p.hasStrayWord = first, false
		for _, s := range splitStatements(verb + " " + rest) {
			p.words = s[1:]
			p.parseStatement(s[0])
			p.hasStrayWord = p.hasStrayWord || len(p.words) > 0
		}
		if p.hasStrayWord {
			im.noteLost(first, unknownLineRemedy,
				"this statement contains unrecognized words, so a node, resource, setting or constraint may be missing")
		}
	}
	nestMembers(p.root)
	return p.root, unknown, nil
}

// addXML adds an element that crm prints as raw XML. For defaults, crm prints only the meta_attributes block,
// so the names of the settings determine whether they are resource or operation defaults.
func (p *crmParser) addXML(e *elem) {
	in := p.root
	if e.name == "meta_attributes" {
		name := "rsc_defaults"
		if slices.ContainsFunc(e.children, func(k *elem) bool { return slices.Contains(opOnlyDefaults, k.get("name")) }) {
			name = "op_defaults"
		}
		in = in.addChild(e.line, name)
	}
	in.children = append(in.children, e)
}

// opOnlyDefaults lists the defaults that apply only to operations.
var opOnlyDefaults = []string{"timeout", "interval", "on-fail", "record-pending"}

func shiftLines(e *elem, by int) {
	e.line += by
	for i := range e.attrs {
		e.attrs[i].line += by
	}
	for _, k := range e.children {
		shiftLines(k, by)
	}
}

// next removes and returns the next word, or "" at the end of the statement.
func (p *crmParser) next() string {
	if len(p.words) == 0 {
		return ""
	}
	s := p.words[0]
	p.words = p.words[1:]
	return s
}

func (p *crmParser) peek() string {
	if len(p.words) == 0 {
		return ""
	}
	return p.words[0]
}

// splitOption splits NAME=VALUE, and reports whether w has that form.
func splitOption(w string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(w, "=")
	return name, value, ok && name != "" && !strings.ContainsAny(name, " /:(")
}

// parseOptions returns every NAME=VALUE word in text.
func parseOptions(text string, line int) (out pairs) {
	for _, w := range splitWords(text) {
		if n, v, ok := splitOption(w); ok {
			out = append(out, nameValue{name: n, value: v, line: line})
		}
	}
	return out
}

// parseAlert parses 'alert ID PATH [attributes N=V ...] [meta N=V ...] [select ...] [to RECIPIENT | to {
// RECIPIENT ... }] ...'.
func (p *crmParser) parseAlert() {
	e := p.root.addChild(p.line, "alert", "id", p.next(), "path", p.next())
	in, list, owner := "", e, e // options that follow a recipient belong to it
	for len(p.words) > 0 {
		switch w := p.next(); w {
		case "attributes", "meta":
			if w == "attributes" && in == "select" && p.peek() == "{" { // skip the list of node attributes that trigger the alert
				p.words = p.words[max(slices.Index(p.words, "}"), 0):]
				continue
			}
			in, list = w, owner.addChild(p.line, map[string]string{"attributes": "instance_attributes", "meta": "meta_attributes"}[w])
		case "select":
			in, list = w, e.addChild(p.line, "select")
		case "to", "{":
			if p.peek() == "{" {
				p.next()
			}
			in, owner = "to", e.addChild(p.line, "recipient", "value", p.next())
		case "}":
		default:
			if n, v, ok := splitOption(w); ok && (in == "attributes" || in == "meta") {
				list.addChild(p.line, "nvpair", "name", n, "value", v)
			} else if in == "to" && !ok {
				owner = e.addChild(p.line, "recipient", "value", w)
			} else if in != "select" {
				p.hasStrayWord = true
			}
		}
	}
}

func (p *crmParser) parseStatement(verb string) {
	switch verb {
	case "node":
		p.parseNode()
	case "primitive", "rsc_template":
		p.parsePrimitive(p.root, verb)
	case "group", "clone", "ms", "master":
		p.parseGroupOrClone(verb)
	case "bundle":
		p.parseBundle()
	case "location":
		p.parseLocation()
	case "colocation", "collocation":
		p.parseColocation()
	case "order":
		p.parseOrder()
	case "rsc_ticket":
		e := p.root.addChild(p.line, "rsc_ticket", "id", p.next(), "ticket", strings.TrimSuffix(p.next(), ":"))
		p.parseSets(e, "")
	case "property", "rsc_defaults", "op_defaults":
		p.parseDefaults(verb)
	case "fencing_topology":
		p.parseTopology()
	case "tag":
		e := p.root.addChild(p.line, "tag", "id", strings.TrimSuffix(p.next(), ":"))
		for len(p.words) > 0 {
			e.addChild(p.line, "obj_ref", "id", p.next())
		}
	case "alert":
		p.parseAlert()
	case "role", "user", "acl_target", "acl_group":
		if !slices.ContainsFunc(p.root.children, func(e *elem) bool { return e.name == "acls" }) {
			p.root.addChild(p.line, "acls")
		}
		p.words = nil
	case "schema": // the version of the CIB's syntax
		p.next()
	case "monitor": // monitor RSC[:ROLE] INTERVAL[:TIMEOUT]
		p.parseMonitor()
	}
}

func (p *crmParser) parseMonitor() {
	id, role := splitRef(p.next())
	interval, timeout := splitRef(p.next())
	i := slices.IndexFunc(p.root.children, func(e *elem) bool { return e.name == "primitive" && e.get("id") == id })
	if i < 0 {
		p.hasStrayWord = true
		return
	}
	p.root.children[i].addChild(p.line, "op", "name", "monitor", "role", role, "interval", interval, "timeout", timeout)
}

// parseNode parses 'node [$id=ID | ID:] NAME[:TYPE] [attributes ...] [utilization ...]'.
func (p *crmParser) parseNode() {
	w := p.next()
	if strings.HasPrefix(w, "$id=") || strings.HasSuffix(w, ":") {
		w = p.next()
	}
	host, kind, _ := strings.Cut(w, ":")
	e := p.root.addChild(p.line, "node", "uname", host, "type", kind)
	p.parseBlocks(e)
}

// blockNames maps the crm keywords that begin a block of settings to the block's element name in the CIB.
var blockNames = map[string]string{
	"params": "instance_attributes", "attributes": "instance_attributes", "meta": "meta_attributes",
	"utilization": "utilization",
}

// parseBlocks parses the rest of the statement as blocks of settings and operations, and adds them to e.
func (p *crmParser) parseBlocks(e *elem) {
	block := "instance_attributes"
	if e.name == "clone" || e.name == "master" || e.name == "group" {
		block = "meta_attributes"
	}
	ops := e
	var open *elem
	values := func() *elem {
		if open == nil {
			open = e.addChild(p.line, block)
		}
		return open
	}
	for len(p.words) > 0 && len(ops.children) <= maxSettings && (open == nil || len(open.children) <= maxSettings) { // checkTree refuses more.
		w := p.next()
		lower := strings.ToLower(w)
		switch {
		case blockNames[lower] != "":
			open = nil
			block = blockNames[lower]
		case lower == "operations":
			open = nil
			ops = e.addChild(p.line, "operations")
			for strings.HasPrefix(p.peek(), "$") {
				name, id, _ := strings.Cut(p.next()[1:], "=")
				ops.addAttrs(p.line, name, id)
			}
		case lower == "op":
			open = nil
			p.parseOp(ops)
		case lower == "rule":
			b := values()
			b.children = append(b.children, p.parseRule())
		case strings.HasPrefix(w, "$id=") || strings.HasPrefix(w, "$id-ref="):
			name, id, _ := strings.Cut(w[1:], "=")
			values().addAttrs(p.line, name, id)
		case strings.HasPrefix(w, "@"): // @ID[:NAME]
			id, name := splitRef(w[1:])
			values().addChild(p.line, "nvpair", "id-ref", id, "name", name)
		case strings.HasPrefix(w, "description="):
		case strings.HasSuffix(w, ":") && !strings.Contains(w, "="):
			values().setLabel(p.line, w)
		default:
			n, v, ok := strings.Cut(w, "=")
			if !ok {
				p.hasStrayWord = true
				continue
			}
			id := ""
			if named, ok := strings.CutPrefix(n, "$"); ok && strings.Contains(named, ":") {
				id, n = splitRef(named) // $ID:NAME=VALUE
			}
			values().addChild(p.line, "nvpair", "id", id, "name", n, "value", v)
		}
	}
}

// setLabel interprets the word with a trailing colon that may begin a block of settings, and stores it as the
// block's score or ID.
func (e *elem) setLabel(line int, word string) {
	if word = strings.TrimSuffix(word, ":"); isScore(word) {
		e.addAttrs(line, "score", word)
	} else {
		e.addAttrs(line, "id", word)
	}
}

func (p *crmParser) parseOp(e *elem) {
	o := e.addChild(p.line, "op", "name", p.next())
	for len(p.words) > 0 {
		w := p.peek()
		if lower := strings.ToLower(w); lower == "op" || blockNames[lower] != "" || lower == "operations" {
			return
		}
		p.next()
		if n, v, ok := splitOption(w); ok {
			o.addAttrs(p.line, n, v)
		} else if w != "op_params" && w != "op_meta" {
			p.hasStrayWord = true
		}
	}
}

// agentClasses lists the resource agent classes. An agent name without a class denotes an OCF agent.
var agentClasses = []string{"ocf", "lsb", "systemd", "service", "stonith", "upstart", "nagios", "heartbeat"}

// pacemakerAgents lists the agents that only Pacemaker ships. crm prints them without their provider.
var pacemakerAgents = []string{
	"ping", "pingd", "controld", "ClusterMon", "SysInfo", "HealthCPU", "HealthIOWait", "HealthSMART",
	"Stateful", "remote", "o2cb", "attribute", "SystemHealth", "ifspeed", "booth-site",
}

// splitAgentName splits [CLASS:[PROVIDER:]]TYPE, and fills in the default class and provider.
func splitAgentName(s string) (class, provider, agent string) {
	parts := strings.SplitN(strings.Replace(s, "::", ":", 1), ":", 3)
	switch {
	case len(parts) == 1 && slices.Contains(pacemakerAgents, s):
		return "ocf", "pacemaker", s
	case len(parts) == 1:
		return "ocf", "heartbeat", s
	case len(parts) == 3:
		return parts[0], parts[1], parts[2]
	case parts[0] == "ocf":
		return splitAgentName(parts[1])
	case slices.Contains(agentClasses, parts[0]):
		return parts[0], "", parts[1]
	}
	return "ocf", parts[0], parts[1]
}

// parsePrimitive parses 'primitive ID AGENT ...' or a resource template. Within a bundle statement, the
// primitive comes last.
func (p *crmParser) parsePrimitive(in *elem, verb string) {
	id, agent := strings.TrimPrefix(p.next(), "id="), p.next()
	name := map[string]string{"primitive": "primitive", "rsc_template": "template"}[verb]
	e := in.addChild(p.line, name, "id", id)
	if t, ok := strings.CutPrefix(agent, "@"); ok {
		e.addAttrs(p.line, "template", t)
	} else {
		class, provider, kind := splitAgentName(agent)
		if class == "stonith" { // the name of a STONITH plugin may contain colons
			_, kind, _ = strings.Cut(agent, ":")
			provider = ""
		}
		e.addAttrs(p.line, "class", class, "provider", provider, "type", kind)
	}
	p.parseBlocks(e)
}

// parseGroupOrClone parses a group or clone statement. Its members may be defined later, so they are stored as
// references for nestMembers to resolve.
func (p *crmParser) parseGroupOrClone(verb string) {
	name := verb
	if verb == "ms" {
		name = "master"
	}
	e := p.root.addChild(p.line, name, "id", p.next())
	for len(p.words) > 0 {
		w := p.peek()
		if blockNames[strings.ToLower(w)] != "" || strings.Contains(w, "=") {
			break
		}
		e.addChild(p.line, "crmsh-ref", "id", p.next())
	}
	p.parseBlocks(e)
}

func (p *crmParser) parseBundle() {
	e := p.root.addChild(p.line, "bundle", "id", strings.TrimPrefix(p.next(), "id="))
	kind := p.next()
	_, image, _ := strings.Cut(p.peek(), "=")
	e.addChild(p.line, kind, "image", image)
	for len(p.words) > 0 {
		if w := p.next(); w == "primitive" {
			id := p.next()
			if len(p.words) == 0 || blockNames[p.peek()] != "" {
				e.addChild(p.line, "crmsh-ref", "id", id)
			} else {
				p.words = append([]string{id}, p.words...)
				p.parsePrimitive(e, "primitive")
			}
		}
	}
}

// nestMembers moves the members of groups, clones and bundles from the top level into their parents.
func nestMembers(root *elem) {
	byID := map[string]*elem{}
	for _, e := range root.children {
		if e.name == "primitive" || e.name == "group" {
			byID[e.get("id")] = e
		}
	}
	inside := map[*elem]bool{}
	for _, e := range root.children {
		for i, k := range e.children {
			// crm prints the member both inside its parent's raw XML and on its own
			if m := byID[k.get("id")]; m != nil && m.name == k.name {
				inside[m] = true
			}
			if k.name != "crmsh-ref" {
				continue
			}
			if m := byID[k.get("id")]; m != nil && m.name != e.name && !inside[m] {
				e.children[i] = m
				inside[m] = true
			}
		}
	}
	root.children = slices.DeleteFunc(root.children, func(e *elem) bool { return inside[e] })
}

// parseDefaults parses a property, rsc_defaults or op_defaults statement, whose arguments are '[$id=ID | ID:]
// [rule ...] NAME=VALUE ...'.
func (p *crmParser) parseDefaults(verb string) {
	at := p.root
	name := "cluster_property_set"
	if verb != "property" {
		at, name = p.root.addChild(p.line, verb), "meta_attributes"
	}
	b := at.addChild(p.line, name)
	for len(p.words) > 0 {
		w := p.next()
		if strings.EqualFold(w, "rule") {
			b.children = append(b.children, p.parseRule())
		} else if n, v, ok := strings.Cut(w, "="); ok && !strings.HasPrefix(n, "$") {
			b.addChild(p.line, "nvpair", "name", n, "value", v)
		} else if ok {
			b.addAttrs(p.line, n[1:], v)
		} else if strings.HasSuffix(w, ":") {
			b.setLabel(p.line, w)
		} else {
			p.hasStrayWord = true
		}
	}
}

// parseTopology parses 'fencing_topology [NODE:] DEVICE[,DEVICE]... ...'. Each list of devices is one level.
// Levels without a node apply to all nodes.
func (p *crmParser) parseTopology() {
	target, n := "*", 0
	for len(p.words) > 0 {
		w := p.next()
		t, ok := strings.CutSuffix(w, ":")
		if strings.HasPrefix(w, "attr:") || strings.HasPrefix(w, "pattern:") {
			t, ok = "", true
		}
		if ok {
			target, n = t, 0
			continue
		}
		n++
		p.root.addChild(p.line, "fencing-level", "target", target, "index", strconv.Itoa(n), "devices", w)
	}
}
