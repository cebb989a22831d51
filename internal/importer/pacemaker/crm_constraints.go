package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// scorePrefix parses a word such as 'inf:' or 'Mandatory:' into a score or an order kind, and reports whether
// the word ends with a colon.
func scorePrefix(w string) (string, bool) {
	s, ok := strings.CutSuffix(w, ":")
	lower := strings.ToLower(s)
	switch strings.TrimLeft(lower, "+-") {
	case "advisory":
		return "0", ok
	case "inf", "infinity", "mandatory":
		if strings.HasPrefix(s, "-") {
			return "-INFINITY", ok
		}
		return "INFINITY", ok
	}
	return s, ok
}

// parseLocation parses 'location ID RSC [OPTIONS] {SCORE: NODE | rule ...}'.
func (p *crmParser) parseLocation() {
	e := p.root.addChild(p.line, "rsc_location", "id", p.next())
	if w := p.peek(); w == "{" {
		p.next()
		s := e.addChild(p.line, "resource_set")
		for len(p.words) > 0 {
			w = p.next()
			if w == "}" {
				break
			}
			if n, v, ok := splitOption(w); ok {
				s.addAttrs(p.line, n, v)
			} else if id, role := splitRef(strings.Trim(w, "()[]")); id != "" {
				s.addChild(p.line, "resource_ref", "id", id, "role", role)
			}
		}
	} else if len(w) > 2 && w[0] == '/' && w[len(w)-1] == '/' {
		e.addAttrs(p.line, "rsc-pattern", p.next()[1:len(w)-1])
	} else {
		e.addAttrs(p.line, "rsc", p.next())
	}
	for len(p.words) > 0 {
		w := p.next()
		if s, ok := scorePrefix(w); ok {
			e.addAttrs(p.line, "score", s, "node", p.next())
		} else if strings.EqualFold(w, "rule") {
			e.children = append(e.children, p.parseRule())
		} else if n, v, ok := splitOption(strings.TrimPrefix(w, "$")); ok {
			e.addAttrs(p.line, n, v)
		} else {
			p.hasStrayWord = true
		}
	}
}

// unaryOperators lists the rule operators that take only an attribute.
var unaryOperators = []string{"defined", "not_defined"}

// parseRule parses '[$id=..] [$role=..] [SCORE:] EXPRESSION [and|or EXPRESSION]...'.
func (p *crmParser) parseRule() *elem {
	r := &elem{name: "rule", line: p.line}
	for len(p.words) > 0 {
		w := p.peek()
		if s, ok := scorePrefix(w); ok {
			name := "score"
			if _, err := strconv.Atoi(s); err != nil && !strings.HasSuffix(s, "INFINITY") {
				name = "score-attribute"
			}
			r.addAttrs(p.line, name, s)
			p.next()
			break
		}
		n, v, ok := splitOption(strings.TrimPrefix(w, "$"))
		if !ok {
			break
		}
		r.addAttrs(p.line, n, v)
		p.next()
	}
	for len(p.words) > 0 && r.get("id-ref") == "" {
		w := p.next()
		switch {
		case w == "date":
			for len(p.words) > 0 && !slices.Contains([]string{"and", "or", "rule"}, p.peek()) && !terminatesDateExpression(p.peek()) {
				p.next()
			}
			r.addChild(p.line, "date_expression")
		case slices.Contains(unaryOperators, w):
			r.addChild(p.line, "expression", "operation", w, "attribute", p.next())
		default:
			operation := p.next()
			e := r.addChild(p.line, "expression", "attribute", w, "value", p.next())
			if kind, o, ok := strings.Cut(operation, ":"); ok { // for example, number:gt
				e.addAttrs(p.line, "type", kind)
				operation = o
			}
			e.addAttrs(p.line, "operation", operation)
			if source, _, ok := strings.Cut(e.get("value"), "{"); ok { // for example, param{NAME}
				e.addAttrs(p.line, "value-source", source)
			}
		}
		if w = p.peek(); w != "and" && w != "or" {
			break
		}
		r.addAttrs(p.line, "boolean-op", p.next())
	}
	return r
}

// dateParts lists the options that belong to a date expression.
var dateParts = strings.Fields(
	"start end years months weeks days hours minutes seconds monthdays weekdays yeardays weekyears moon")

// terminatesDateExpression reports whether w is an option that belongs to the enclosing statement rather than to a date
// expression.
func terminatesDateExpression(w string) bool {
	name, _, ok := splitOption(w)
	return ok && !slices.Contains(dateParts, name)
}

// splitRef splits RSC:ROLE or RSC:ACTION.
func splitRef(w string) (id, qualifier string) {
	id, qualifier, _ = strings.Cut(w, ":")
	return id, qualifier
}

func (p *crmParser) parseColocation() {
	id, s := p.next(), "INFINITY"
	if v, ok := scorePrefix(p.peek()); ok {
		s = v
		p.next()
	}
	e := p.root.addChild(p.line, "rsc_colocation", "id", id, "score", s)
	if namesTwoResources(p.words) {
		a, aRole := splitRef(p.next())
		b, bRole := splitRef(p.next())
		e.addAttrs(p.line, "rsc", a, "rsc-role", aRole, "with-rsc", b, "with-rsc-role", bRole)
	}
	p.parseSets(e, "role")
}

func (p *crmParser) parseOrder() {
	e := p.root.addChild(p.line, "rsc_order", "id", p.next())
	if v, ok := scorePrefix(p.peek()); ok {
		name := "kind"
		if _, err := strconv.Atoi(v); err == nil || strings.HasSuffix(v, "INFINITY") {
			name = "score"
		}
		e.addAttrs(p.line, name, v)
		p.next()
	}
	if namesTwoResources(p.words) {
		a, aAction := splitRef(p.next())
		b, bAction := splitRef(p.next())
		e.addAttrs(p.line, "first", a, "first-action", aAction, "then", b, "then-action", bAction)
	}
	p.parseSets(e, "action")
}

// namesTwoResources reports whether the words name exactly two resources, without set brackets.
func namesTwoResources(w []string) bool {
	n := 0
	for _, x := range w {
		if strings.ContainsAny(x, "()[]") {
			return false
		}
		if !strings.Contains(x, "=") {
			n++
		}
	}
	return n == 2
}

var bracketSpacer = strings.NewReplacer("(", " ( ", ")", " ) ", "[", " [ ", "]", " ] ")

// parseSets parses resource sets and the options that follow them. Parentheses enclose an unordered set, and
// square brackets enclose an unordered set of which any one member is sufficient. attr names the attribute,
// "role" or "action", that receives the qualifier in RSC:QUALIFIER.
func (p *crmParser) parseSets(e *elem, attr string) {
	p.words = strings.Fields(bracketSpacer.Replace(strings.Join(p.words, " ")))
	var s *elem
	open := false
	for len(p.words) > 0 {
		w := p.next()
		switch w {
		case "(", "[", ")", "]":
			open = w == "(" || w == "["
			s = nil
			if open {
				s = e.addChild(p.line, "resource_set", "sequential", "false")
			}
			if w == "[" {
				s.addAttrs(p.line, "require-all", "false")
			}
			continue
		}
		if n, v, ok := splitOption(w); ok {
			at := e
			if s != nil && (n == "sequential" || n == "require-all") {
				at = s
			}
			// insert at the front so that the last value wins
			at.attrs = slices.Insert(at.attrs, 0, nameValue{name: n, value: v, line: p.line})
			continue
		}
		id, qualifier := splitRef(w)
		if s == nil || !open && s.get(attr) != qualifier { // all members of a set share one role or action
			s = e.addChild(p.line, "resource_set")
		}
		if qualifier != "" && attr != "" && s.get(attr) == "" {
			s.addAttrs(p.line, attr, qualifier)
		}
		member := s.addChild(p.line, "resource_ref", "id", id)
		if s.get(attr) != qualifier { // the set cannot express it, so it is reported as unused
			member.addAttrs(p.line, cmp.Or(attr, "role"), qualifier)
		}
	}
}
