package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// parenthesized matches an option that follows a constraint, such as '(score:INFINITY)', '(id: order-1)' or
// '(non-symmetrical)'.
var parenthesized = lazyregexp.New(`\(([^()]*)\)`)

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
